//! The operations of workloads as Redis commands. Where there are several ways, the key or the random amount selects
//! one, so the history tells which it was.

use std::sync::Arc;

use isotherm_testkit::redis::Reply;
use isotherm_types::KeyRange;
use parking_lot::Mutex;

use super::connection::Connection;
use super::tally::Tally;
use crate::target::{CasResult, OpError, Target, Totals, TransactionTarget};
use crate::transaction::{Change, Decision, Method, Row, Sending, Snapshot, Step};

/// The scripts return the sum as text, because Lua rounds numbers above 2⁵³.
const INCREMENT: &str = "redis.call('INCRBY', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])";
const INCREMENT_FIELD: &str =
    "redis.call('HINCRBY', KEYS[1], 'n', ARGV[1]) return redis.call('HGET', KEYS[1], 'n')";

/// Reads a reply; `None` if it has the wrong form.
type Parser<T> = fn(&Reply) -> Option<T>;

/// One Redis client. Its clones share the connection, and must not be used at the same time.
#[derive(Clone)]
pub(crate) struct RedisTarget {
    connection: Arc<tokio::sync::Mutex<Connection>>,
    tally: Arc<Mutex<Tally>>,
}

impl RedisTarget {
    pub(super) fn new(connection: Connection, tally: Arc<Mutex<Tally>>) -> Self {
        Self { connection: Arc::new(tokio::sync::Mutex::new(connection)), tally }
    }

    /// Sends the first commands of an operation.
    async fn begin(&self, commands: &[Vec<&str>]) -> Vec<Result<Reply, OpError>> {
        let mut connection = self.connection.lock().await;
        connection.begin_operation();
        connection.exchange(commands).await
    }

    fn parse<T>(
        &self,
        name: &'static str,
        reply: Result<Reply, OpError>,
        parser: Parser<T>,
    ) -> Result<T, OpError> {
        let mut tally = self.tally.lock();
        let result =
            reply.and_then(|reply| parser(&reply).ok_or_else(|| tally.wrong_reply(name, &reply)));
        tally.count(name, &result);
        result
    }

    async fn call<T>(
        &self,
        name: &'static str,
        arguments: &[&str],
        parser: Parser<T>,
    ) -> Result<T, OpError> {
        let reply = self.begin(&[command(name, arguments)]).await.remove(0);
        self.parse(name, reply, parser)
    }

    /// Watches and reads `keys`. Every error is definite, because no write was sent.
    async fn watch(&self, keys: &[&str]) -> Result<Vec<Option<String>>, OpError> {
        let mut commands = vec![vec!["UNWATCH"], command("WATCH", keys)];
        for key in keys {
            commands.push(vec!["GET", *key]);
        }
        let mut replies = self.begin(&commands).await;
        let definite = |error: OpError| OpError::Definite(error.to_string());
        let reads = replies.split_off(2);
        self.parse("WATCH", replies.remove(1), okay).map_err(definite)?;
        reads.into_iter().map(|read| self.parse("GET", read, value).map_err(definite)).collect()
    }

    /// Sends `write` in a block, after [`Self::watch`] has succeeded.
    async fn commit(&self, name: &'static str, write: Vec<&str>) -> Result<(), OpError> {
        let block = [vec!["MULTI"], write, vec!["EXEC"]];
        let mut replies = self.connection.lock().await.exchange(&block).await;
        let reply = match replies.remove(2) {
            Ok(Reply::NullArray) => Err(OpError::Definite("a watched key has changed".to_owned())),
            other => other,
        };
        self.parse(name, reply, |reply| (items(reply, okay)?.len() == 1).then_some(()))
    }

    async fn transfer_watched(&self, from: &str, to: &str, by: i64) -> Result<(), OpError> {
        let balances = self.watch(&[from, to]).await?;
        let debited = add(balances[0].as_deref(), -by)?;
        let credited = add(balances[1].as_deref(), by)?;
        self.commit("MSET after WATCH", vec!["MSET", from, debited.as_str(), to, credited.as_str()])
            .await
    }
}

