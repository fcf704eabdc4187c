//! The names of the fields in some rows, as a query spells them, and those that resemble a mistyped one.

use crate::json_path::Step;
use isotherm_types::ValueKind;
use serde_json::Value;
use std::collections::BTreeSet;

const NAMES_MAX: usize = 1000;
/// Also limits the depth of the search.
const NAME_BYTES_MAX: usize = 200;

const JSON: &str = "json:";

fn needs_brackets(name: &str) -> bool {
    name.is_empty()
        || name == "$"
        || name.contains(|c: char| c.is_whitespace() || ".[]()=!<>'\"".contains(c))
}

fn with_name(path: &str, name: &str) -> String {
    match (needs_brackets(name), path) {
        (true, _) => format!("{path}[\"{name}\"]"),
        (false, JSON) => format!("{path}{name}"),
        (false, _) => format!("{path}.{name}"),
    }
}

/// A JSON path as it is written in a condition.
pub(crate) fn spell_path(steps: &[Step]) -> String {
    steps.iter().fold(JSON.to_owned(), |path, step| match step {
        Step::Name(name) => with_name(&path, name),
        Step::Index(index) => format!("{path}[{index}]"),
    })
}

/// The same for a field of a hash.
pub(crate) fn spell_field(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    if needs_brackets(&name) { format!("field:[\"{name}\"]") } else { format!("field:{name}") }
}

/// The first names that were found in rows.
#[derive(Default)]
pub struct SimilarNames {
    names: BTreeSet<String>,
    has_rows: bool,
}

impl SimilarNames {
    /// Adds the names in a row.
    pub fn add_row(&mut self, value: &[u8], kind: ValueKind) {
        self.has_rows = true;
        if kind == ValueKind::Hash {
            isotherm_values::hash::fields(value).for_each(|(name, _)| self.add(spell_field(name)));
        } else if let Ok(json @ (Value::Object(_) | Value::Array(_))) =
            serde_json::from_slice(value)
        {
            self.add_json(JSON.to_owned(), &json);
        }
    }

    fn add_json(&mut self, path: String, json: &Value) {
        match json {
            _ if path.len() > NAME_BYTES_MAX => {}
            Value::Object(fields) => {
                for (name, inner) in fields {
                    self.add_json(with_name(&path, name), inner);
                }
            }
            Value::Array(items) if !items.is_empty() => self.add_json(path + "[0]", &items[0]),
            _ => self.add(path),
        }
    }

    fn add(&mut self, name: String) {
        if self.names.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX {
            self.names.insert(name);
        }
    }

    /// The end of a message, which says what to write instead of `typed`. Empty if no row was added.
    pub(crate) fn advice(&self, typed: &str) -> String {
        if ["json:", "field:"].iter().any(|kind| typed.rfind(kind).is_some_and(|at| at > 0)) {
            return "; only one field can be named there".to_owned();
        }
        if !self.has_rows {
            return String::new();
        }
        let names = Vec::from_iter(self.names.iter().map(String::as_str));
        let advice = isotherm_plan::similar::advice(typed, &names, |name| {
            name.split_once(':').map_or("", |(_, stem)| stem)
        });
        format!("; {}", advice.replace(char::is_control, " "))
    }
}
