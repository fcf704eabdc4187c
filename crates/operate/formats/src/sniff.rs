//! Finds the separator and the header of a table of which no column is selected, by the shape of its first rows.
//!
//! An ambiguous line counts as the header and not a title, and the import stops there: a wrong title would lose a row.

use crate::fields::{Dialect, Fields};
use crate::file_lines::{FileLines, Position};
use crate::message::utf8;
use crate::numbers::resembles_number;
use std::io;

/// Size limits of the sample.
const ROWS_MAX: usize = 60;
const BYTES_MAX: usize = 256 << 10;

/// The line that is most likely the header.
pub struct Guess {
    pub start: Position,
    /// `None` if the rows agree on no separator.
    pub dialect: Option<Dialect>,
    /// Whether the line also looks like a title.
    pub is_ambiguous: bool,
}

/// The shape of a row that is not empty.
struct RowShape {
    start: Position,
    /// Number of fields; 0 if the row cannot be parsed.
    width: usize,
    /// Whether only its first cell is filled.
    is_single: bool,
    /// Whether it begins with `#`, or is above an empty row.
    is_set_apart: bool,
    /// Whether an empty cell is between two filled ones.
    has_gap: bool,
    has_number: bool,
}

/// Reads from the first line that is not released. `None` if there are only empty rows.
/// The usual dialect is the first one.
pub fn header(
    file: &mut FileLines<'_>,
    dialects: &[Dialect],
    may_have_title: bool,
) -> io::Result<Option<Guess>> {
    let (mut guess, mut best) = (None, (0, 0));
    for dialect in dialects {
        file.rewind();
        let rows = sample(file, *dialect)?;
        let Some(first) = rows.first() else { continue };
        guess.get_or_insert(Guess { start: first.start, dialect: None, is_ambiguous: false });
        let Some((count, width)) = usual_width(&rows).filter(|found| *found > best) else {
            continue;
        };
        let is_title = |row: &RowShape| row.is_single || (row.is_set_apart && row.width != width);
        let row = rows.iter().find(|row| may_have_title && !is_title(row)).unwrap_or(first);
        // What seems to be a title directly above the table can be the header of a single column.
        let above = rows.iter().rfind(|above| above.start.lines < row.start.lines);
        let may_be_cell = dialect.separator != dialects[0].separator
            && above.is_some_and(|above| !above.is_set_apart && above.width == 1);
        let next = rows.iter().find(|below| below.start.lines > row.start.lines);
        let is_above_data =
            !row.has_number && next.is_some_and(|next| next.has_number && next.width == row.width);
        // Some files have an empty line after every row.
        let is_set_apart = row.is_set_apart && next.is_some_and(|next| !next.is_set_apart);
        let is_ambiguous =
            may_have_title && !is_above_data && (is_set_apart || row.has_gap || may_be_cell);
        if row.width != 1 {
            best = (count, width);
            guess = Some(Guess { start: row.start, dialect: Some(*dialect), is_ambiguous });
        }
    }
    Ok(guess)
}

/// The number of rows with the most frequent width above 1, and that width. `None` if these rows are exceptions.
fn usual_width(rows: &[RowShape]) -> Option<(usize, usize)> {
    let widths = || rows.iter().map(|row| row.width);
    let counted = |width: usize| (widths().filter(|other| *other == width).count(), width);
    let (count, width) = widths().filter(|width| *width > 1).map(counted).max()?;
    let from_first = widths().skip_while(|other| *other != width).count();
    (count > 1 && 2 * count > from_first).then_some((count, width))
}

fn sample(file: &mut FileLines<'_>, dialect: Dialect) -> io::Result<Vec<RowShape>> {
    let (mut rows, mut fields) = (Vec::<RowShape>::new(), Fields::default());
    while rows.len() < ROWS_MAX && file.position().bytes <= BYTES_MAX {
        let start = file.position();
        let Some(parsed) = fields.read(file, dialect)? else { break };
        let (first, filled) = (fields.get(0), fields.filled());
        if parsed.is_err() || filled > 0 {
            let mut cells = fields.iter().skip_while(|cell| cell.is_empty()).take(filled);
            rows.push(RowShape {
                start,
                width: parsed.as_ref().map_or(0, |()| fields.count()),
                is_single: parsed.is_ok() && filled == 1 && !first.is_empty(),
                // A column of row numbers is often named `#`.
                is_set_apart: first.starts_with(b"#") && first.len() > 1,
                has_gap: cells.any(<[u8]>::is_empty),
                has_number: fields.iter().any(|cell| utf8(cell).is_ok_and(resembles_number)),
            });
        } else if let Some(above) = rows.last_mut() {
            above.is_set_apart = true;
        }
    }
    Ok(rows)
}
