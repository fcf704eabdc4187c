//! Formats numbers and keys for reasons.

use std::fmt;

/// Bytes in KiB, MiB or GiB, rounded down.
pub(crate) struct Bytes(pub u64);

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            b if b >= 10 << 30 => write!(f, "{} GiB", b >> 30),
            b if b >= 1 << 20 => write!(f, "{} MiB", b >> 20),
            b => write!(f, "{} KiB", b >> 10),
        }
    }
}

/// Milliseconds as seconds.
pub(crate) struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < 10_000 {
            write!(f, "{:.1} s", self.0 as f64 / 1000.0)
        } else {
            write!(f, "{} s", self.0 / 1000)
        }
    }
}

/// A fraction (1.0 is everything) as a percentage.
pub(crate) struct Percent(pub f64);

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} %", self.0 * 100.0)
    }
}

/// A relative change (0.5 is one half more) as a percentage with its sign.
pub(crate) struct Gain(pub f64);

impl fmt::Display for Gain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:+} %", (self.0 * 100.0).round() as i64)
    }
}

/// A key as text. Bytes that are no UTF-8, and characters that control a terminal or reorder text, are escaped.
pub(crate) struct KeyText<'a>(pub &'a [u8]);

impl fmt::Display for KeyText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.utf8_chunks() {
            for c in chunk.valid().chars() {
                if c.is_ascii() || c.is_control() || is_invisible(c) {
                    write!(f, "{}", c.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii())?;
                } else {
                    write!(f, "{c}")?;
                }
            }
            write!(f, "{}", chunk.invalid().escape_ascii())?;
        }
        Ok(())
    }
}

/// The joiners U+200C and U+200D are left out, because emoji and several scripts need them.
fn is_invisible(c: char) -> bool {
    matches!(
        u32::from(c),
        0xad | 0x61c | 0x200b | 0x200e | 0x200f | 0x2028..=0x202e | 0x2060..=0x206f | 0xfeff
    )
}

#[cfg(test)]
mod tests {
    use crate::Action;
    use isotherm_types::{Key, RangeId};

    #[test]
    fn split_shows_the_text_of_its_keys() {
        let family = "😀Müller/👩\u{200d}👧";
        for (key, shown) in [
            (family.as_bytes(), family),
            (b"M\xc3\xbc\xc3".as_slice(), r"Mü\xc3"),
            ("a\u{1b}\u{9b}\u{202e}".as_bytes(), r"a\x1b\xc2\x9b\xe2\x80\xae"),
        ] {
            let split = Action::Split { range: RangeId(1), keys: vec![Key::copy_from_slice(key)] };
            assert_eq!(split.to_string(), format!("split r1 at {shown}"));
        }
    }
}
