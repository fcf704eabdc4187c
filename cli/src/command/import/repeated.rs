//! Reports the rows that repeated a key.

use isotherm_formats::Repeated;

/// The end of a summary; empty if it is certain that no key was repeated.
pub fn clause(repeated: &Repeated) -> String {
    const WHAT: &str = "of them repeated a key, and only the last row of a key is kept";
    match (repeated.count, repeated.may_be_more) {
        (0, false) => String::new(),
        (0, true) => {
            "; no repeated key was found, but there were too many to compare all".to_owned()
        }
        (count, false) => format!("; {count} {WHAT}"),
        (count, true) => format!("; at least {count} {WHAT}"),
    }
}
