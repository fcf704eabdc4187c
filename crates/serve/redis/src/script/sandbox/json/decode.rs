//! `cjson.decode`. It builds its result in the interpreter, whose memory limit therefore bounds it.

use super::settings::{ON, Setting, Settings};
use super::tokens::{Token, Tokens};
use crate::script::sandbox::budget::Budget;
use crate::script::sandbox::errors::failure;
use mlua::{Error, Lua, Result, Table, Value};

pub(super) fn decode(lua: &Lua, text: &[u8], settings: Settings, budget: &Budget) -> Result<Value> {
    if matches!(text, [0, _, ..] | [_, 0, ..]) {
        return Err(failure(lua, "JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut tokens = Tokens::new(text, settings.get(Setting::DecodeInvalid) == ON);
    let (token, offset) = tokens.read();
    let mut decoder = Decoder { lua, settings, budget, tokens, token, offset, open: Vec::new() };
    loop {
        let mut complete = decoder.begin()?;
        while let Some(value) = complete {
            decoder.advance()?;
            let Some((table, key)) = decoder.open.pop() else {
                return match decoder.token {
                    Token::End => Ok(value),
                    _ => Err(decoder.unexpected("the end")),
                };
            };
            table.raw_set(&key, value)?;
            complete = decoder.go_on(table, key.as_integer())?;
        }
    }
}

struct Decoder<'a> {
    lua: &'a Lua,
    settings: Settings,
    budget: &'a Budget,
    tokens: Tokens<'a>,
    /// The current token, and where it is.
    token: Token<'a>,
    offset: usize,
    /// The tables that have not ended, each with the key of its next value. The key in an array is an integer.
    open: Vec<(Table, Value)>,
}

impl Decoder<'_> {
    /// Returns the value that begins at the current token, and stays at its last token. `None`: it is a table with
    /// elements, and the first of them begins at the current token now.
    fn begin(&mut self) -> Result<Option<Value>> {
        Ok(Some(match self.token {
            Token::ArrayBegin => return self.begin_table(Some(1)),
            Token::ObjectBegin => return self.begin_table(None),
            Token::Text(ref text) => Value::String(self.lua.create_string(&text[..])?),
            Token::Number(number) => Value::Number(number),
            Token::Boolean(truth) => Value::Boolean(truth),
            Token::Null => Value::NULL,
            _ => return Err(self.unexpected("value")),
        }))
    }

    /// `index` is that of the first element, or `None` for an object.
    fn begin_table(&mut self, index: Option<i64>) -> Result<Option<Value>> {
        let depth = self.open.len() + 1;
        if !self.settings.allows_depth(Setting::DecodeDepth, depth) {
            let at = self.offset + 1;
            let text = format!("Found too many nested data structures ({depth}) at character {at}");
            return Err(failure(self.lua, &text));
        }
        let table = self.lua.create_table()?;
        self.advance()?;
        if self.ends_table(index) {
            return Ok(Some(Value::Table(table)));
        }
        self.expect_element(table, index).map(|()| None)
    }

    /// Goes on after the element of `table` at `index`. Returns the table if it ends here.
    fn go_on(&mut self, table: Table, index: Option<i64>) -> Result<Option<Value>> {
        if self.ends_table(index) {
            return Ok(Some(Value::Table(table)));
        }
        if !matches!(self.token, Token::Comma) {
            let kind = if index.is_some() { "array" } else { "object" };
            return Err(self.unexpected(&format!("comma or {kind} end")));
        }
        self.advance()?;
        self.expect_element(table, index.map(|index| index + 1)).map(|()| None)
    }

    fn ends_table(&self, index: Option<i64>) -> bool {
        matches!((&self.token, index), (Token::ArrayEnd, Some(_)) | (Token::ObjectEnd, None))
    }

    fn expect_element(&mut self, table: Table, index: Option<i64>) -> Result<()> {
        let key = match index {
            Some(index) => Value::Integer(index),
            None => self.key()?,
        };
        self.open.push((table, key));
        Ok(())
    }

    /// Reads a key and its colon.
    fn key(&mut self) -> Result<Value> {
        let Token::Text(text) = &self.token else {
            return Err(self.unexpected("object key string"));
        };
        let key = self.lua.create_string(&text[..])?;
        self.advance()?;
        if !matches!(self.token, Token::Colon) {
            return Err(self.unexpected("colon"));
        }
        self.advance()?;
        Ok(Value::String(key))
    }

    fn advance(&mut self) -> Result<()> {
        (self.token, self.offset) = self.tokens.read();
        self.budget.check()
    }

    fn unexpected(&self, expected: &str) -> Error {
        let (found, at) = (self.token.name(), self.offset + 1);
        failure(self.lua, &format!("Expected {expected} but found {found} at character {at}"))
    }
}
