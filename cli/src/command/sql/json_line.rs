//! A result as one line of JSON, which is written while the rows arrive.

use super::layout::{Layout, Row};
use crate::failure::Failure;
use crate::output;
use crate::text::Encoding;
use isotherm_client::{QuerySummary, QueryWarning, SqlValue, Timestamp};
use serde_json::{Map, Value, json};

pub struct JsonLine {
    encoding: Encoding,
    /// The members before the columns.
    head: String,
    is_of_write: bool,
    has_rows: bool,
    has_ended: bool,
}

impl JsonLine {
    pub fn new(encoding: Encoding, at: Timestamp) -> Self {
        let head = format!(r#""at":{}"#, output::digits(at.get()));
        Self { encoding, head, is_of_write: false, has_rows: false, has_ended: false }
    }

    /// The line of a statement that may have written. It has no timestamp, and no summary.
    pub fn of_write(encoding: Encoding, command: &str, count: u64) -> Self {
        let head = format!(r#""command":{},"count":{count}"#, json!(command));
        Self { encoding, head, is_of_write: true, has_rows: false, has_ended: false }
    }

    fn value(&self, value: &SqlValue) -> String {
        let Some(bytes) = value.as_bytes() else { return "null".to_owned() };
        let json: Value = match value {
            // `Value` would round a number to a double.
            SqlValue::Number(_) | SqlValue::Bool(_) => return value.to_string(),
            SqlValue::Binary(_) if self.encoding == Encoding::Text => {
                let mut object = Map::new();
                self.encoding.field(&mut object, "value", bytes);
                object.into()
            }
            SqlValue::Text(_) | SqlValue::Binary(_) => self.encoding.exact(bytes).into(),
            _ => value.to_string().into(),
        };
        json.to_string()
    }
}

impl Layout for JsonLine {
    fn begin(&mut self, columns: &[String], _: &[Row]) -> Result<(), Failure> {
        let (head, columns) = (&self.head, json!(columns));
        output::part_of_line(&format!(r#"{{{head},"columns":{columns},"rows":["#))
    }

    fn rows(&mut self, rows: &[Row]) -> Result<(), Failure> {
        let mut text = String::new();
        for row in rows {
            let comma = if std::mem::replace(&mut self.has_rows, true) { "," } else { "" };
            let values: Vec<_> = row.iter().map(|value| self.value(value)).collect();
            text.extend([comma, "[", &values.join(","), "]"]);
        }
        output::part_of_line(&text)
    }

    fn end(&mut self, summary: &QuerySummary) -> Result<(), Failure> {
        let QuerySummary { warnings, rows_read, ranges, .. } = summary;
        let warning = |QueryWarning { code, message, count, .. }: &QueryWarning| json!({"code": code, "message": message, "count": count});
        let warnings: Value = warnings.iter().map(warning).collect();
        self.has_ended = true;
        if self.is_of_write {
            return output::line("]}");
        }
        output::line(&format!(
            r#"],"warnings":{warnings},"rows_read":{rows_read},"ranges":{ranges}}}"#
        ))
    }
}

/// After an error the line ends with open brackets, so that no parser takes a part for the whole result.
impl Drop for JsonLine {
    fn drop(&mut self) {
        if !self.has_ended {
            let _ = output::line("");
        }
    }
}
