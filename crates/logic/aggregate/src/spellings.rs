//! Groups go by spelling, so `5`, `5.0` and `"5"` would be three. As in SQL, that is an error, because they may be meant as one.

use crate::error::excerpt;
use crate::group_by::is_json;
use crate::value::json_text;
use crate::{AggregateError, GroupBy, Partial, Query, Result};
use isotherm_plan::batch::Cell;
use isotherm_plan::value::Value;
use std::collections::HashMap;

/// The number or boolean that a JSON text spells.
fn meaning(text: &[u8]) -> Option<Value> {
    let may_be_one = matches!(text.first(), Some(b'-' | b'0'..=b'9' | b't' | b'f'));
    let value = (may_be_one && is_json(text)).then(|| Cell::Json(text).value());
    value.filter(|value| matches!(value, Value::Number(_) | Value::Bool(_)))
}

impl Partial {
    /// Fails if two groups of a JSON field spell one number or boolean. Strings among themselves are always different.
    #[doc(hidden)]
    pub fn check_groups(&self, query: &Query) -> Result<()> {
        let names = || self.names().flatten();
        let is_quoted = |name: &&[u8]| name.starts_with(b"\"");
        // Whole numbers have only one spelling.
        let may_repeat = |name: &[u8]| name == b"-0" || name.iter().any(|b| b"\".eE".contains(b));
        if !matches!(query.group_by, Some(GroupBy::Json(..)))
            || query.group.is_tried
            || !names().any(may_repeat)
        {
            return Ok(());
        }
        let error = |first: &[u8], second: &[u8]| {
            let mut both = [first, second].map(String::from_utf8_lossy);
            both.sort();
            let (a, b, name) = (excerpt(&both[0]), excerpt(&both[1]), excerpt(&query.group.name));
            AggregateError::Rows(format!(
                "{name} is {a} in some rows and {b} in others: spell it in one way, group with a \
                 cast in SQL, or write try:{name} to keep them as two groups"
            ))
        };
        let mut bare: HashMap<Value, &[u8]> = HashMap::new();
        for name in names() {
            if let Some(other) = meaning(name).and_then(|value| bare.insert(value, name)) {
                return Err(error(other, name));
            }
        }
        for name in names().filter(|name| !bare.is_empty() && is_quoted(name)) {
            if let Some(other) = meaning(&json_text(name)).and_then(|value| bare.get(&value)) {
                return Err(error(other, name));
            }
        }
        Ok(())
    }
}
