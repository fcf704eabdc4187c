//! Recognizes the formulas that add up the cells above them.

/// Whether `formula`, in this row and column from 0, is a sum of several cells that lie above it in its own column.
pub fn adds_own_column(formula: &str, (row, column): (u32, u32)) -> bool {
    let Some((name, rest)) = formula.trim_start_matches('=').split_once('(') else { return false };
    let arguments = rest.strip_suffix(')').unwrap_or_default();
    let cells = match name.to_ascii_uppercase().as_str() {
        "SUM" => Some(arguments),
        // The first argument selects the function, and these two are sums.
        "SUBTOTAL" => arguments.strip_prefix("9,").or_else(|| arguments.strip_prefix("109,")),
        _ => None,
    };
    let is_above = |cell: &str| position(cell).is_some_and(|at| at.0 < row && at.1 == column);
    // A total of an Excel table names its column, as in `Sales[amount]`.
    let is_of_table = |cells: &str| name.len() > "SUM".len() && cells.ends_with(']');
    cells.is_some_and(|cells| {
        is_of_table(cells) || cells.contains([':', ',']) && cells.split([':', ',']).all(is_above)
    })
}

/// The row and the column of a reference such as `$B$2`, from 0.
fn position(cell: &str) -> Option<(u32, u32)> {
    let cell = cell.trim().replace('$', "");
    let (letters, digits) = cell.split_at(cell.find(|c: char| !c.is_ascii_uppercase())?);
    let next =
        |sum: u32, letter: u8| sum.checked_mul(26)?.checked_add(u32::from(letter - b'A') + 1);
    Some((
        digits.parse::<u32>().ok()?.checked_sub(1)?,
        letters.bytes().try_fold(0, next)?.checked_sub(1)?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sums_of_the_cells_above_count() {
        let is_total = |formula| adds_own_column(formula, (9, 27));
        for formula in [
            "SUM(AB2:AB9)",
            "sum($AB$2:$AB$9)",
            "SUBTOTAL(9,AB5:AB5)",
            "SUM(AB3, AB7)",
            "SUBTOTAL(109,Sales[net])",
        ] {
            assert!(is_total(formula), "{formula}");
        }
        for formula in [
            "SUM(A10:AA10)",
            "SUM(B$2:B10)",
            "SUM(AB9,AA10)",
            "AB9+1",
            "SUM(AB9)",
            "SUM(Other!AB2:AB9)",
            "SUBTOTAL(1,AB2:AB9)",
            "SUM(AB0:ZZZZZZZZZ9)",
            "SUM(",
        ] {
            assert!(!is_total(formula), "{formula}");
        }
    }
}
