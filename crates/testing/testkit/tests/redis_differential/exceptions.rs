//! Every difference from Redis that the test accepts, with the words in which the book states it.

use super::replies::{items, leaves, pairs, same_shape, same_type, sorted};
use super::request::Request;
use isotherm_testkit::are_clusters_secure;
use isotherm_testkit::redis::Reply;
use isotherm_types::Timestamp;
use isotherm_types::limits::{
    HASH_BYTES_MAX, KEY_BYTES_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX, TTL_MS_MAX,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// Commands that are not generated, because Redis 7.0 lacks them.
pub const NOT_IN_REDIS: [&str; 4] = ["client|setinfo", "iso.add", "iso.aggregate", "iso.query"];

const NOT_IN_MULTI: &str = "scan keys dbsize flushdb flushall";
const NOT_IN_SCRIPTS: &str = "scan dbsize flushdb flushall info select";
const UNKNOWN_IN_SCRIPT: &str = "ERR Unknown Redis command called from script";
const UNSUPPORTED: &str = "(Isotherm does not support it";
/// Generated deadlines from here on were given as absolute times, and must be exact.
const ABSOLUTE_MS_MIN: i64 = 4_200_000_000_000;
/// For rounding, and for timestamps that are ahead of the machine's clock.
const CLOCK_SLACK: Duration = Duration::from_secs(10);

pub enum Rule {
    /// Isotherm may refuse the request. Redis does not get it, so the final states show that it changed nothing.
    NotSent(fn(&Answered<'_>) -> bool),
    /// The replies of these commands may differ in this way, if they have the same type and are no errors.
    Replies(&'static str, fn(&Difference<'_>) -> bool),
    /// The text of Isotherm's error may differ from that of Redis in this way.
    Errors(fn(&str, &str) -> bool),
    /// `EXEC` may run although Redis aborts it, if a watched key is absent again and the others are as they were.
    AbsentWatched,
    /// Nothing is compared.
    NotGenerated,
}

#[rustfmt::skip]
pub const EXCEPTIONS: &[(&str, Rule)] = &[
    ("`SETINFO` is accepted, though Redis 7.0 lacks it", Rule::NotGenerated),
    ("Redis has no `ISO.ADD`, `ISO.AGGREGATE` or `ISO.QUERY`", Rule::NotGenerated),
    ("a queued `HELLO` sets the protocol of the whole reply", Rule::NotGenerated),
    ("Scripts do not have `cmsgpack`, `struct`", Rule::NotGenerated),
    // The reference is started with this limit, and with hashes of one page.
    ("a string 1 MiB", Rule::NotGenerated),
    ("`HSCAN` ignores the cursor and `COUNT`", Rule::NotGenerated),

    ("Any command that is not listed gets `ERR unknown command` or `ERR unknown subcommand`", Rule::NotSent(|a| {
        a.refuses("lpush sadd zadd setbit publish copy client|list", UNSUPPORTED)
    })),
    ("Commands over spans", Rule::NotSent(|a| {
        a.in_multi && a.refuses(NOT_IN_MULTI, "not allowed inside a transaction")
    })),
    ("Scripts cannot call `SCAN`, `DBSIZE`, `FLUSHDB`, `FLUSHALL`, `INFO` or `SELECT`", Rule::NotSent(|a| {
        a.in_script && a.refuses(NOT_IN_SCRIPTS, "not allowed from script")
    })),
    ("A key has at most 4 KiB with the prefix of its database", Rule::NotSent(|a| {
        a.longest() + "redis/0/".len() > KEY_BYTES_MAX && a.ours.is_error(&format!("has {} bytes", KEY_BYTES_MAX + 1))
    })),
    ("a whole hash 128 KiB", Rule::NotSent(|a| {
        // A name of one byte, and two lengths.
        a.longest() + 9 > HASH_BYTES_MAX && a.refuses("hset", "hash exceeds")
    })),
    ("has at most 1,000 keys", Rule::NotSent(|a| {
        let words = &a.request.0;
        a.refuses("msetnx", "the write was not applied")
            && (words.len() / 2 > TRANSACTION_KEYS_MAX || words.concat().len() > TRANSACTION_BYTES_MAX)
    })),
    ("a reply above 10,000 fields", Rule::NotSent(|a| {
        a.request.word(2) == "-10001" && a.refuses("hrandfield", "would exceed")
    })),
    ("The product of the two lengths is at most 262,144", Rule::NotSent(|a| {
        a.request.word(1) == "long" && a.refuses("lcs", "product of the two lengths")
    })),
    ("256 bytes after the first `*`", Rule::NotSent(|a| a.longest() > 257 && a.refuses("keys", "a pattern can have"))),
    ("A cursor that the cluster did not issue", Rule::NotSent(|a| {
        a.request.word(1) == "12345" && a.refuses("scan", "invalid cursor")
    })),
    ("Names have at most 1,024 bytes", Rule::NotSent(|a| a.longest() > 1024 && a.refuses("client|setname", "exceed"))),
    ("The password is a token", Rule::NotSent(|a| are_clusters_secure() && a.refuses("auth hello", "WRONGPASS"))),
    ("A `HELLO` that fails applies none of its options", Rule::NotSent(|a| {
        a.request.word(2) == "setname" && a.request.0.len() > 4 && a.refuses("hello", "Syntax error")
    })),
    ("A zero byte does not end the name of an option", Rule::NotSent(|a| {
        a.request.has("nx\0") && a.refuses("set", "syntax error")
    })),

    ("with a note that Isotherm does not support it", Rule::Errors(|ours, redis| {
        redis.starts_with("ERR unknown ")
            && ours.strip_prefix(redis).is_some_and(|note| note.trim_start().starts_with(UNSUPPORTED))
    })),
    ("The error for an unsupported command names it", Rule::Errors(|ours, redis| {
        let Some(place) = redis.strip_prefix(UNKNOWN_IN_SCRIPT) else { return false };
        ours.starts_with(UNKNOWN_IN_SCRIPT) && ours.ends_with(&format!("{UNSUPPORTED}){place}"))
    })),
    ("An absent key that is created and deleted again counts as unchanged", Rule::AbsentWatched),
    ("Keys are sorted", Rule::Replies("keys scan", |d| {
        items(d.ours).into_iter().eq(BTreeSet::from_iter(items(d.redis)))
    })),
    ("Fields are sorted by name", Rule::Replies("hgetall hkeys hvals hscan", sorted_fields)),
    ("Draws fields at random", Rule::Replies("hrandfield", random_fields)),
    ("Times come from the clock of the cluster", Rule::Replies("ttl pttl expiretime pexpiretime time", close_times)),
    ("A time to live is shortened to 100 years", Rule::Replies("pttl", |d| {
        number(d.redis) > TTL_MS_MAX as i64 && d.are_close(number(d.ours), TTL_MS_MAX as i64)
    })),
    ("an absolute deadline to the year 4199", Rule::Replies("pexpiretime", |d| {
        number(d.ours) == number(d.redis).min(Timestamp::MAX.physical_ms() as i64)
    })),
    ("the number of this connection on its node", Rule::Replies("client|id", |d| number(d.ours) > 0)),
    ("Every node reports a standalone Redis 7.0.0", Rule::Replies("hello", |d| {
        same_shape(d.ours, d.redis) && pairs(d.ours).into_iter().zip(pairs(d.redis)).all(|(ours, redis)| {
            ours == redis || (ours.0 == redis.0 && (ours.0.text() == "id" || ours.1.text() == "7.0.0"))
        })
    })),
    ("`INFO` and `CLIENT INFO` have fewer fields", Rule::Replies("info client|info", |d| {
        main_fields(d.ours) == main_fields(d.redis)
    })),
    ("It knows only `appendfsync`", Rule::Replies("config|get", |d| {
        if d.request.has("timeout") {
            items(d.ours).is_empty()
        } else {
            d.request.has("appendonly") && names(d.ours) == names(d.redis)
        }
    })),
    ("They describe the commands of this page", Rule::Replies("command|count command|list", listed_commands)),
    ("without tips, notes or history", Rule::Replies("command command|info", |d| described_commands(d, d.ours, d.redis))),
    ("with its summaries", Rule::Replies("command|docs", |d| names(d.ours) == names(d.redis))),
    ("Lists the supported subcommands", Rule::Replies("client|help command|help config|help script|help", |d| {
        !items(d.ours).is_empty() && items(d.ours).iter().all(|line| matches!(line, Reply::Status(_)))
    })),
];

/// A request that only Isotherm has seen so far.
pub struct Answered<'a> {
    pub request: &'a Request,
    pub ours: &'a Reply,
    pub in_multi: bool,
    pub in_script: bool,
}

impl Answered<'_> {
    fn refuses(&self, commands: &str, why: &str) -> bool {
        self.ours.is_error(why) && self.request.is(commands)
    }

    fn longest(&self) -> usize {
        self.request.0.iter().map(Vec::len).max().unwrap_or(0)
    }
}

