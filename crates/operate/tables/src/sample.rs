//! Reads ahead in a table, to gather the evidence for the types of its columns.

use crate::evidence::{Evidence, Source};
use crate::fields::Fields;
use crate::file_lines::FileLines;
use crate::header::Layout;
use crate::options::Options;
use std::io;

/// All cells in this many bytes count. After them, only those of columns that lack evidence do.
const SAMPLE_BYTES: usize = if cfg!(test) { 4 << 10 } else { 4 << 20 };
/// How much of a pipe may wait in memory for the order of its dates.
const HELD_BYTES_MAX: usize = 4 * SAMPLE_BYTES;
/// For how many pauses the rows of a slow pipe wait, and for how many if the order of dates is open.
const PAUSES_MAX: [u32; 2] = [2, 10];

/// Returns to the first row afterwards, unless the reading is only for this. `named` columns need no evidence.
pub fn gather(
    file: &mut FileLines<'_>,
    layout: &Layout,
    options: &Options,
    named: impl Fn(usize) -> bool,
) -> io::Result<Vec<Evidence>> {
    if let Source::Known(columns) = &options.survey.0 {
        return Ok(columns.clone());
    }
    let holds = options.survey.0 == Source::FirstRows;
    let numbers = options.numbers(layout.dialect.separator);
    let (mut columns, mut fields) = (Vec::<Evidence>::new(), Fields::default());
    let (mut bytes, mut pauses) = (0, 0);
    file.release();
    file.reports_pauses = true;
    loop {
        let start = file.position();
        let parsed = match fields.read(file, layout.dialect) {
            Ok(Some(parsed)) => parsed,
            Ok(None) => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                file.go_to(start);
                pauses += u32::from(bytes > 0);
                if pauses >= PAUSES_MAX[usize::from(columns.iter().any(Evidence::awaits_order))] {
                    break;
                }
                continue;
            }
            Err(error) if holds => {
                // The rows before the damage are still to be sent.
                file.fail_later(error);
                break;
            }
            Err(error) => return Err(error),
        };
        let is_in_sample = bytes < SAMPLE_BYTES;
        bytes += file.position().bytes - start.bytes;
        if parsed.is_ok() && is_row(&fields, layout, options) {
            let count = fields.count().min(layout.columns.most);
            columns.resize_with(columns.len().max(count), Evidence::default);
            let mut wants_more = is_in_sample || count < columns.len();
            for (at, (column, cell)) in columns.iter_mut().zip(fields.iter()).enumerate() {
                if !named(at) && (is_in_sample || !column.is_sufficient()) {
                    let text = str::from_utf8(cell).unwrap_or_default();
                    if !options.is_null(text) {
                        column.add(text, &numbers, &options.date_formats);
                    }
                    wants_more = wants_more || !holds || column.awaits_order();
                }
            }
            if !wants_more {
                break;
            }
        }
        if !holds {
            file.release();
        } else if bytes >= HELD_BYTES_MAX {
            break;
        }
    }
    file.reports_pauses = false;
    file.rewind();
    Ok(columns)
}

/// The cells of other lines may be in the wrong columns.
fn is_row(fields: &Fields, layout: &Layout, options: &Options) -> bool {
    (options.fill_rows || fields.count() >= layout.columns.least)
        && (layout.columns.most..fields.count()).all(|at| fields.get(at).trim_ascii().is_empty())
        && *fields != layout.header
}
