//! Runs one sequence on both servers. Isotherm gets pipelines; Redis then gets the same requests one by one.

use super::exceptions::{Answered, Difference, EXCEPTIONS, Rule};
use super::replies::{items, show};
use super::request::{Request, Sequence};
use crate::common::reference::Reference;
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

/// The databases that sequences select.
const DATABASES: [&str; 3] = ["0", "1", "15"];
/// The connection that no sequence uses.
const OBSERVER: usize = 2;
const MISMATCHES_MAX: usize = 60;
const PAGES_MAX: usize = 1000;

#[derive(Default)]
pub struct Report {
    requests: usize,
    exceptions: BTreeMap<&'static str, usize>,
    /// The shortest example of each kind.
    mismatches: BTreeMap<String, String>,
    timeouts: usize,
}

impl Report {
    pub fn is_full(&self) -> bool {
        self.mismatches.len() >= MISMATCHES_MAX || self.timeouts >= 3
    }

    pub fn assert_no_mismatch(&self) {
        println!("{} requests; uses of exceptions: {:#?}", self.requests, self.exceptions);
        for example in self.mismatches.values() {
            println!("\n{example}");
        }
        assert!(
            self.mismatches.is_empty(),
            "{} kinds of mismatches, see above",
            self.mismatches.len()
        );
    }

    fn excuses(&mut self, applies: impl Fn(&Rule) -> bool) -> bool {
        let Some((text, _)) = EXCEPTIONS.iter().find(|(_, rule)| applies(rule)) else {
            return false;
        };
        *self.exceptions.entry(*text).or_default() += 1;
        true
    }
}

/// A connection to each server, with the state that it has in Redis.
struct Pair {
    ours: RedisClient,
    redis: RedisClient,
    /// The requests since `MULTI`.
    queue: Option<Vec<Request>>,
    watched: Vec<Watched>,
}

struct Watched {
    database: String,
    key: Vec<u8>,
    state: [Reply; 2],
}

pub struct Comparison<'a> {
    sequence: &'a Sequence,
    supported: &'a BTreeSet<String>,
    report: &'a mut Report,
    pairs: Vec<Pair>,
    history: Vec<String>,
    /// The latest reply of Redis.
    previous: Reply,
    began: Instant,
    has_ended: bool,
}

impl<'a> Comparison<'a> {
    /// Connects, and empties both servers.
    pub async fn begin(
        address: SocketAddr,
        reference: &Reference,
        supported: &'a BTreeSet<String>,
        sequence: &'a Sequence,
        report: &'a mut Report,
    ) -> Self {
        let mut pairs = Vec::new();
        for _ in 0..=OBSERVER {
            let ours = RedisClient::connect(address).await.unwrap_or_else(|error| {
                report.assert_no_mismatch();
                panic!("before {}: {error}", sequence.title)
            });
            pairs.push(Pair {
                ours,
                redis: reference.connect().await,
                queue: None,
                watched: Vec::new(),
            });
        }
        let mut comparison = Self {
            sequence,
            supported,
            report,
            pairs,
            history: Vec::new(),
            previous: Reply::Null,
            began: Instant::now(),
            has_ended: false,
        };
        let flush = [Request::new("FLUSHALL", b"SYNC"), Request::new("SCRIPT", b"FLUSH")];
        comparison.batch(OBSERVER, &flush).await;
        comparison
    }

    pub async fn run(mut self) {
        let sequence = self.sequence;
        for batch in &sequence.batches {
            self.batch(batch.connection, &batch.requests).await;
        }
        for database in DATABASES {
            let list = [Request::new("SELECT", database.as_bytes()), Request::new("KEYS", b"*")];
            self.batch(OBSERVER, &list).await;
            let mut reads = Vec::new();
            for key in items(&self.previous) {
                if let Reply::Bulk(key) = key {
                    reads.extend(
                        ["GET", "HGETALL", "PEXPIRETIME"].map(|read| Request::new(read, key)),
                    );
                }
            }
            self.batch(OBSERVER, &reads).await;
        }
    }

