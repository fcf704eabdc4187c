//! Every supported command. After a change, `make book-commands` writes the book's page again.
//!
//! The flags `write`, `no_multi`, `noscript` and `no_auth` decide where a command is accepted. The others are only
//! reported, with the values that clients know from Redis.

use super::expiry::{Unit, expire};
use super::parsed::{Command, Script, SessionCommand, Span, in_session, on_each, on_key};
use super::shape::Shape;
use super::spec::{Keys, Spec, Table};
use super::{connection, describe, hashes, keys, scripts, strings};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_values::ValueOp;
use std::sync::LazyLock;

pub(super) static TABLE: LazyLock<Table> = LazyLock::new(|| {
    Table::new(vec![
        ("connection", connection_commands()),
        ("string", string_commands()),
        ("generic", key_commands()),
        ("hash", hash_commands()),
        ("transactions", transaction_commands()),
        ("scripting", script_commands()),
        ("server", server_commands()),
    ])
});

/// Finds the entry for a request. Its errors, an unknown name or a wrong number of arguments, discard a `MULTI`.
pub fn lookup(args: &[Bytes]) -> Result<&'static Spec, Reply> {
    let spec = TABLE.find(args)?;
    spec.check_arity(args)?;
    Ok(spec)
}

#[rustfmt::skip]
fn connection_commands() -> Vec<Spec> {
    vec![
        Spec::new("ping", -1, "fast @fast @connection")
            .doc("[message]", "Returns PONG, or the message.")
            .parser(connection::ping),
        Spec::new("echo", 2, "loading stale fast @fast @connection")
            .doc("message", "Returns the message.")
            .parser(|a| Ok(Command::Reply(Reply::Bulk(a[1].clone())))),
        Spec::new("hello", -1, "noscript loading stale fast no_auth allow_busy @fast @connection")
            .doc("[version [AUTH user token] [SETNAME name]]", "Chooses RESP2 or RESP3, and describes the server.")
            .parser(connection::hello),
        Spec::new("auth", -2, "noscript loading stale fast no_auth allow_busy @fast @connection")
            .doc("[user] token", "Signs in with a token.")
            .parser(connection::auth),
        Spec::new("select", 2, "noscript loading stale fast @fast @connection")
            .doc("database", "Switches to one of the databases 0 to 15.")
            .parser(connection::select),
        Spec::new("quit", -1, "noscript loading stale fast no_auth allow_busy @fast @connection")
            .doc("", "Ends the connection after the reply.")
            .parser(|_| in_session(SessionCommand::Quit)),
        Spec::new("reset", 1, "noscript loading stale fast no_auth allow_busy @fast @connection")
            .doc("", "Makes the connection like a new one.")
            .parser(|_| in_session(SessionCommand::Reset)),
        Spec::new("client", -2, "@slow")
            .doc("", "Subcommands about this connection."),
        Spec::new("client|id", 2, "noscript loading stale @slow @connection")
            .doc("", "Returns the number of this connection on its node.")
            .parser(|_| in_session(SessionCommand::ClientId)),
        Spec::new("client|info", 2, "noscript loading stale @slow @connection")
            .doc("", "Describes this connection.")
            .parser(|_| in_session(SessionCommand::ClientInfo)),
        Spec::new("client|getname", 2, "noscript loading stale @slow @connection")
            .doc("", "Returns the name of this connection.")
            .parser(|_| in_session(SessionCommand::GetName)),
        Spec::new("client|setname", 3, "noscript loading stale @slow @connection")
            .doc("name", "Names this connection.")
            .parser(connection::set_name),
        Spec::new("client|setinfo", 4, "noscript loading stale @slow @connection")
            .doc("attribute value", "Records the LIB-NAME or LIB-VER of the client.")
            .parser(connection::set_info),
        Spec::new("client|help", 2, "loading stale @slow @connection")
            .doc("", "Lists the supported subcommands.")
            .parser(|a| describe::help(&TABLE, a)),
    ]
}

