//! The rows of `docs/sizes.md`: the largest size of each message and record, with its reason. The crates
//! that define the types list them, and a test in each crate compares its list with its part of the
//! document.

use std::fmt::Write;

/// The largest size of a message or record type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SizeRow {
    /// Name of the type.
    pub name: String,
    /// Largest encoded size in bytes.
    pub bytes_max: usize,
    /// Limits that the size follows from.
    pub why: String,
}

/// Returns `document` with the rows of `part` replaced by `rows`; `None` if it has no such part. A part is
/// between the lines `<!-- rows: PART -->` and `<!-- end -->`.
pub fn with_rows(document: &str, part: &str, rows: &[SizeRow]) -> Option<String> {
    let begin = format!("<!-- rows: {part} -->\n");
    let (before, rest) = document.split_once(&begin)?;
    let (_, after) = rest.split_once("<!-- end -->")?;
    let mut table = "\n| type | bytes at most | why |\n|---|---:|---|\n".to_owned();
    for SizeRow { name, bytes_max, why } in rows {
        // Writing to a string does not fail.
        let _ = writeln!(table, "| `{name}` | {} | {why} |", grouped(*bytes_max));
    }
    Some(format!("{before}{begin}{table}\n<!-- end -->{after}"))
}

/// Names of the parts of `document`, in order.
pub fn parts(document: &str) -> impl Iterator<Item = &str> {
    let part = |line: &'_ str| line.strip_prefix("<!-- rows: ")?.strip_suffix(" -->").map(str::len);
    document.lines().filter_map(move |line| {
        let len = part(line)?;
        line.get("<!-- rows: ".len()..)?.get(..len)
    })
}

/// Formats a number with its digits in groups of three.
fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn with_rows_replaces_only_the_rows_of_its_part() {
        let row = |name: &str, bytes_max| SizeRow {
            name: name.to_owned(),
            bytes_max,
            why: "a test".to_owned(),
        };
        let document = "# Sizes\n<!-- rows: a -->\nold\n<!-- end -->\nand so on\n";
        assert_eq!(parts(document).collect::<Vec<_>>(), ["a"]);
        let new = with_rows(document, "a", &[row("One", 7), row("Two", 1_234_567)]).unwrap();
        assert!(new.contains("| `Two` | 1,234,567 | a test |\n"), "{new}");
        assert!(new.ends_with("<!-- end -->\nand so on\n") && !new.contains("old"));
        assert_eq!(with_rows(&new, "a", &[row("One", 7), row("Two", 1_234_567)]).unwrap(), new);
        assert_ne!(with_rows(&new, "a", &[row("One", 8), row("Two", 1_234_567)]).unwrap(), new);
        assert!(with_rows(document, "b", &[]).is_none());
    }
}
