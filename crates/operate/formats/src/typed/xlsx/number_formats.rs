//! Finds number formats with a bare unit, such as `#,##0.00 EUR`. The library takes their letters for those of a date.

/// Whether a format has the digits of a number, and letters that are neither quoted nor escaped.
pub fn has_bare_unit(format: &str) -> bool {
    let (mut bare, mut chars) = (String::new(), format.chars());
    while let Some(c) = chars.next() {
        match c {
            '"' => _ = chars.find(|own| *own == '"'),
            '[' => _ = chars.find(|own| *own == ']'),
            '\\' | '_' | '*' => _ = chars.next(),
            _ => bare.push(c.to_ascii_lowercase()),
        }
    }
    // Zeros also stand for the fractions of a second.
    let number = bare.split(';').filter_map(|section| section.split("s.0").next());
    number
        .map(|own| own.replace("e+", "").replace("e-", ""))
        .any(|own| own.contains(['0', '#']) && own.contains(|c: char| c.is_ascii_alphabetic()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_digits_with_bare_letters_count() {
        for format in ["#,##0.00 EUR", "0.00 USD", "0.0 GB", "0 kWh", "[Red]0 h;General"] {
            assert!(has_bare_unit(format), "{format}");
        }
        let others = [
            r#"0.00 "EUR""#,
            r"0\ \h",
            "[$USD-409]0",
            "0.00E+00",
            "mm:ss.000",
            "yyyy-mm-dd",
            "General;0",
        ];
        for format in others {
            assert!(!has_bare_unit(format), "{format}");
        }
    }
}
