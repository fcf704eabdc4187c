//! Finds repetitions of the header among the rows, which concatenated files have.

use crate::sink::Sink;

const COMPARED_MAX: usize = 20;

/// A cell without a byte order mark. A concatenated file brings its mark with it, which makes its first quotes ordinary
/// characters.
fn bare(cell: &[u8]) -> &[u8] {
    match cell.strip_prefix(b"\xef\xbb\xbf") {
        Some([b'"', name @ .., b'"'] | name) => name.trim_ascii(),
        None => cell.trim_ascii(),
    }
}

/// Whether the `cells` of a line are the `names` of the header in any letter case, so that it is no row. Refuses the
/// names in another order.
pub fn is_repeated_header<'c, 'n>(
    line: u64,
    cells: impl Iterator<Item = &'c [u8]> + Clone,
    names: impl Iterator<Item = &'n [u8]> + Clone,
    sink: &mut Sink<'_>,
) -> bool {
    let cells = cells.map(bare).filter(|cell| !cell.is_empty());
    let names = names.map(<[u8]>::trim_ascii).filter(|name| !name.is_empty());
    let is_name = |cell: &[u8]| names.clone().any(|name| name.eq_ignore_ascii_case(cell));
    let Some(first) = cells.clone().next().filter(|first| is_name(first)) else { return false };
    // In a single column, the name can as well be a value.
    let count = names.clone().count();
    if count == 1 || cells.clone().count() != count {
        return false;
    }
    let is_same =
        cells.clone().zip(names.clone()).all(|(cell, name)| cell.eq_ignore_ascii_case(name));
    if is_same {
        sink.recognized("the header again, which is left out");
        return true;
    }
    // Only the first names are searched, because the work would grow with the square of the columns.
    let is_cell = |name: &[u8]| cells.clone().any(|cell| cell.eq_ignore_ascii_case(name));
    if !sink.options.is_list() && names.clone().take(COMPARED_MAX).all(is_cell) {
        let why = "begins the header again, with its columns in another order: import the parts as files of their own";
        sink.refuse(line, first, why);
    }
    false
}
