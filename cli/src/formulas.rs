//! Cells of CSV that a spreadsheet would run. Such a cell is marked or written as it is only if a flag says so.

use crate::args::Formulas;
use crate::failure::{Failure, UNEXPECTED};

impl Formulas {
    /// Fails if a flag was given although the output is not CSV. `csv` is the flag that selects it.
    pub fn check_format(self, is_csv: bool, csv: &str) -> Result<(), Failure> {
        match (self.spreadsheet, self.verbatim) {
            (true, _) if !is_csv => Err(Failure::usage(format!("--spreadsheet needs {csv}"))),
            (_, true) if !is_csv => Err(Failure::usage(format!("--verbatim needs {csv}"))),
            _ => Ok(()),
        }
    }

    /// The cell as it is to be written. `place` says where it is, for the error.
    pub fn cell(self, mut cell: String, place: impl FnOnce() -> String) -> Result<String, Failure> {
        if self.spreadsheet && may_be_evaluated(&cell) {
            cell.insert(0, '\'');
        } else if !self.verbatim && is_formula(&cell) {
            let why = format!(
                "{} has a cell that a spreadsheet would run as a formula: --spreadsheet puts ' before \
                 such cells, and --verbatim writes them as they are",
                place()
            );
            return Err(Failure::new(UNEXPECTED, why));
        }
        Ok(cell)
    }
}

/// Whether a spreadsheet may show something other than the text of the cell. A negative number stays a number.
fn may_be_evaluated(cell: &str) -> bool {
    let is_negative =
        |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit()) && rest.parse::<f64>().is_ok();
    (cell.starts_with(['\t', '\r']) || cell.trim_start().starts_with(['=', '+', '-', '@']))
        && !cell.strip_prefix('-').is_some_and(is_negative)
}

/// Ids, phone numbers and user names begin with `-`, `+` or `@` too. So such a cell counts only if it can call a function, start a
/// program (`|`), or read another file (`!A1`).
fn is_formula(cell: &str) -> bool {
    let cell = cell.trim_start();
    let calls =
        || cell.rsplit_once('(').is_some_and(|(name, _)| name.contains(char::is_alphabetic));
    let refers = || {
        let is_reference = |rest: &str| rest.starts_with(|c: char| c.is_alphanumeric() || c == '$');
        cell.split('!').skip(1).any(is_reference)
    };
    cell.starts_with('=')
        || (cell.starts_with(['+', '-', '@']) && (calls() || cell.contains('|') || refers()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_formula_needs_a_flag_and_only_a_flag_changes_a_cell() {
        let written = |spreadsheet, verbatim, cell: &str| {
            Formulas { spreadsheet, verbatim }.cell(cell.to_owned(), String::new).ok()
        };
        let formulas =
            ["=1+1", " =A1", "\t=A1", "@SUM(A1)", "+f (1)", "-2+cmd|' /C calc'!A0", "+'[b]s'!A1"];
        let signed =
            ["-Xy3", "+41 79 123 45 67", "+1 (555) 010-2030", "@ada thanks!", "-inf", "\tx"];
        let plain = ["", "-1.50", "-1e3", "a=b", "7", "f(x)"];
        for cell in formulas.into_iter().chain(signed).chain(plain) {
            let (same, mark) =
                (Some(cell.to_owned()), if plain.contains(&cell) { "" } else { "'" });
            assert_eq!(written(false, true, cell), same);
            assert_eq!(written(false, false, cell), same.filter(|_| !formulas.contains(&cell)));
            assert_eq!(written(true, false, cell), Some(format!("{mark}{cell}")));
        }
    }
}
