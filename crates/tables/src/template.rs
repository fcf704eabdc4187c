//! Keys that are built from several columns.

use crate::message::quoted;
use std::str::FromStr;

/// A text such as `{region}/{order_id}`. `{{` and `}}` stand for braces.
#[derive(Debug, Clone)]
pub struct KeyTemplate {
    columns: Vec<String>,
    /// The text before each column.
    before: Vec<String>,
    end: String,
}

impl KeyTemplate {
    pub(crate) fn columns(&self) -> &[String] {
        &self.columns
    }

    /// The key of a row. `cell` gets a position in `columns`. An empty cell is an error: rows that lack it would
    /// replace each other.
    pub(crate) fn fill<T: AsRef<str>>(
        &self,
        cell: impl Fn(usize) -> Result<T, String>,
    ) -> Result<String, String> {
        let mut key = String::new();
        for (at, (before, column)) in self.before.iter().zip(&self.columns).enumerate() {
            let text = cell(at)?;
            if text.as_ref().trim().is_empty() {
                return Err(format!("{} is empty, and the key needs it", quoted(column)));
            }
            key.push_str(before);
            key.push_str(text.as_ref());
        }
        key.push_str(&self.end);
        Ok(key)
    }
}

impl FromStr for KeyTemplate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str =
            "name columns in braces, such as '{region}/{order_id}'; {{ and }} stand for braces";
        let (mut columns, mut before, mut end) = (Vec::new(), Vec::new(), String::new());
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            match c {
                '{' | '}' if chars.as_str().starts_with(c) => end.extend(chars.next()),
                '{' => {
                    let (name, rest) = chars.as_str().split_once('}').ok_or(FORM)?;
                    if name.is_empty() || name.contains('{') {
                        return Err(FORM);
                    }
                    columns.push(name.to_owned());
                    before.push(std::mem::take(&mut end));
                    chars = rest.chars();
                }
                '}' => return Err(FORM),
                _ => end.push(c),
            }
        }
        if columns.is_empty() { Err(FORM) } else { Ok(Self { columns, before, end }) }
    }
}
