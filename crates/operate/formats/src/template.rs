//! Keys that are built from several columns.

use crate::message::quoted;
use isotherm_plan::expr::key_shape::escaped;
use std::str::FromStr;

/// A text such as `{region}/{order_id}`. `{}` is the number of the row; `{{` and `}}` stand for braces.
#[derive(Debug, Clone)]
pub struct KeyTemplate {
    columns: Vec<String>,
    /// Each placeholder, after the text before it.
    parts: Vec<(String, Placeholder)>,
    end: String,
    /// Whether cells are spelled as the parts of a declared table are.
    escapes: bool,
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

    /// Makes the template write `%2F` for the slashes in cells, and `%25` for their percent signs.
    pub fn escaping(self) -> Self {
        Self { escapes: true, ..self }
    }

    /// The stretches from a placeholder to the next slash, each with the text before it, and with its column if it has nothing else.
    /// Also returns the text after the last.
    pub fn stretches(&self) -> (Vec<(&str, Option<&str>)>, &str) {
        let (mut all, mut end) = (Vec::<(&str, Option<&str>)>::new(), "");
        let placeholders = self.parts.iter().map(|(before, own)| (before, Some(own)));
        for (before, placeholder) in placeholders.chain([(&self.end, None)]) {
            let start = if all.is_empty() { Some(0) } else { before.find('/') };
            if let Some(last) = all.last_mut()
                && start != Some(0)
                && !(before.is_empty() && placeholder.is_none())
            {
                last.1 = None;
            }
            match (start.map(|at| &before[at..]), placeholder) {
                (Some(text), Some(Placeholder::Column(at))) => {
                    all.push((text, Some(&self.columns[*at])))
                }
                (Some(text), Some(Placeholder::RowNumber)) => all.push((text, None)),
                (Some(text), None) => end = text,
                (None, _) => {}
            }
        }
        (all, end)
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
            match self.escapes {
                true => key.push_str(&String::from_utf8_lossy(&escaped(text.as_ref().as_bytes()))),
                false => key.push_str(text.as_ref()),
            }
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
        if parts.is_empty() { Err(FORM) } else { Ok(Self { columns, parts, end, escapes: false }) }
    }
}
