//! Reads the keys of a Redis server. It sends only commands that read, so a replica will do.
//!
//! Types and sizes are asked for before the values, so that the replies to one pipeline have a bounded size, and a value that
//! is too large is never fetched.

use super::url::{PASSWORD_VARIABLE, client_of};
use crate::failure::{CONDITION, Failure, UNEXPECTED, UNREACHABLE};
use bytes::Bytes;
use isotherm_client::values::hash;
use isotherm_types::ValueKind;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, Cmd, ConnectionAddr, Pipeline, RedisError, Value, cmd};
use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Keys that one `SCAN` is asked for.
const SCAN_KEYS: usize = 1000;
/// Size of the values of one pipeline, beyond its first.
const FETCH_BYTES: usize = 8 << 20;
/// Most fields of a hash, each of which takes at least eight bytes here.
const HASH_FIELDS_MAX: usize = HASH_BYTES_MAX / 8;
/// A hash that takes more memory in Redis is too large here, whatever the overhead of its fields is.
const HASH_MEMORY_MAX: usize = 32 * HASH_BYTES_MAX;
const FORBIDDEN: &str = "key that this user may not read";
const LARGE_STRING: &str = "string above 1 MiB";
const LARGE_HASH: &str = "hash above 128 KiB";

/// What a key had when it was read.
pub enum Content {
    Row {
        value: Bytes,
        kind: ValueKind,
        expires_ms: Option<u64>,
    },
    /// The key is left out for this reason, such as its type or a limit that it exceeds.
    LeftOut(String),
    /// The key has expired or was deleted since it was listed.
    Gone,
}

type Key = Vec<u8>;

pub struct Server {
    connection: MultiplexedConnection,
    /// Without the password, for messages.
    address: String,
    pub database: i64,
    /// Whether the URL has chosen the database.
    names_database: bool,
    /// `PEXPIRETIME` exists since Redis 7.
    pub has_expiry_times: bool,
    /// `None` after the last `SCAN`.
    cursor: Option<u64>,
    /// The keys that are still to be fetched, with their sizes.
    listed: VecDeque<(Key, ValueKind, usize)>,
}

fn failure(address: &str, error: &RedisError) -> Failure {
    let is_unknown =
        error.kind() == redis::ErrorKind::AuthenticationFailed || error.code() == Some("NOAUTH");
    match () {
        () if is_unknown => {
            let how = format!(
                "put the password into {PASSWORD_VARIABLE}, and any user into the URL: redis://USER@HOST"
            );
            Failure::new(
                CONDITION,
                format!("Redis at {address} refuses this user ({error}): {how}"),
            )
        }
        () if error.is_io_error() => {
            Failure::new(UNREACHABLE, format!("Redis at {address} does not respond: {error}"))
        }
        () => {
            let how = match error.code() {
                Some("NOPERM") => "\nGive the user the rights +@read +select +info +time +readonly",
                Some("MOVED" | "ASK") => {
                    "\nOn a replica, give the user the right +readonly. If slots are moving, wait until that has ended"
                }
                _ => "",
            };
            Failure::new(UNEXPECTED, format!("Redis at {address}: {error}{how}"))
        }
    }
}

fn size(reply: &Value) -> Option<usize> {
    match reply {
        Value::Int(number) => usize::try_from(*number).ok(),
        _ => None,
    }
}

/// Whether the user lacks the right to a key. Redis has the same code for a forbidden command.
fn is_forbidden_key(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(error)
        if error.code() == "NOPERM" && error.details().is_some_and(|why| why.contains(" to access ")))
}

/// Whether the server has the command and allows it. It checks that before it looks at the key.
fn accepts_command(reply: &Value) -> bool {
    let Value::ServerError(error) = reply else { return true };
    is_forbidden_key(reply) || matches!(error.code(), "MOVED" | "ASK" | "CLUSTERDOWN")
}

