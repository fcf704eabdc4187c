//! Keys that are built from several columns.

use crate::message::quoted;
use std::str::FromStr;

/// A text such as `{region}/{order_id}`. `{}` is the number of the row; `{{` and `}}` stand for braces.
#[derive(Debug, Clone)]
pub struct KeyTemplate {
    columns: Vec<String>,
    /// Each placeholder, after the text before it.
    parts: Vec<(String, Placeholder)>,
    end: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placeholder {
    /// A position in `columns`.
    Column(usize),
    RowNumber,
}

impl KeyTemplate {
    pub(crate) fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Whether it contains `{}`.
    pub fn has_row_number(&self) -> bool {
        self.parts.len() > self.columns.len()
    }

    /// The key of a row. `cell` gets a position in `columns`. An empty cell is an error: rows that lack it would
    /// replace each other.
    pub(crate) fn fill<T: AsRef<str>>(
        &self,
        cell: impl Fn(usize) -> Result<T, String>,
        mut row_number: impl FnMut() -> String,
    ) -> Result<String, String> {
        let mut key = String::new();
        for (before, placeholder) in &self.parts {
            key.push_str(before);
            let Placeholder::Column(at) = *placeholder else {
                key.push_str(&row_number());
                continue;
            };
            let text = cell(at)?;
            if text.as_ref().trim().is_empty() {
                return Err(format!(
                    "{} is empty, and the key needs it",
                    quoted(&self.columns[at])
                ));
            }
            key.push_str(text.as_ref());
        }
        key.push_str(&self.end);
        Ok(key)
    }
}

impl FromStr for KeyTemplate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "name columns in braces, such as '{region}/{order_id}'; {} is the number of the row, \
             and {{ and }} stand for braces";
        let (mut columns, mut parts, mut end) = (Vec::new(), Vec::new(), String::new());
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            match c {
                '{' | '}' if chars.as_str().starts_with(c) => end.extend(chars.next()),
                '{' => {
                    let (name, rest) = chars.as_str().split_once('}').ok_or(FORM)?;
                    if name.contains('{') {
                        return Err(FORM);
                    }
                    let placeholder = if name.is_empty() {
                        Placeholder::RowNumber
                    } else {
                        columns.push(name.to_owned());
                        Placeholder::Column(columns.len() - 1)
                    };
                    parts.push((std::mem::take(&mut end), placeholder));
                    chars = rest.chars();
                }
                '}' => return Err(FORM),
                _ => end.push(c),
            }
        }
        if parts.is_empty() { Err(FORM) } else { Ok(Self { columns, parts, end }) }
    }
}
