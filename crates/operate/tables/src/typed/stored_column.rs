//! A column of records. Its cells keep the types of the file, unless a flag converts them.

use super::value::Value;
use crate::column_type::ColumnType;
use crate::evidence::{Choice, Evidence};
use crate::message::quoted;
use crate::numbers::{Numbers, is_decorated};
use crate::sink::Sink;
use crate::typing::{Stored, TypedColumn};

pub struct StoredColumn {
    at: usize,
    pub name: String,
    is_named: bool,
    /// Converts texts. Without a flag it is chosen at the first text, and only warns of dates.
    texts: Option<TypedColumn>,
    text_count: u64,
    /// The type of the cells that are no text.
    kind: Option<&'static str>,
}

impl StoredColumn {
    pub fn new(at: usize, name: String, named: Option<Choice>) -> Self {
        let texts = named.map(|_| TypedColumn::new(at, &name, named, &Evidence::default()));
        Self { at, name, is_named: named.is_some(), texts, text_count: 0, kind: None }
    }

    pub fn store(
        &mut self,
        line: u64,
        cell: Value,
        numbers: &Numbers,
        sink: &mut Sink<'_>,
    ) -> Result<Value, String> {
        let named = self.texts.as_ref().filter(|_| self.is_named).map(TypedColumn::choice);
        let cell = match (cell, named) {
            (Value::Null, _) => return Ok(Value::Null),
            (Value::Text(text), _) if sink.options.is_null(&text) => return Ok(Value::Null),
            (Value::Text(text), _) => self.convert(line, text, numbers, sink),
            (cell, Some(Choice::Number)) if cell.type_name() == Some("number") => cell,
            (cell @ (Value::Date(_) | Value::Time(_)), Some(Choice::Formatted(_)))
            | (cell, None) => cell,
            (cell, Some(_)) => match String::from_utf8(cell.bytes().to_vec()) {
                Ok(text) => self.convert(line, text, numbers, sink),
                Err(_) => {
                    return Err(format!(
                        "the column {} is not UTF-8: leave out its type",
                        quoted(&self.name)
                    ));
                }
            },
        };
        if cell == Value::Null {
            return Ok(cell);
        }
        if matches!(cell, Value::Binary(_)) {
            let why =
                "has binary data, which is stored as Base64: --type COLUMN=text reads it as UTF-8";
            sink.warn(("binary", self.at), line, self.name.as_bytes(), why);
        }
        let had_cells = self.kind.is_some() || self.text_count > 0;
        let is_new = match (self.kind, cell.type_name()) {
            (_, Some("text")) => {
                self.text_count += 1;
                self.kind.is_some() && cell.doubt().is_none()
            }
            (Some("date"), Some("timestamp")) | (Some("timestamp"), Some("date")) => {
                self.kind = Some("timestamp");
                false
            }
            (old, new) => {
                self.kind = old.or(new);
                old != new && (old.is_some() || self.texts.is_some())
            }
        };
        if had_cells && is_new && !self.is_named && sink.is_new(("mixed", self.at)) {
            let why = format!(
                "has another type than cells above it in {}: --type or --date-format converts them",
                quoted(&self.name)
            );
            sink.warn(("mixed", self.at), line, cell.bytes(), &why);
        }
        Ok(cell)
    }

    fn convert(
        &mut self,
        line: u64,
        text: String,
        numbers: &Numbers,
        sink: &mut Sink<'_>,
    ) -> Value {
        if self.texts.as_ref().is_none_or(|texts| texts.choice() == Choice::Open) {
            let mut evidence = Evidence::default();
            evidence.add(&text, numbers, &sink.options.date_formats);
            let choice = match evidence.choice() {
                Choice::Dates(_) | Choice::Doubtful(_) => {
                    Choice::Doubtful("it is text in the file")
                }
                Choice::Number => Choice::Text,
                choice => choice,
            };
            self.texts = Some(TypedColumn::new(self.at, &self.name, Some(choice), &evidence));
            if is_decorated(&text) || numbers.doubt(&text).is_some() {
                let why = "is text in the file, which sums leave out: see --type, --decimal and --thousands";
                sink.warn(("number", self.at), line, text.as_bytes(), why);
            }
        }
        match self.texts.as_mut().map(|texts| texts.store(line, &text, numbers, sink)) {
            Some(Stored::Number(plain)) => Value::Number(plain.into_owned()),
            Some(Stored::Time(time)) if time.is_date() => Value::Date(time.to_string()),
            Some(Stored::Time(time)) => Value::Time(time.to_string()),
            Some(Stored::AsWritten) | None => {
                // These formats have a null, so an empty text is meant as text.
                let texts = self.texts.as_ref().filter(|_| !text.is_empty());
                match texts.is_some_and(|texts| texts.check_missing(line, &text, sink)) {
                    true => Value::Null,
                    false => Value::Text(text),
                }
            }
        }
    }

    pub fn described(self) -> ColumnType {
        ColumnType {
            name: self.name,
            kind: self.kind.unwrap_or(if self.text_count > 0 { "text" } else { "empty" }),
            date_format: self.texts.and_then(|texts| texts.described(String::new()).date_format),
            other_cells: self.kind.map_or(0, |_| self.text_count),
        }
    }
}