#[rustfmt::skip]
fn string_commands() -> Vec<Spec> {
    vec![
        Spec::new("get", 2, "readonly fast @read @string @fast")
            .key(Keys::At(1), "RO access")
            .doc("key", "Reads a string.")
            .parser(|a| on_key(a, ValueOp::Get, Shape::Plain)),
        Spec::new("set", -3, "write denyoom @write @string @slow")
            .key(Keys::At(1), "RW access update variable_flags")
            .doc(
                "key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds|KEEPTTL]",
                "Writes a string, in place of a value of any type.",
            )
            .parser(strings::set),
        Spec::new("setnx", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "OW insert")
            .doc("key value", "Writes a string if the key is absent.")
            .parser(strings::set_new),
        Spec::new("setex", 4, "write denyoom @write @string @slow")
            .key(Keys::At(1), "OW update")
            .doc("key seconds value", "Writes a string that lasts for some seconds.")
            .parser(|a| strings::set_expiring(a, Unit::Seconds)),
        Spec::new("psetex", 4, "write denyoom @write @string @slow")
            .key(Keys::At(1), "OW update")
            .doc("key milliseconds value", "Writes a string that lasts for some milliseconds.")
            .parser(|a| strings::set_expiring(a, Unit::Ms)),
        Spec::new("getset", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key value", "Replaces a string and returns the old one.")
            .parser(strings::get_set),
        Spec::new("getdel", 2, "write fast @write @string @fast")
            .key(Keys::At(1), "RW access delete")
            .doc("key", "Reads a string and deletes it.")
            .parser(|a| on_key(a, ValueOp::GetDelete, Shape::Plain)),
        Spec::new("getex", -2, "write fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc(
                "key [EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds|PERSIST]",
                "Reads a string and changes its deadline.",
            )
            .parser(strings::get_expire),
        Spec::new("mget", -2, "readonly fast @read @string @fast")
            .key(Keys::Every(1), "RO access")
            .doc("key [key ...]", "Reads several strings at one timestamp.")
            .parser(|a| on_each(a, ValueOp::Get, Shape::Strings)),
        Spec::new("mset", -3, "write denyoom @write @string @slow")
            .key(Keys::Every(2), "OW update")
            .doc("key value [key value ...]", "Writes several strings in one transaction.")
            .parser(strings::set_all),
        Spec::new("msetnx", -3, "write denyoom @write @string @slow")
            .key(Keys::Every(2), "OW insert")
            .doc("key value [key value ...]", "Writes several strings if all keys are absent.")
            .parser(strings::set_all_new),
        Spec::new("append", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW insert")
            .doc("key value", "Adds bytes at the end of a string.")
            .parser(strings::append),
        Spec::new("strlen", 2, "readonly fast @read @string @fast")
            .key(Keys::At(1), "RO")
            .doc("key", "Counts the bytes of a string.")
            .parser(|a| on_key(a, ValueOp::Length, Shape::Plain)),
        Spec::new("getrange", 4, "readonly @read @string @slow")
            .key(Keys::At(1), "RO access")
            .doc("key start end", "Reads the bytes between two offsets, both included.")
            .parser(strings::get_range),
        Spec::new("substr", 4, "readonly @read @string @slow")
            .key(Keys::At(1), "RO access")
            .doc("key start end", "The same as GETRANGE.")
            .parser(strings::get_range),
        Spec::new("setrange", 4, "write denyoom @write @string @slow")
            .key(Keys::At(1), "RW update")
            .doc("key offset value", "Replaces bytes from an offset on, and fills a gap with zeros.")
            .parser(strings::set_range),
        Spec::new("lcs", -3, "readonly @read @string @slow")
            .key(Keys::Two, "RO access")
            .doc(
                "key other-key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]",
                "Compares two short strings for their longest common subsequence.",
            )
            .parser(strings::compare),
        Spec::new("incr", 2, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key", "Adds 1 to a counter.")
            .parser(|a| on_key(a, ValueOp::Incr(1), Shape::Plain)),
        Spec::new("decr", 2, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key", "Subtracts 1 from a counter.")
            .parser(|a| on_key(a, ValueOp::Incr(-1), Shape::Plain)),
        Spec::new("incrby", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key amount", "Adds an integer to a counter.")
            .parser(strings::increment),
        Spec::new("decrby", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key amount", "Subtracts an integer from a counter.")
            .parser(strings::decrement),
        Spec::new("incrbyfloat", 3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key amount", "Adds a number that can have a fraction.")
            .parser(strings::increment_float),
        Spec::new("iso.add", -3, "write denyoom fast @write @string @fast")
            .key(Keys::At(1), "RW access update")
            .doc(
                "key amount [MIN minimum] [MAX maximum] [PX milliseconds]",
                "Adds an integer to a counter, unless the sum would break a bound.",
            )
            .parser(strings::add),
    ]
}

#[rustfmt::skip]
fn key_commands() -> Vec<Spec> {
    vec![
        Spec::new("del", -2, "write @keyspace @write @slow")
            .key(Keys::Every(1), "RM delete")
            .doc("key [key ...]", "Deletes keys in one transaction.")
            .parser(|a| on_each(a, ValueOp::Delete, Shape::Sum)),
        Spec::new("unlink", -2, "write fast @keyspace @write @fast")
            .key(Keys::Every(1), "RM delete")
            .doc("key [key ...]", "The same as DEL.")
            .parser(|a| on_each(a, ValueOp::Delete, Shape::Sum)),
        Spec::new("exists", -2, "readonly fast @keyspace @read @fast")
            .key(Keys::Every(1), "RO")
            .doc("key [key ...]", "Counts how many of the keys are present.")
            .parser(|a| on_each(a, ValueOp::Kind, Shape::Present)),
        Spec::new("touch", -2, "readonly fast @keyspace @read @fast")
            .key(Keys::Every(1), "RO")
            .doc("key [key ...]", "The same as EXISTS, since no times of access are kept.")
            .parser(|a| on_each(a, ValueOp::Kind, Shape::Present)),
        Spec::new("type", 2, "readonly fast @keyspace @read @fast")
            .key(Keys::At(1), "RO")
            .doc("key", "Returns string, hash or none.")
            .parser(|a| on_key(a, ValueOp::Kind, Shape::Type)),
        Spec::new("rename", 3, "write @keyspace @write @slow")
            .key(Keys::At(1), "RW access delete")
            .key(Keys::At(2), "OW update")
            .doc("key new-key", "Moves a value and its deadline to another key.")
            .parser(|a| keys::rename(a, false)),
        Spec::new("renamenx", 3, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW access delete")
            .key(Keys::At(2), "OW insert")
            .doc("key new-key", "Like RENAME, if the new key is absent.")
            .parser(|a| keys::rename(a, true)),
        Spec::new("expire", -3, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW update")
            .doc("key seconds [NX|XX|GT|LT]", "Sets the deadline in seconds from now.")
            .parser(|a| expire(a, Unit::Seconds)),
        Spec::new("pexpire", -3, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW update")
            .doc("key milliseconds [NX|XX|GT|LT]", "Sets the deadline in milliseconds from now.")
            .parser(|a| expire(a, Unit::Ms)),
        Spec::new("expireat", -3, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW update")
            .doc("key unix-seconds [NX|XX|GT|LT]", "Sets the deadline in seconds since 1970.")
            .parser(|a| expire(a, Unit::UnixSeconds)),
        Spec::new("pexpireat", -3, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW update")
            .doc("key unix-milliseconds [NX|XX|GT|LT]", "Sets the deadline in milliseconds since 1970.")
            .parser(|a| expire(a, Unit::UnixMs)),
        Spec::new("persist", 2, "write fast @keyspace @write @fast")
            .key(Keys::At(1), "RW update")
            .doc("key", "Clears the deadline.")
            .parser(|a| on_key(a, ValueOp::Persist, Shape::Plain)),
        Spec::new("ttl", 2, "readonly fast @keyspace @read @fast")
            .key(Keys::At(1), "RO access")
            .doc("key", "Returns the seconds until the deadline.")
            .parser(|a| on_key(a, ValueOp::TimeLeft, Shape::Seconds)),
        Spec::new("pttl", 2, "readonly fast @keyspace @read @fast")
            .key(Keys::At(1), "RO access")
            .doc("key", "Returns the milliseconds until the deadline.")
            .parser(|a| on_key(a, ValueOp::TimeLeft, Shape::Plain)),
        Spec::new("expiretime", 2, "readonly fast @keyspace @read @fast")
            .key(Keys::At(1), "RO access")
            .doc("key", "Returns the deadline in seconds since 1970.")
            .parser(|a| on_key(a, ValueOp::ExpiryTime, Shape::Seconds)),
        Spec::new("pexpiretime", 2, "readonly fast @keyspace @read @fast")
            .key(Keys::At(1), "RO access")
            .doc("key", "Returns the deadline in milliseconds since 1970.")
            .parser(|a| on_key(a, ValueOp::ExpiryTime, Shape::Plain)),
        Spec::new("scan", -2, "readonly noscript no_multi @keyspace @read @slow")
            .doc("cursor [MATCH pattern] [COUNT count] [TYPE type]", "Lists keys page by page.")
            .parser(keys::scan),
        Spec::new("keys", 2, "readonly no_multi @keyspace @read @slow @dangerous")
            .doc("pattern", "Lists the matching keys in one reply.")
            .parser(keys::list),
        Spec::new("iso.aggregate", -3, "readonly noscript no_multi @keyspace @read @slow")
            .doc(
                "prefix functions [VALUE source] [GROUPBY grouping] [WHERE condition] [AT timestamp]",
                "Computes exact totals over the keys with a prefix.",
            )
            .parser(keys::aggregate),
        Spec::new("iso.query", -2, "readonly noscript no_multi @keyspace @read @slow")
            .doc(
                "sql [AT timestamp] [PARAMS value [value ...]]",
                "Runs a SQL query over the keys with a prefix.",
            )
            .parser(keys::query),
    ]
}

#[rustfmt::skip]
fn hash_commands() -> Vec<Spec> {
    vec![
        Spec::new("hget", 3, "readonly fast @read @hash @fast")
            .key(Keys::At(1), "RO access")
            .doc("key field", "Reads one field.")
            .parser(|a| on_key(a, ValueOp::HashGet(a[2..].to_vec()), Shape::Field)),
        Spec::new("hmget", -3, "readonly fast @read @hash @fast")
            .key(Keys::At(1), "RO access")
            .doc("key field [field ...]", "Reads several fields.")
            .parser(|a| on_key(a, ValueOp::HashGet(a[2..].to_vec()), Shape::Plain)),
        Spec::new("hgetall", 2, "readonly @read @hash @slow")
            .key(Keys::At(1), "RO access")
            .doc("key", "Reads a whole hash.")
            .parser(|a| on_key(a, ValueOp::HashAll, Shape::Hash)),
        Spec::new("hkeys", 2, "readonly @read @hash @slow")
            .key(Keys::At(1), "RO access")
            .doc("key", "Lists the names of the fields.")
            .parser(|a| on_key(a, ValueOp::HashAll, Shape::Names)),
        Spec::new("hvals", 2, "readonly @read @hash @slow")
            .key(Keys::At(1), "RO access")
            .doc("key", "Lists the values of the fields.")
            .parser(|a| on_key(a, ValueOp::HashAll, Shape::Values)),
        Spec::new("hlen", 2, "readonly fast @read @hash @fast")
            .key(Keys::At(1), "RO")
            .doc("key", "Counts the fields.")
            .parser(|a| on_key(a, ValueOp::HashLength, Shape::Plain)),
        Spec::new("hexists", 3, "readonly fast @read @hash @fast")
            .key(Keys::At(1), "RO")
            .doc("key field", "Tells whether a field is present.")
            .parser(|a| on_key(a, ValueOp::HashFieldLength(a[2].clone()), Shape::Present)),
        Spec::new("hstrlen", 3, "readonly fast @read @hash @fast")
            .key(Keys::At(1), "RO")
            .doc("key field", "Counts the bytes of the value of a field.")
            .parser(|a| on_key(a, ValueOp::HashFieldLength(a[2].clone()), Shape::Sum)),
        Spec::new("hset", -4, "write denyoom fast @write @hash @fast")
            .key(Keys::At(1), "RW update")
            .doc("key field value [field value ...]", "Writes fields, and counts the new ones.")
            .parser(|a| hashes::set(a, Shape::Plain)),
        Spec::new("hmset", -4, "write denyoom fast @write @hash @fast")
            .key(Keys::At(1), "RW update")
            .doc("key field value [field value ...]", "Like HSET, but returns OK.")
            .parser(|a| hashes::set(a, Shape::Done)),
        Spec::new("hsetnx", 4, "write denyoom fast @write @hash @fast")
            .key(Keys::At(1), "RW insert")
            .doc("key field value", "Writes a field if it is absent.")
            .parser(hashes::set_new),
        Spec::new("hdel", -3, "write fast @write @hash @fast")
            .key(Keys::At(1), "RW delete")
            .doc("key field [field ...]", "Deletes fields, and the key with the last one.")
            .parser(|a| on_key(a, ValueOp::HashDelete(a[2..].to_vec()), Shape::Plain)),
        Spec::new("hincrby", 4, "write denyoom fast @write @hash @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key field amount", "Adds an integer to a field.")
            .parser(hashes::increment),
        Spec::new("hincrbyfloat", 4, "write denyoom fast @write @hash @fast")
            .key(Keys::At(1), "RW access update")
            .doc("key field amount", "Adds a number that can have a fraction to a field.")
            .parser(hashes::increment_float),
        Spec::new("hscan", -3, "readonly @read @hash @slow")
            .key(Keys::At(1), "RO access")
            .doc("key cursor [MATCH pattern] [COUNT count]", "Returns all matching fields as one page.")
            .parser(hashes::scan),
        Spec::new("hrandfield", -2, "readonly @read @hash @slow")
            .key(Keys::At(1), "RO access")
            .doc("key [count [WITHVALUES]]", "Draws fields at random.")
            .parser(hashes::random),
    ]
}

#[rustfmt::skip]
fn transaction_commands() -> Vec<Spec> {
    vec![
        Spec::new("multi", 1, "noscript loading stale fast allow_busy @fast @transaction")
            .doc("", "Begins to queue commands.")
            .parser(|_| in_session(SessionCommand::Multi)),
        Spec::new("exec", 1, "noscript loading stale skip_slowlog @slow @transaction")
            .doc("", "Runs the queue as one transaction, over any keys.")
            .parser(|_| in_session(SessionCommand::Exec)),
        Spec::new("discard", 1, "noscript loading stale fast allow_busy @fast @transaction")
            .doc("", "Drops the queue.")
            .parser(|_| in_session(SessionCommand::Discard)),
        Spec::new("watch", -2, "noscript loading stale fast allow_busy @fast @transaction")
            .key(Keys::Every(1), "RO")
            .doc("key [key ...]", "Makes the next EXEC fail if one of the keys changes.")
            .parser(|a| in_session(SessionCommand::Watch(a[1..].to_vec()))),
        Spec::new("unwatch", 1, "noscript loading stale fast allow_busy @fast @transaction")
            .doc("", "Ends every WATCH of this connection.")
            .parser(|_| in_session(SessionCommand::Unwatch)),
    ]
}

#[rustfmt::skip]
fn script_commands() -> Vec<Spec> {
    vec![
        Spec::new("eval", -3, "noscript stale skip_monitor no_mandatory_keys movablekeys @slow @scripting")
            .key(Keys::Counted, "RW access update")
            .doc("script key-count [key ...] [arg ...]", "Runs Lua code as one transaction.")
            .parser(|a| scripts::eval_text(a, false)),
        Spec::new("evalsha", -3, "noscript stale skip_monitor no_mandatory_keys movablekeys @slow @scripting")
            .key(Keys::Counted, "RW access update")
            .doc("sha1 key-count [key ...] [arg ...]", "Runs a script from the cache of this node.")
            .parser(|a| scripts::eval_digest(a, false)),
        Spec::new("eval_ro", -3, "readonly noscript stale skip_monitor no_mandatory_keys movablekeys @slow @scripting")
            .key(Keys::Counted, "RO access")
            .doc("script key-count [key ...] [arg ...]", "Like EVAL, but refuses writes.")
            .parser(|a| scripts::eval_text(a, true)),
        Spec::new("evalsha_ro", -3, "readonly noscript stale skip_monitor no_mandatory_keys movablekeys @slow @scripting")
            .key(Keys::Counted, "RO access")
            .doc("sha1 key-count [key ...] [arg ...]", "Like EVALSHA, but refuses writes.")
            .parser(|a| scripts::eval_digest(a, true)),
        Spec::new("script", -2, "@slow")
            .doc("", "Subcommands about the cache of scripts."),
        Spec::new("script|load", 3, "noscript stale @slow @scripting")
            .doc("script", "Caches a script on this node, and returns its SHA-1.")
            .parser(|a| Ok(Command::Script(Script::Load(a[2].clone())))),
        Spec::new("script|exists", -3, "noscript @slow @scripting")
            .doc("sha1 [sha1 ...]", "Tells which scripts this node has cached.")
            .parser(scripts::exists),
        Spec::new("script|flush", -2, "noscript @slow @scripting")
            .doc("[ASYNC|SYNC]", "Drops cached scripts on this node.")
            .parser(scripts::flush),
        Spec::new("script|help", 2, "loading stale @slow @scripting")
            .doc("", "Lists the supported subcommands.")
            .parser(|a| describe::help(&TABLE, a)),
    ]
}

#[rustfmt::skip]
fn server_commands() -> Vec<Spec> {
    vec![
        Spec::new("dbsize", 1, "readonly fast noscript no_multi @keyspace @read @fast")
            .doc("", "Counts the keys of the database exactly.")
            .parser(|_| Ok(Command::Span(Span::Size))),
        Spec::new("flushdb", -1, "write noscript no_multi @keyspace @write @slow @dangerous")
            .doc("[ASYNC|SYNC]", "Empties the database in batches.")
            .parser(|a| keys::flush(a, false)),
        Spec::new("flushall", -1, "write noscript no_multi @keyspace @write @slow @dangerous")
            .doc("[ASYNC|SYNC]", "Empties every database in batches.")
            .parser(|a| keys::flush(a, true)),
        Spec::new("info", -1, "loading stale noscript @slow @dangerous")
            .doc("[section ...]", "Describes this node.")
            .parser(|a| in_session(SessionCommand::Info(a[1..].to_vec()))),
        Spec::new("time", 1, "loading stale fast @fast")
            .doc("", "Returns the seconds and microseconds since 1970.")
            .parser(|_| in_session(SessionCommand::Time)),
        Spec::new("config", -2, "@slow")
            .doc("", "Subcommands about parameters."),
        Spec::new("config|get", -3, "admin noscript loading stale @admin @slow @dangerous")
            .doc("pattern [pattern ...]", "Reads a few fixed parameters that tools ask for.")
            .parser(connection::config),
        Spec::new("config|help", 2, "loading stale @slow")
            .doc("", "Lists the supported subcommands.")
            .parser(|a| describe::help(&TABLE, a)),
        Spec::new("command", -1, "loading stale @slow @connection")
            .doc("", "Describes every supported command.")
            .parser(|_| describe::info(&TABLE, &[])),
        Spec::new("command|count", 2, "loading stale @slow @connection")
            .doc("", "Counts the supported commands.")
            .parser(|_| describe::count(&TABLE)),
        Spec::new("command|list", -2, "loading stale @slow @connection")
            .doc("[FILTERBY filter value]", "Lists command names. The filters are PATTERN, ACLCAT and MODULE.")
            .parser(|a| describe::list(&TABLE, &a[2..])),
        Spec::new("command|info", -2, "loading stale @slow @connection")
            .doc("[name ...]", "Returns the arity, flags and key positions of commands.")
            .parser(|a| describe::info(&TABLE, &a[2..])),
        Spec::new("command|docs", -2, "loading stale @slow @connection")
            .doc("[name ...]", "Returns the summary and syntax of commands.")
            .parser(|a| describe::docs(&TABLE, &a[2..])),
        Spec::new("command|getkeys", -4, "loading stale @slow @connection")
            .doc("command arg [arg ...]", "Tells which arguments of a request are keys.")
            .parser(|a| describe::keys(&TABLE, &a[2..])),
        Spec::new("command|getkeysandflags", -4, "loading stale @slow @connection")
            .doc("command arg [arg ...]", "Tells how a request uses each of its keys.")
            .parser(|a| describe::keys_and_flags(&TABLE, &a[2..])),
        Spec::new("command|help", 2, "loading stale @slow @connection")
            .doc("", "Lists the supported subcommands.")
            .parser(|a| describe::help(&TABLE, a)),
    ]
}
