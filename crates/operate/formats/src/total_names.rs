//! The names that people give to a row of sums.

/// Names of a row that adds up the others.
const TOTALS: [&str; 7] = ["Total", "Totals", "Grand total", SUBTOTAL, "Sum", "Summe", "Gesamt"];
pub const SUBTOTAL: &str = "Subtotal";

pub fn total_in(cell: &[u8]) -> Option<&'static str> {
    let cell = match cell.trim_ascii() {
        [name @ .., b':'] => name,
        name @ [.., b'a'..=b'z' | b'A'..=b'Z'] => name,
        _ => return None,
    };
    TOTALS.into_iter().find(|name| cell.eq_ignore_ascii_case(name.as_bytes()))
}