impl Target for RedisTarget {
    async fn get(&self, key: &str) -> Result<Option<String>, OpError> {
        if is_hash(key) {
            self.call("HGET", &[key, "n"], value).await
        } else {
            self.call("GET", &[key], value).await
        }
    }

    async fn get_all(&self, keys: &[String]) -> Result<Vec<Option<String>>, OpError> {
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        self.call("MGET", &keys, values).await
    }

    async fn put(&self, key: &str, text: &str) -> Result<(), OpError> {
        self.call("SET", &[key, text], okay).await
    }

    async fn cas(
        &self,
        key: &str,
        expected: Option<&str>,
        new: &str,
    ) -> Result<CasResult, OpError> {
        let current = self.watch(&[key]).await?.remove(0);
        let applied = current.as_deref() == expected;
        if applied {
            self.commit("SET after WATCH", vec!["SET", key, new]).await?;
        }
        Ok(CasResult { applied, is_current_known: true, current })
    }

    async fn incr(&self, key: &str, by: i64) -> Result<i64, OpError> {
        let amount = by.to_string();
        let amount = amount.as_str();
        let (name, arguments) = match (by % 3, is_hash(key)) {
            (0, false) => ("EVAL", vec![INCREMENT, "1", key, amount]),
            (0, true) => ("EVAL", vec![INCREMENT_FIELD, "1", key, amount]),
            (_, false) => ("INCRBY", vec![key, amount]),
            (_, true) => ("HINCRBY", vec![key, "n", amount]),
        };
        self.call(name, &arguments, number).await
    }

    async fn transfer(&self, from: &str, to: &str, by: i64) -> Result<(), OpError> {
        if by % 2 == 0 {
            return self.transfer_watched(from, to, by).await;
        }
        let amount = by.to_string();
        let block = [
            vec!["UNWATCH"],
            vec!["MULTI"],
            vec!["DECRBY", from, amount.as_str()],
            vec!["INCRBY", to, amount.as_str()],
            vec!["EXEC"],
        ];
        let reply = self.begin(&block).await.remove(block.len() - 1);
        self.parse("EXEC", reply, |reply| (items(reply, number)?.len() == 2).then_some(()))
    }

    async fn totals(&self, span: &KeyRange, group_bytes: Option<usize>) -> Result<Totals, OpError> {
        let prefix = table(span, group_bytes)?;
        self.call("ISO.AGGREGATE", &[prefix.as_str(), "sum,count", "VALUE", "text"], totals).await
    }

    async fn sql_totals(
        &self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> Result<Totals, OpError> {
        let prefix = table(span, group_bytes)?;
        let sql = format!("SELECT count(*), coalesce(sum(_value), 0) FROM \"{prefix}\"");
        let reply = self.begin(&[vec!["ISO.QUERY", sql.as_str()]]).await.remove(0);
        self.parse("ISO.QUERY", reply, sql_totals)
    }

    async fn pipeline(
        &self,
        steps: &[(String, Option<String>)],
    ) -> Vec<Result<Option<String>, OpError>> {
        let mut commands = Vec::new();
        for (key, new) in steps {
            commands.push(match new {
                Some(new) => vec!["SET", key.as_str(), new.as_str()],
                None => vec!["GET", key.as_str()],
            });
        }
        let replies = self.begin(&commands).await;
        let results = steps.iter().zip(replies).map(|((_, new), reply)| match new {
            Some(_) => self.parse("SET in a pipeline", reply, okay).map(|()| None),
            None => self.parse("GET in a pipeline", reply, value),
        });
        results.collect()
    }

    fn another(&self) -> Result<Self, OpError> {
        native_only()
    }

    async fn timestamp(&self) -> Result<u64, OpError> {
        native_only()
    }

    async fn get_at(&self, _: &str, _: u64) -> Result<Option<String>, OpError> {
        native_only()
    }

    async fn put_all(&self, _: Vec<(String, String)>) -> Result<(), OpError> {
        native_only()
    }

    async fn delete(&self, _: &str) -> Result<(), OpError> {
        native_only()
    }

    async fn scan(&self, _: &KeyRange) -> Result<Vec<(String, String)>, OpError> {
        native_only()
    }

    /// No Redis command splits a range.
    async fn split(&self, _: &str) {}
}

impl TransactionTarget for RedisTarget {
    async fn transact(&self, _: Vec<Step>, _: Sending) -> Result<Decision, OpError> {
        native_only()
    }