    async fn batch(&mut self, connection: usize, requests: &[Request]) {
        if self.has_ended || requests.is_empty() {
            return;
        }
        let replies = exchange(&mut self.pairs[connection].ours, requests).await;
        let timed_out = replies.contains(&lost(io::ErrorKind::TimedOut));
        for (index, (request, ours)) in requests.iter().zip(&replies).enumerate() {
            let mark = if index == 0 { format!("@{connection}") } else { " ;".to_owned() };
            self.history.push(format!("  {mark} {} -> {}", request.show(), show(ours)));
            self.follow(connection, request, ours).await;
            if self.has_ended {
                break;
            }
        }
        self.report.timeouts += usize::from(timed_out);
        self.has_ended |= timed_out;
    }

    /// Has Redis execute what Isotherm has answered with `ours`.
    async fn follow(&mut self, connection: usize, request: &Request, ours: &Reply) {
        self.report.requests += 1;
        let only_absent_watched =
            request.is("exec") && self.watches_look_unchanged(connection).await;
        let pair = &mut self.pairs[connection];
        let (inner, in_multi) = (request.inner(), pair.queue.is_some());
        let answered =
            Answered { request: &inner, ours, in_multi, in_script: request.is_relayed() };
        if self.report.excuses(|rule| matches!(rule, Rule::NotSent(applies) if applies(&answered)))
        {
            if in_multi {
                // A refusal must discard the transaction, as an unknown command does.
                pair.redis.run("REFUSED").await;
            }
            return;
        }
        if request.is("dbsize") && !in_multi {
            // Redis counts an expired key until it comes across it.
            pair.redis.run("SCAN 0 COUNT 100000").await;
        }
        let redis = exchange(&mut pair.redis, std::slice::from_ref(request)).await.remove(0);
        let queued = self.track(connection, request, &redis).await;
        match (ours, &redis) {
            (Reply::Array(left), Reply::Array(right))
                if request.is("exec") && left.len() == right.len() =>
            {
                assert_eq!(queued.len(), right.len(), "{}", self.sequence.title);
                for ((request, ours), redis) in queued.iter().zip(left).zip(right) {
                    self.compare(request, ours, redis);
                }
            }
            (Reply::Array(_), Reply::NullArray | Reply::Resp3Null) if only_absent_watched => {
                assert!(self.report.excuses(|rule| matches!(rule, Rule::AbsentWatched)));
                self.has_ended = true;
            }
            _ => self.compare(request, ours, &redis),
        }
    }

    /// Follows the transaction of a connection. Returns its queue when it ends.
    async fn track(&mut self, connection: usize, request: &Request, redis: &Reply) -> Vec<Request> {
        let pair = &mut self.pairs[connection];
        let status = match redis {
            Reply::Status(text) => text.as_str(),
            Reply::Error(text) if !text.starts_with("EXECABORT") => return Vec::new(),
            _ => "",
        };
        match (request.name().as_str(), status) {
            (_, "QUEUED") => pair.queue.as_mut().unwrap().push(request.clone()),
            ("multi", _) => pair.queue = Some(Vec::new()),
            ("exec" | "discard" | "reset" | "unwatch", _) => {
                pair.watched.clear();
                return pair.queue.take().unwrap_or_default();
            }
            ("watch", _) => {
                let info = pair.redis.run("CLIENT INFO").await.text();
                let database = info.split(' ').find_map(|field| field.strip_prefix("db=")).unwrap();
                for key in &request.0[1..] {
                    let state = state(&mut self.pairs[OBSERVER].redis, database, key).await;
                    let watched =
                        Watched { database: database.to_owned(), key: key.clone(), state };
                    self.pairs[connection].watched.push(watched);
                }
            }
            _ => {}
        }
        Vec::new()
    }

    /// Whether all watched keys are in Redis as they were, and one of them is absent.
    async fn watches_look_unchanged(&mut self, connection: usize) -> bool {
        let (used, observer) = self.pairs.split_at_mut(OBSERVER);
        let all = &used[connection].watched;
        for watched in all {
            if state(&mut observer[0].redis, &watched.database, &watched.key).await != watched.state
            {
                return false;
            }
        }
        all.iter().any(|watched| watched.state[0] == Reply::Null)
    }