impl Server {
    pub async fn connect(url: &str) -> Result<Self, Failure> {
        let (client, names_database) = client_of(url)?;
        let has_tls = matches!(client.get_connection_info().addr(), ConnectionAddr::TcpTls { .. });
        Self::open(&client, names_database).await.map_err(|mut failure| {
            // In TLS 1.3 a client is refused after its handshake, so it may see only a closed connection.
            if has_tls && failure.code == UNREACHABLE {
                failure.message += "\nWith TLS, Redis demands a certificate by default: end the URL with \
                    ?ssl_certfile=FILE&ssl_keyfile=FILE, and add &ssl_ca_certs=FILE for your own authority";
            }
            failure
        })
    }

    async fn open(client: &redis::Client, names_database: bool) -> Result<Self, Failure> {
        let info = client.get_connection_info();
        let (address, database) = (info.addr().to_string(), info.redis_settings().db());
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_response_timeout(Some(RESPONSE_TIMEOUT));
        let connecting = client.get_multiplexed_async_connection_with_config(&config);
        let connection = connecting.await.map_err(|error| failure(&address, &error))?;
        let mut server = Self {
            connection,
            address,
            database,
            names_database,
            has_expiry_times: false,
            cursor: Some(0),
            listed: VecDeque::new(),
        };
        // Without it, a replica in a Redis Cluster redirects every read to its primary.
        server.optional::<()>(&cmd("READONLY")).await?;
        let probe = server.replies(redis::pipe().cmd("PEXPIRETIME").arg("")).await?;
        server.has_expiry_times = probe.first().is_some_and(accepts_command);
        Ok(server)
    }