/// Two replies that are not equal.
pub struct Difference<'a> {
    pub request: &'a Request,
    pub ours: &'a Reply,
    pub redis: &'a Reply,
    /// The reply of Redis to the request before.
    pub previous: &'a Reply,
    pub supported: &'a BTreeSet<String>,
    /// Since the sequence began.
    pub elapsed: Duration,
}

impl Difference<'_> {
    fn are_close(&self, a_ms: i64, b_ms: i64) -> bool {
        a_ms > 0
            && b_ms > 0
            && Duration::from_millis(a_ms.abs_diff(b_ms)) <= self.elapsed + CLOCK_SLACK
    }
}

impl Rule {
    pub fn allows(&self, d: &Difference<'_>) -> bool {
        match (self, d.ours, d.redis) {
            (Self::Replies(commands, allows), ours, redis) => {
                d.request.is(commands) && same_type(ours, redis) && allows(d)
            }
            (Self::Errors(allows), Reply::Error(ours), Reply::Error(redis)) => allows(ours, redis),
            _ => false,
        }
    }
}

/// The first single value, as text.
fn first(reply: &Reply) -> String {
    leaves(reply).into_iter().next().map(Reply::text).unwrap_or_default()
}

fn number(reply: &Reply) -> i64 {
    first(reply).parse().unwrap_or(0)
}

