//! `--dry-run`: shows the first rows as they would be stored. Needs no cluster.

use super::bad_lines::BadLines;
use super::files::Files;
use super::repeated;
use super::source;
use crate::args::Global;
use crate::command::hash;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::text::escape_high_controls;
use isotherm_tables::Line;
use isotherm_types::ValueKind;
use serde_json::{Map, Value};

/// Number of rows, and of bad lines, that are shown.
const SHOWN_MAX: u64 = 20;
/// A file is checked to its end, but a pipe may have none.
const PIPE_LINES_MAX: u64 = 100_000;

pub fn run(global: &Global, files: Files) -> Result<(), Failure> {
    let lines_max = if files.again().is_some() { u64::MAX } else { PIPE_LINES_MAX };
    let (mut rows, mut bad) = (0_u64, BadLines::default());
    let mut shown: Result<(), Failure> = Ok(());
    let send = |line: Line| {
        match line {
            Line::Row(_, key, value, kind, _) => {
                rows += 1;
                if rows <= SHOWN_MAX {
                    shown = show(global, &key, &value, kind);
                }
            }
            Line::Bad(number, why) => {
                bad.add(number, &why);
                if bad.count <= SHOWN_MAX {
                    output::stderr_line(&format!("line {number}: {why}"));
                }
            }
        }
        shown.is_ok() && rows + bad.count < lines_max
    };
    let keys = files.read(send, output::stderr_line).map_err(|error| source::failure(&error))?;
    shown?;
    let rest = if rows + bad.count < lines_max { "" } else { ", and the rest was not read" };
    let rows = output::count(rows as usize, "row");
    let repeated = repeated::clause(&keys);
    source::show_types(&keys);
    output::stderr_line(&format!("dry run: {rows}{rest}{repeated}; nothing was written"));
    bad.result()
}

fn show(global: &Global, key: &[u8], value: &[u8], kind: ValueKind) -> Result<(), Failure> {
    let encoding = global.encoding();
    match global.format() {
        Format::Table if kind == ValueKind::Hash => {
            let fields = hash::fields(encoding, value).to_string();
            output::line(&format!("{}\thash {}", encoding.show(key), escape_high_controls(&fields)))
        }
        Format::Table => output::line(&format!("{}\t{}", encoding.show(key), encoding.show(value))),
        Format::Json => {
            let mut object = Map::new();
            encoding.field(&mut object, "key", key);
            encoding.field(&mut object, "value", value);
            hash::describe(&mut object, encoding, kind, Some(value));
            output::json(&Value::from(object))
        }
    }
}