    /// The replies to `commands`, including the errors of single ones.
    async fn replies(&mut self, commands: &Pipeline) -> Result<Vec<Value>, Failure> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let replies = self.connection.req_packed_commands(commands, 0, commands.len()).await;
        replies.map_err(|error| failure(&self.address, &error))
    }

    fn parsed<T: redis::FromRedisValue>(&self, reply: Value) -> Result<T, Failure> {
        let parsed = reply.extract_error().and_then(|reply| Ok(T::from_redis_value(reply)?));
        parsed.map_err(|error| failure(&self.address, &error))
    }

    /// The reply to a command that the server may lack or forbid.
    async fn optional<T: redis::FromRedisValue>(
        &mut self,
        command: &Cmd,
    ) -> Result<Option<T>, Failure> {
        let mut replies = self.replies(redis::pipe().add_command(command.clone())).await?;
        match replies.pop() {
            // Without a password, every command fails.
            Some(Value::ServerError(error)) if error.code() == "NOAUTH" => {
                self.parsed(Value::ServerError(error))
            }
            reply => Ok(reply.and_then(|reply| self.parsed(reply).ok())),
        }
    }

    /// The number of keys.
    pub async fn count(&mut self) -> Result<Option<u64>, Failure> {
        self.optional(&cmd("DBSIZE")).await
    }

    /// The clock of the server, in milliseconds since 1970.
    pub async fn now_ms(&mut self) -> Result<Option<u64>, Failure> {
        let time = self.optional::<(u64, u64)>(&cmd("TIME")).await?;
        Ok(time.map(|(seconds, micros)| seconds.saturating_mul(1000).saturating_add(micros / 1000)))
    }

    /// What the import will miss. Fails if the user has not accepted that, by naming the database or with `is_partial`.
    pub async fn warnings(&mut self, is_partial: bool) -> Result<Vec<String>, Failure> {
        let info = self.optional::<String>(&cmd("INFO")).await?;
        if let Some((number, _)) = databases(info.as_deref().unwrap_or_default())
            .find(|(number, _)| !self.names_database && *number != self.database)
        {
            return Err(Failure::usage(format!(
                "database {number} has keys too, and an import copies one database: name it in the URL, as in \
                 redis://HOST/0 and redis://HOST/{number}"
            )));
        }
        let unknown = "this user may not run INFO, so other databases, other servers of a Redis Cluster and expiring fields go unnoticed";
        let mut all = match &info {
            Some(info) => gaps(info, self.database),
            None => vec![unknown.to_owned()],
        };
        if !all.is_empty() && !is_partial {
            let why =
                format!("{}; --partial copies what this server has all the same", all.join("; "));
            return Err(Failure::new(CONDITION, why));
        }
        let info = info.unwrap_or_default();
        all.extend(databases(&info).filter(|own| own.0 != self.database).map(|(number, _)| {
            format!("database {number} has keys too: to import them, name it in the URL, as in redis://HOST/{number}")
        }));
        Ok(all)
    }

    /// Some further keys; `None` after the last. A key that exists all the time comes at least once.
    pub async fn next_keys(&mut self) -> Result<Option<Vec<(Key, Content)>>, Failure> {
        match (self.listed.is_empty(), self.cursor) {
            (false, _) => self.fetch().await.map(Some),
            (true, Some(cursor)) => self.list(cursor).await.map(Some),
            (true, None) => Ok(None),
        }
    }

    /// Lists the next keys. Returns those that need not be fetched.
    async fn list(&mut self, cursor: u64) -> Result<Vec<(Key, Content)>, Failure> {
        let scanned = self
            .replies(redis::pipe().cmd("SCAN").arg(cursor).arg("COUNT").arg(SCAN_KEYS))
            .await?
            .pop();
        let (cursor, keys): (u64, Vec<Key>) = self.parsed(scanned.unwrap_or(Value::Nil))?;
        self.cursor = (cursor != 0).then_some(cursor);
        let mut commands = redis::pipe();
        for key in &keys {
            commands.cmd("TYPE").arg(key);
        }
        let types = self.replies(&commands).await?;
        let (mut commands, mut wanted, mut others) = (redis::pipe(), Vec::new(), Vec::new());
        for (key, kind) in keys.into_iter().zip(types) {
            if is_forbidden_key(&kind) {
                others.push((key, Content::LeftOut(FORBIDDEN.into())));
                continue;
            }
            match self.parsed::<String>(kind)?.as_str() {
                "string" => {
                    commands.cmd("STRLEN").arg(&key);
                    wanted.push((key, ValueKind::String));
                }
                "hash" => {
                    commands.cmd("HLEN").arg(&key);
                    wanted.push((key, ValueKind::Hash));
                }
                "none" => others.push((key, Content::Gone)),
                other => {
                    others.push((key, Content::LeftOut(other.escape_debug().take(32).collect())))
                }
            }
        }
        let (mut measuring, mut hashes) = (redis::pipe(), Vec::new());
        for ((key, kind), length) in wanted.into_iter().zip(self.replies(&commands).await?) {
            match (kind, size(&length).unwrap_or(0)) {
                (ValueKind::String, bytes @ ..=VALUE_BYTES_MAX) => {
                    self.listed.push_back((key, kind, bytes))
                }
                (ValueKind::String, _) => others.push((key, Content::LeftOut(LARGE_STRING.into()))),
                (ValueKind::Hash, ..=HASH_FIELDS_MAX) => {
                    // `SAMPLES 0` measures all fields, because an estimate from a few can be far off.
                    measuring.cmd("MEMORY").arg("USAGE").arg(&key).arg("SAMPLES").arg(0);
                    hashes.push(key);
                }
                (ValueKind::Hash, _) => others.push((key, Content::LeftOut(LARGE_HASH.into()))),
            }
        }
        for (key, memory) in hashes.into_iter().zip(self.replies(&measuring).await?) {
            // Some providers forbid `MEMORY`.
            match size(&memory).unwrap_or(HASH_BYTES_MAX) {
                bytes @ ..=HASH_MEMORY_MAX => self.listed.push_back((key, ValueKind::Hash, bytes)),
                _ => others.push((key, Content::LeftOut(LARGE_HASH.into()))),
            }
        }
        Ok(others)
    }

    /// Fetches the values and expiry times of the first listed keys.
    async fn fetch(&mut self) -> Result<Vec<(Key, Content)>, Failure> {
        let (mut commands, mut keys, mut bytes) = (redis::pipe(), Vec::new(), 0);
        while bytes < FETCH_BYTES
            && let Some((key, kind, size)) = self.listed.pop_front()
        {
            commands.cmd(if kind == ValueKind::Hash { "HGETALL" } else { "GET" }).arg(&key);
            commands.cmd(if self.has_expiry_times { "PEXPIRETIME" } else { "PTTL" }).arg(&key);
            keys.push((key, kind));
            bytes += size;
        }
        let mut replies = self.replies(&commands).await?.into_iter();
        // Taken after the replies, so that no key expires earlier than in Redis.
        let now_ms =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        let since_ms = if self.has_expiry_times { 0 } else { now_ms };
        let mut next = || replies.next().unwrap_or(Value::Nil);
        keys.into_iter()
            .map(|(key, kind)| Ok((key, self.content(kind, next(), next(), since_ms)?)))
            .collect()
    }

    fn content(
        &self,
        kind: ValueKind,
        value: Value,
        expiry: Value,
        since_ms: u64,
    ) -> Result<Content, Failure> {
        if matches!(&value, Value::ServerError(error) if error.code() == "WRONGTYPE") {
            return Ok(Content::LeftOut("type changed during the import".into()));
        }
        if is_forbidden_key(&value) || is_forbidden_key(&expiry) {
            return Ok(Content::LeftOut(FORBIDDEN.into()));
        }
        let value = match kind {
            ValueKind::String => self.parsed::<Option<Vec<u8>>>(value)?.map(Bytes::from),
            ValueKind::Hash => Some(self.parsed::<Vec<(Vec<u8>, Vec<u8>)>>(value)?)
                .filter(|fields| !fields.is_empty())
                .map(hash::encode),
        };
        Ok(match (value, self.parsed::<i64>(expiry)?) {
            (None, _) | (_, -2) => Content::Gone,
            (Some(value), _) if kind == ValueKind::Hash && value.len() > HASH_BYTES_MAX => {
                Content::LeftOut(LARGE_HASH.into())
            }
            (Some(value), _) if value.len() > VALUE_BYTES_MAX => {
                Content::LeftOut(LARGE_STRING.into())
            }
            (Some(value), ms) => Content::Row {
                value,
                kind,
                expires_ms: u64::try_from(ms).ok().map(|ms| ms + since_ms),
            },
        })
    }
}

