//! Batches, and their size.

use super::column::Column;
use std::ops::Range;
use std::sync::Arc;

/// Most rows of a batch.
pub const ROWS_MAX: usize = 4096;
/// The limit of the bytes that are evaluated at once, times the number of expressions.
const BYTES: usize = 8 << 20;
/// The limit of the rows that are evaluated at once, times the number of expressions.
const VALUES: usize = 1 << 17;
/// Most parts of a batch. A slice cannot end between them.
const PARTS_MAX: usize = 32;

/// Most rows and bytes that are evaluated at once for this number of `expressions`. They bound memory and time.
pub(super) fn limits(expressions: usize) -> (usize, usize) {
    let weight = expressions.max(8);
    ((VALUES / weight).clamp(1, ROWS_MAX), BYTES / weight)
}

/// Some rows, with a column for each [`Field`](super::Field) of a query.
#[derive(Debug, Clone)]
pub struct Batch {
    /// Number of rows.
    pub rows: usize,
    /// In the order of the fields.
    pub columns: Vec<Arc<Column>>,
    /// Rows that do not count, ascending and each once.
    pub hidden: Vec<u16>,
}

impl Batch {
    /// Most expressions that a batch of [`ROWS_MAX`] rows [suits](Self::suits).
    pub const EXPRESSIONS_MAX: usize = PARTS_MAX * VALUES / ROWS_MAX;

    /// Whether this number of `expressions` takes bounded time over a batch that was not built for them.
    pub fn suits(&self, expressions: usize) -> bool {
        self.parts(expressions).nth(PARTS_MAX).is_none()
    }

    /// Divides the rows as a builder would for this number of `expressions`. Otherwise a query could reach the limit on work only when it
    /// is cached.
    pub fn parts(&self, expressions: usize) -> impl Iterator<Item = Range<usize>> {
        let ((rows_max, bytes_max), mut start) = (limits(expressions), 0);
        let columns = || {
            self.columns
                .iter()
                .map(Arc::as_ref)
                .filter(|column| !matches!(column, Column::Integers(_)))
        };
        let longest = |column: &Column| column.traits().longest as usize;
        let is_light = columns().map(longest).sum::<usize>() * rows_max.min(self.rows) <= bytes_max;
        let length = move |column: &Column, row| match column {
            Column::Dictionary { .. } | Column::Cells(_) => {
                column.cell(row, &mut Vec::new()).bytes().map_or(0, <[u8]>::len)
            }
            Column::Keys(keys) => keys.text_bytes() / keys.count(),
            packed => longest(packed),
        };
        std::iter::from_fn(move || {
            let (mut end, mut bytes) = (self.rows.min(start + rows_max), 0);
            let fills = |row: &usize| {
                bytes += columns().map(|column| length(column, *row)).sum::<usize>();
                bytes >= bytes_max
            };
            if !is_light {
                end = (start..end).find(fills).map_or(end, |last| last + 1);
            }
            (start < end).then(|| std::mem::replace(&mut start, end)..end)
        })
    }

    /// Number of rows that count.
    pub fn visible_rows(&self) -> usize {
        self.rows - self.hidden.len()
    }

    /// The rows that count.
    pub fn visible(&self) -> impl Iterator<Item = u16> {
        let mut hidden = self.hidden.iter().peekable();
        (0..self.rows as u16).filter(move |row| hidden.next_if_eq(&row).is_none())
    }
}
