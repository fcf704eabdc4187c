//! What people and programs write for a missing value.

/// The texts that stand for no value beside numbers or dates.
#[rustfmt::skip]
const PLACEHOLDERS: [&str; 22] = [
    "", "-", "--", "\u{2013}", "\u{2014}", ".", "..", "?", "\\N", "NA", "N/A", "n.a.", "<NA>", "#N/A", "NaN", "NaT", "nil",
    "none", "null", "missing", "unknown", "TBD",
];
/// The texts that stand for no value among words, where `NA` and `Nan` are names.
const NULLS: [&str; 11] =
    ["", "\\N", "N/A", "n/a", "n.a.", "<NA>", "#N/A", "NaN", "NaT", "null", "NULL"];

/// Whether the text is like `#DIV/0!`. Such a computation has failed, so its value is unknown and not missing.
pub fn is_formula_error(text: &str) -> bool {
    matches!(text.as_bytes(), [b'#', b'A'..=b'Z', .., b'A'..=b'Z' | b'0', b'!' | b'?'])
}

/// Whether the cell says nothing about the type of its column.
pub fn is_placeholder(text: &str) -> bool {
    !text.starts_with(|c: char| c.is_ascii_digit())
        && (PLACEHOLDERS.iter().any(|known| known.eq_ignore_ascii_case(text))
            || is_formula_error(text))
}

/// Whether the cell stands for no value even in a column of text.
pub fn is_null_among_words(text: &str) -> bool {
    text.len() <= 4 && NULLS.contains(&text)
}
