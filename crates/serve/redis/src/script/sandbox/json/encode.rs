//! `cjson.encode`. No metamethod is called.

use super::settings::{INTEGER_MAX, OFF, ON, Setting, Settings};
use crate::script::sandbox::arguments::type_of;
use crate::script::sandbox::budget::{Budget, Buffer};
use crate::script::sandbox::errors::failure;
use crate::script::sandbox::number;
use mlua::{Error, Function, Lua, LuaString, Result, Table, Value};

/// `next` is Lua's function of that name. Unlike the iterators of mlua, it can go on from a stored key.
pub(super) fn encode(
    lua: &Lua,
    value: Value,
    next: &Function,
    settings: Settings,
    budget: &Budget,
) -> Result<LuaString> {
    let mut encoder = Encoder { lua, next, settings, budget, output: Buffer::new(lua, budget) };
    let mut open: Vec<Open> = encoder.begin(value, 1)?.into_iter().collect();
    while let Some(innermost) = open.last_mut() {
        if let Some(element) = encoder.advance(innermost)? {
            let inner = encoder.begin(element, open.len() + 1)?;
            open.extend(inner);
        } else {
            open.pop();
        }
    }
    encoder.output.finish(lua)
}

/// A table that is partly written.
enum Open {
    Array { table: Table, written: usize, length: usize },
    Object { table: Table, last_key: Value },
}

struct Encoder<'a> {
    lua: &'a Lua,
    next: &'a Function,
    settings: Settings,
    budget: &'a Budget,
    output: Buffer<'a>,
}

impl Encoder<'_> {
    /// Writes `value`, or only the start of a table, which is then at the level `depth`.
    fn begin(&mut self, value: Value, depth: usize) -> Result<Option<Open>> {
        self.budget.check()?;
        match value {
            Value::Table(table) => return self.open(table, depth).map(Some),
            Value::String(text) => self.string(&text.as_bytes())?,
            Value::Integer(number) => self.number(number as f64)?,
            Value::Number(number) => self.number(number)?,
            Value::Boolean(true) => self.output.append(b"true")?,
            Value::Boolean(false) => self.output.append(b"false")?,
            // The only light userdata is `cjson.null`.
            Value::Nil | Value::LightUserData(_) => self.output.append(b"null")?,
            other => return Err(self.refusal(type_of(&other), "type not supported")),
        }
        Ok(None)
    }

    fn open(&mut self, table: Table, depth: usize) -> Result<Open> {
        if !self.settings.allows_depth(Setting::EncodeDepth, depth) {
            let text = format!("Cannot serialise, excessive nesting ({depth})");
            return Err(failure(self.lua, &text));
        }
        if let Some(length) = self.array_length(&table)? {
            self.output.append(b"[")?;
            return Ok(Open::Array { table, written: 0, length });
        }
        self.output.append(b"{")?;
        Ok(Open::Object { table, last_key: Value::Nil })
    }

    /// Writes what precedes the next element of `open`, and returns that element. After the last it writes the end.
    fn advance(&mut self, open: &mut Open) -> Result<Option<Value>> {
        match open {
            Open::Array { table, written, length } => {
                if *written == *length {
                    return self.output.append(b"]").map(|()| None);
                }
                if *written > 0 {
                    self.output.append(b",")?;
                }
                *written += 1;
                table.raw_get::<Value>(*written).map(Some)
            }
            Open::Object { table, last_key } => {
                let (key, value) = self.next.call::<(Value, Value)>((&*table, &*last_key))?;
                if key.is_nil() {
                    return self.output.append(b"}").map(|()| None);
                }
                if !last_key.is_nil() {
                    self.output.append(b",")?;
                }
                self.key(&key)?;
                *last_key = key;
                Ok(Some(value))
            }
        }
    }

    /// `None`: `table` is written as an object, which an empty one is too.
    fn array_length(&self, table: &Table) -> Result<Option<usize>> {
        let (mut length, mut elements) = (0_usize, 0_usize);
        for pair in table.pairs::<Value, Value>() {
            self.budget.check()?;
            let index = pair?.0.as_usize().filter(|index| (1..=INTEGER_MAX).contains(index));
            let Some(index) = index else { return Ok(None) };
            length = length.max(index);
            elements += 1;
        }
        let ratio = self.settings.get(Setting::SparseRatio);
        let dense = elements.saturating_mul(ratio).max(self.settings.get(Setting::SparseSafe));
        if ratio == 0 || length <= dense {
            Ok((length > 0).then_some(length))
        } else if self.settings.get(Setting::SparseAsObject) == ON {
            Ok(None)
        } else {
            Err(self.refusal("table", "excessively sparse array"))
        }
    }

    fn key(&mut self, key: &Value) -> Result<()> {
        let number = match key {
            Value::String(text) => {
                self.string(&text.as_bytes())?;
                return self.output.append(b":");
            }
            Value::Integer(number) => *number as f64,
            Value::Number(number) => *number,
            other => {
                return Err(self.refusal(type_of(other), "table key must be a number or string"));
            }
        };
        self.output.append(b"\"")?;
        self.number(number)?;
        self.output.append(b"\":")
    }

    fn number(&mut self, value: f64) -> Result<()> {
        let invalid = self.settings.get(Setting::EncodeInvalid);
        if value.is_finite() || (invalid == ON && value.is_infinite()) {
            let text = number::format(value, self.settings.get(Setting::Precision));
            return self.output.append(text.as_bytes());
        }
        match invalid {
            OFF => Err(self.refusal("number", "must not be NaN or Inf")),
            ON => self.output.append(b"nan"),
            _ => self.output.append(b"null"),
        }
    }

    /// Bytes above 127 are copied, whether they are UTF-8 or not.
    fn string(&mut self, mut text: &[u8]) -> Result<()> {
        self.output.append(b"\"")?;
        let is_special =
            |byte: &u8| byte.is_ascii_control() || matches!(*byte, b'"' | b'\\' | b'/');
        while let Some(at) = text.iter().position(is_special) {
            self.output.append(&text[..at])?;
            self.escape(text[at])?;
            text = &text[at + 1..];
        }
        self.output.append(text)?;
        self.output.append(b"\"")
    }

    fn escape(&mut self, byte: u8) -> Result<()> {
        self.budget.check()?;
        let letter = match byte {
            b'"' | b'\\' | b'/' => byte,
            0x08 => b'b',
            0x0c => b'f',
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            _ => return self.output.append(format!("\\u{byte:04x}").as_bytes()),
        };
        self.output.append(&[b'\\', letter])
    }

    fn refusal(&self, kind: &str, reason: &str) -> Error {
        failure(self.lua, &format!("Cannot serialise {kind}: {reason}"))
    }
}