    async fn execute(&self, _: Step) -> Result<Decision, OpError> {
        native_only()
    }

    async fn update(&self, _: Vec<(String, Change)>) -> Result<Vec<Option<String>>, OpError> {
        native_only()
    }

    async fn entry(&self, _: String, _: Option<u64>) -> Result<Option<Row>, OpError> {
        native_only()
    }

    async fn snapshot(&self, _: Method, _: Option<u64>) -> Result<Snapshot, OpError> {
        native_only()
    }
}

fn native_only<T>() -> Result<T, OpError> {
    Err(OpError::Rejected("only workloads of the native client have this operation".to_owned()))
}

/// Counters with odd numbers are fields of hashes.
fn is_hash(key: &str) -> bool {
    key.contains("-counter-") && key.ends_with(['1', '3', '5', '7', '9'])
}

fn command<'a>(name: &'a str, arguments: &[&'a str]) -> Vec<&'a str> {
    let mut words = vec![name];
    words.extend_from_slice(arguments);
    words
}

fn add(balance: Option<&str>, by: i64) -> Result<String, OpError> {
    match balance.unwrap_or("0").parse::<i64>() {
        Ok(balance) => Ok((balance + by).to_string()),
        Err(error) => Err(OpError::Definite(format!("{balance:?} is no balance: {error}"))),
    }
}

fn okay(reply: &Reply) -> Option<()> {
    (*reply == Reply::ok()).then_some(())
}

fn number(reply: &Reply) -> Option<i64> {
    reply.text().parse().ok()
}

fn value(reply: &Reply) -> Option<Option<String>> {
    match reply {
        Reply::Null => Some(None),
        Reply::Bulk(_) => Some(Some(reply.text())),
        _ => None,
    }
}

fn values(reply: &Reply) -> Option<Vec<Option<String>>> {
    items(reply, value)
}

fn items<T>(reply: &Reply, parser: Parser<T>) -> Option<Vec<T>> {
    let Reply::Array(replies) = reply else { return None };
    replies.iter().map(parser).collect()
}

/// A field of a map, which RESP2 sends as an array of names and values.
fn field<'a>(reply: &'a Reply, name: &str) -> Option<&'a Reply> {
    let Reply::Array(replies) = reply else { return None };
    replies.chunks(2).find(|pair| pair[0].text() == name)?.get(1)
}

/// The prefix of a total that a Redis workload can ask for.
fn table(span: &KeyRange, group_bytes: Option<usize>) -> Result<String, OpError> {
    let prefix = String::from_utf8_lossy(span.start()).into_owned();
    if group_bytes.is_some() || *span != KeyRange::prefix(prefix.as_bytes()) {
        return native_only();
    }
    Ok(prefix)
}

fn sql_totals(reply: &Reply) -> Option<Totals> {
    let figures = items(field(reply, "rows")?, |row| items(row, number))?.concat();
    let [rows, total] = figures[..] else { return None };
    Some(Totals { rows: rows.try_into().ok()?, total, groups: None })
}

fn totals(reply: &Reply) -> Option<Totals> {
    let rows = u64::try_from(number(field(reply, "rows")?)?).ok()?;
    if rows == 0 {
        return Some(Totals::default());
    }
    Some(Totals { rows, total: number(field(reply, "sum")?)?, groups: None })
}