/// The number and the counts of each database that has keys, by the reply to `INFO`.
fn databases(info: &str) -> impl Iterator<Item = (i64, &str)> {
    let named = info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':'));
    named.filter_map(|(name, counts)| Some((name.parse().ok()?, counts)))
}

/// Why a copy of `database` would be partial or wrong, by the reply to `INFO`.
fn gaps(info: &str, database: i64) -> Vec<String> {
    let mut gaps = Vec::new();
    if info.lines().any(|line| line == "cluster_enabled:1") {
        gaps.push("this is one server of a Redis Cluster, with a part of the keys: import from every primary, or from one replica of each".to_owned());
    }
    if info.lines().any(|line| line == "master_link_status:down") {
        gaps.push("this replica has no connection to its primary, so its keys can be old or missing: import from the primary".to_owned());
    }
    if let Some((_, counts)) = databases(info).find(|own| own.0 == database) {
        let count = |name: &str| {
            counts.split(',').find_map(|count| count.strip_prefix(name)?.parse::<u64>().ok())
        };
        if let Some(hashes @ 1..) = count("subexpiry=").or(count("keys_with_volatile_items=")) {
            gaps.push(format!("{hashes} hashes have fields that expire on their own, and here would last as long as their hash"));
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_import_misses_is_named() {
        let info = "cluster_enabled:1\r\nmaster_link_status:down\r\ndbfilename:x\r\ndb0:keys=9,expires=1,subexpiry=2\r\n";
        let found = gaps(info, 0);
        assert!(
            found[0].contains("every primary")
                && found[1].contains("no connection")
                && found[2].starts_with("2 hashes"),
            "{found:?}"
        );
        let others =
            "cluster_enabled:0\r\ndb0:keys=9,subexpiry=2\r\ndb3:keys=1,expires=0,subexpiry=0\r\n";
        assert_eq!(gaps(others, 3), [""; 0]);
    }
}