fn names(map: &Reply) -> BTreeSet<&Reply> {
    pairs(map).into_iter().map(|pair| pair.0).collect()
}

fn sorted_fields(d: &Difference<'_>) -> bool {
    let (ours, redis) = (items(d.ours), items(d.redis));
    same_shape(d.ours, d.redis)
        && match d.request.name().as_str() {
            "hkeys" => ours == sorted(redis),
            "hvals" => sorted(ours) == sorted(redis),
            "hscan" => ours[0] == redis[0] && pairs(ours[1]) == sorted(pairs(redis[1])),
            _ => pairs(d.ours) == sorted(pairs(d.redis)),
        }
}

fn random_fields(d: &Difference<'_>) -> bool {
    let (hash, all) = (items(d.previous), leaves(d.ours));
    let drawn: Vec<&[&Reply]> = all.chunks(1 + usize::from(d.request.has("withvalues"))).collect();
    same_shape(d.ours, d.redis)
        && drawn.iter().all(|one| hash.chunks(2).any(|field| field.starts_with(one)))
        && (d.request.word(2).starts_with('-')
            || drawn.iter().collect::<BTreeSet<_>>().len() == drawn.len())
}

fn close_times(d: &Difference<'_>) -> bool {
    let unit = if d.request.is("pttl pexpiretime") { 1 } else { 1000 };
    let [ours, redis] = [d.ours, d.redis].map(|reply| number(reply).saturating_mul(unit));
    same_shape(d.ours, d.redis) && redis < ABSOLUTE_MS_MIN && d.are_close(ours, redis)
}

/// The fields of `INFO` and `CLIENT INFO` that do not depend on the process.
fn main_fields(reply: &Reply) -> Vec<String> {
    let wanted =
        ["redis_mode:", "loading:", "role:", "cluster_enabled:", "name=", "db=", "resp=", "cmd="];
    let text = reply.text();
    let found =
        text.split_whitespace().filter(|field| wanted.iter().any(|name| field.starts_with(*name)));
    found.map(str::to_owned).collect()
}

/// The entries that Isotherm should share with Redis, from the list of each, in the order of their names.
fn shared<'a>(d: &Difference<'_>, ours: &'a Reply, redis: &'a Reply) -> [Vec<&'a Reply>; 2] {
    let (mut ours, mut redis) = (items(ours), items(redis));
    ours.retain(|entry| !NOT_IN_REDIS.contains(&first(entry).as_str()));
    redis.retain(|entry| {
        matches!(**entry, Reply::Null | Reply::Resp3Null) || d.supported.contains(&first(entry))
    });
    [sorted(ours), sorted(redis)]
}

fn listed_commands(d: &Difference<'_>) -> bool {
    if d.request.is("command|count") {
        return number(d.ours)
            == d.supported.iter().filter(|name| !name.contains('|')).count() as i64;
    }
    let [ours, redis] = shared(d, d.ours, d.redis);
    ours == redis
}

fn described_commands(d: &Difference<'_>, ours: &Reply, redis: &Reply) -> bool {
    let [ours, redis] = shared(d, ours, redis);
    ours.len() == redis.len()
        && ours.into_iter().zip(redis).all(|(ours, redis)| {
            let (left, right) = (items(ours), items(redis));
            if left.len() != 10 || right.len() != 10 {
                return ours == redis;
            }
            let [ours, redis] = [description(&left), description(&right)];
            if ours != redis {
                println!("COMMAND has {ours:?}\nRedis has   {redis:?}");
            }
            ours == redis && described_commands(d, left[9], right[9])
        })
}

/// An entry of `COMMAND` without tips, notes, subcommands, and the flags for what only Isotherm refuses.
fn description(entry: &[&Reply]) -> Vec<String> {
    let mut words: Vec<String> =
        entry[..7].iter().copied().flat_map(leaves).map(Reply::text).collect();
    for (commands, flag) in [(NOT_IN_MULTI, "no_multi"), (NOT_IN_SCRIPTS, "noscript")] {
        if commands.split(' ').any(|name| name == words[0]) {
            words.retain(|word| word != flag);
        }
    }
    let keys = items(entry[8]).into_iter().flat_map(pairs).filter(|pair| pair.0.text() != "notes");
    words.extend(keys.map(|pair| pair.1.text()));
    words
}
