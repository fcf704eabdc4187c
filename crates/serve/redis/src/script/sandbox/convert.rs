//! Converts between Lua's values and those of the protocol, by the rules of Redis. No metamethod is called.

use super::budget::Budget;
use super::number;
use crate::resp::Reply;
use bytes::Bytes;
use mlua::{Error, Lua, LuaString, MultiValue, Result, Table, Value};

/// Size of the reply of a script, and of the arguments of a command in it. Lua stores equal strings once, so its
/// memory limit does not bound their copies.
pub(in crate::script) const COPY_BYTES_MAX: usize = 2 * 1024 * 1024;
/// What an element counts beside its bytes.
pub(in crate::script) const ELEMENT_BYTES: usize = 48;
const REPLY_DEPTH_MAX: usize = 32;

/// The value that a script sees for the reply of a command, as in RESP2.
pub(super) fn to_lua(lua: &Lua, reply: Reply, budget: &Budget) -> Result<Value> {
    budget.check()?;
    let tagged = |tag: &str, text: Bytes| lua.create_table_from([(tag, lua.create_string(text)?)]);
    Ok(match reply {
        Reply::Status(text) => Value::Table(tagged("ok", text)?),
        Reply::Error(text) | Reply::NotApplied(text) | Reply::Unconfirmed(text) => {
            Value::Table(tagged("err", text)?)
        }
        Reply::Integer(number) => Value::Number(number as f64),
        Reply::Bool(truth) => Value::Number(f64::from(u8::from(truth))),
        Reply::Double(number) => Value::String(lua.create_string(number.to_string())?),
        Reply::Bulk(text) | Reply::Text(text) => Value::String(lua.create_string(text)?),
        Reply::Null | Reply::NullArray => Value::Boolean(false),
        Reply::Array(items) | Reply::Set(items) => list(lua, items, budget)?,
        Reply::Map(pairs) => list(lua, pairs.into_iter().flat_map(<[Reply; 2]>::from), budget)?,
    })
}

/// A table of `items`.
pub(super) fn list(
    lua: &Lua,
    items: impl IntoIterator<Item = Reply>,
    budget: &Budget,
) -> Result<Value> {
    let table = lua.create_table()?;
    for item in items {
        table.raw_push(to_lua(lua, item, budget)?)?;
    }
    Ok(Value::Table(table))
}

/// The error that a function in Rust has returned to Lua.
pub(super) fn cause(error: &Error) -> &Error {
    match error {
        Error::CallbackError { cause: inner, .. } => cause(inner),
        other => other,
    }
}

/// The text of an error reply. The functions of this module put the error code into their runtime errors.
pub(super) fn message(error: &Error) -> String {
    match cause(error) {
        Error::RuntimeError(text) => text.clone(),
        Error::SyntaxError { message, .. } => {
            format!("ERR Error compiling script (new function): {message}")
        }
        other => format!("ERR {other}"),
    }
}

/// Copies one reply or one command out of the interpreter.
pub(super) struct Export<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl<'a> Export<'a> {
    pub(super) fn new(budget: &'a Budget) -> Self {
        Self { budget, bytes: 0 }
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > COPY_BYTES_MAX {
            let reason = format!("its reply or a command has more than {COPY_BYTES_MAX} bytes");
            return Err(self.budget.cut_off(&reason));
        }
        self.budget.check()
    }

    fn copy(&mut self, text: &LuaString) -> Result<Bytes> {
        let bytes = text.as_bytes();
        self.count(bytes.len())?;
        Ok(Bytes::copy_from_slice(&bytes))
    }

    fn number(&mut self, value: f64) -> Result<Bytes> {
        let text = number::format(value, 17);
        self.count(text.len())?;
        Ok(text.into())
    }

    /// The arguments of `redis.call`; `None` if one is neither a string nor a number.
    pub(super) fn command(&mut self, values: MultiValue) -> Result<Option<Vec<Bytes>>> {
        let mut words = Vec::with_capacity(values.len());
        for value in values {
            words.push(match value {
                Value::String(text) => self.copy(&text)?,
                Value::Integer(number) => self.number(number as f64)?,
                Value::Number(number) => self.number(number)?,
                _ => return Ok(None),
            });
        }
        Ok(Some(words))
    }

    /// The text of the error reply for a value that a script has raised.
    pub(super) fn error(&mut self, raised: Value) -> Result<Vec<u8>> {
        Ok(match raised {
            Value::Error(error) => message(&error).into_bytes(),
            Value::String(text) => [b"ERR ".as_slice(), &self.copy(&text)?[..]].concat(),
            Value::Table(table) => match table.raw_get::<Value>("err")? {
                Value::String(text) => self.copy(&text)?.to_vec(),
                _ => b"ERR unknown error".to_vec(),
            },
            other => format!("ERR {}", other.to_string()?).into_bytes(),
        })
    }

    /// The reply for a value that a script has returned, inside of `depth` tables.
    pub(super) fn reply(&mut self, value: Value, depth: usize) -> Result<Reply> {
        self.count(ELEMENT_BYTES)?;
        Ok(match value {
            Value::Boolean(true) => Reply::Integer(1),
            Value::Integer(number) => Reply::Integer(number),
            Value::Number(number) if number < i64::MAX as f64 => Reply::Integer(number as i64),
            // What Redis answers on x86-64 for NaN and for numbers that are too large.
            Value::Number(_) => Reply::Integer(i64::MIN),
            Value::String(text) => Reply::Bulk(self.copy(&text)?),
            Value::Table(table) => self.table(&table, depth + 1)?,
            _ => Reply::Null,
        })
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<Reply> {
        if depth > REPLY_DEPTH_MAX {
            let reason = format!("its reply has more than {REPLY_DEPTH_MAX} levels");
            return Err(self.budget.cut_off(&reason));
        }
        for tag in ["err", "ok", "double", "map", "set"] {
            return Ok(match (tag, table.raw_get::<Value>(tag)?) {
                ("err", Value::String(text)) => Reply::Error(self.copy(&text)?),
                ("ok", Value::String(text)) => Reply::Status(self.copy(&text)?),
                ("double", Value::Number(number)) => Reply::Double(number),
                ("double", Value::Integer(number)) => Reply::Double(number as f64),
                ("map", Value::Table(map)) => Reply::Map(self.pairs(&map, depth)?),
                ("set", Value::Table(set)) => {
                    Reply::Set(self.pairs(&set, depth)?.into_iter().map(|pair| pair.0).collect())
                }
                _ => continue,
            });
        }
        let items = table.sequence_values::<Value>().map(|item| self.reply(item?, depth));
        Ok(Reply::Array(items.collect::<Result<_>>()?))
    }

    fn pairs(&mut self, table: &Table, depth: usize) -> Result<Vec<(Reply, Reply)>> {
        let mut pairs = Vec::new();
        for pair in table.pairs::<Value, Value>() {
            let (key, value) = pair?;
            pairs.push((self.reply(key, depth)?, self.reply(value, depth)?));
        }
        Ok(pairs)
    }
}
