//! `--dry-run`: shows the first rows as they would be stored, and the result of the check.

use super::check::CheckReport;
use super::{repeated, source};
use crate::args::Global;
use crate::command::hash;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_formats::Line;
use isotherm_types::ValueKind;
use serde_json::{Map, Value};

/// `lacks_cluster` says that the rows had to be compared with a cluster, and none has answered.
pub fn report(
    global: &Global,
    found: &CheckReport,
    checked: Result<(), Failure>,
    lacks_cluster: bool,
) -> Result<(), Failure> {
    for line in &found.first_rows {
        if let Line::Row(_, key, value, kind, _) = line {
            show(global, key, value, *kind)?;
        }
    }
    source::show_types(&found.summary);
    checked?;
    let (rows, repeated) =
        (output::count(found.rows as usize, "row"), repeated::clause(&found.repeated));
    let alone =
        if lacks_cluster { "; no cluster answered, so only the file was checked" } else { "" };
    output::stderr_line(&format!("dry run: {rows}{repeated}{alone}; nothing was written"));
    found.bad.result()
}

fn show(global: &Global, key: &[u8], value: &[u8], kind: ValueKind) -> Result<(), Failure> {
    let encoding = global.encoding();
    match global.format() {
        OutputFormat::Table if kind == ValueKind::Hash => {
            hash::print_row(encoding, key, kind, value)
        }
        OutputFormat::Table => {
            output::line(&format!("{}\t{}", encoding.show(key), encoding.show(value)))
        }
        OutputFormat::Json => {
            let mut object = Map::new();
            encoding.field(&mut object, "key", key);
            encoding.field(&mut object, "value", value);
            hash::describe(&mut object, encoding, kind, Some(value));
            output::json(&Value::from(object))
        }
    }
}