    fn compare(&mut self, request: &Request, ours: &Reply, redis: &Reply) {
        let previous = std::mem::replace(&mut self.previous, redis.clone());
        if self.has_ended || ours == redis {
            return;
        }
        let inner = request.inner();
        let difference = Difference {
            request: &inner,
            ours,
            redis,
            previous: &previous,
            supported: self.supported,
            elapsed: self.began.elapsed(),
        };
        if self.report.excuses(|rule| rule.allows(&difference)) {
            return;
        }
        self.has_ended = self.sequence.is_random;
        let (kind, first) = if self.sequence.is_random {
            (format!("{} {} {}", inner.name(), kind_of(ours), kind_of(redis)), 0)
        } else {
            // The rest of the history is in cases.txt.
            (request.show(), self.history.len().saturating_sub(6))
        };
        let example = format!(
            "MISMATCH in {}: {}\n  Isotherm: {}\n  Redis:    {}\n  History, with the replies of Isotherm:\n{}",
            self.sequence.title,
            request.show(),
            show(ours),
            show(redis),
            self.history[first..].join("\n"),
        );
        if self.report.mismatches.get(&kind).is_none_or(|known| example.len() < known.len()) {
            self.report.mismatches.insert(kind, example);
        }
    }
}

fn kind_of(reply: &Reply) -> String {
    match reply {
        Reply::Error(text) => text.chars().take(24).collect(),
        other => format!("{:?}", std::mem::discriminant(other)),
    }
}

/// The value and the deadline of a key in Redis.
async fn state(redis: &mut RedisClient, database: &str, key: &[u8]) -> [Reply; 2] {
    redis.call(&["SELECT", database]).await.unwrap();
    let value = redis.call(&[b"DUMP".as_slice(), key]).await.unwrap();
    [value, redis.call(&[b"PEXPIRETIME".as_slice(), key]).await.unwrap()]
}

/// Stands for a reply that did not come.
fn lost(kind: io::ErrorKind) -> Reply {
    Reply::Error(match kind {
        io::ErrorKind::TimedOut | io::ErrorKind::InvalidData => format!("({kind})"),
        _ => "(connection closed)".to_owned(),
    })
}

/// One reply for each request.
async fn exchange(client: &mut RedisClient, requests: &[Request]) -> Vec<Reply> {
    let mut replies = Vec::new();
    if let Err(error) = pipeline(client, requests, &mut replies).await {
        replies.resize(requests.len(), lost(error.kind()));
    }
    replies
}

async fn pipeline(
    client: &mut RedisClient,
    requests: &[Request],
    replies: &mut Vec<Reply>,
) -> io::Result<()> {
    if requests.len() == 1 && requests[0].is("scan") {
        replies.push(scan(client, requests[0].clone()).await?);
        return Ok(());
    }
    let encoded: Vec<Vec<u8>> =
        requests.iter().map(|request| encode(request.0.as_slice())).collect();
    client.write(&encoded.concat()).await?;
    for _ in requests {
        replies.push(client.read().await?);
    }
    Ok(())
}

/// The keys of all pages, or the first reply that is no page. Each server chooses where its pages end.
async fn scan(client: &mut RedisClient, mut request: Request) -> io::Result<Reply> {
    let mut keys = Vec::new();
    for _ in 0..PAGES_MAX {
        let reply = client.call(request.0.as_slice()).await?;
        let Reply::Array(page) = &reply else { return Ok(reply) };
        let [Reply::Bulk(cursor), Reply::Array(found)] = page.as_slice() else { return Ok(reply) };
        keys.extend_from_slice(found);
        if cursor == b"0" {
            return Ok(Reply::Array(keys));
        }
        request.0[1].clone_from(cursor);
    }
    Ok(Reply::Error("(the scan does not end)".to_owned()))
}
