//! The two formats of values, and what they have in common.

use crate::error::{PgError, SqlState};
use crate::fault::{Fault, Result};

/// How a value is sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum WireFormat {
    /// As psql shows it.
    #[default]
    Text,
    /// With numbers in network byte order.
    Binary,
}

impl WireFormat {
    /// The format with this code in messages.
    pub fn of_code(code: i16) -> Result<Self, PgError> {
        match code {
            0 => Ok(Self::Text),
            1 => Ok(Self::Binary),
            _ => Err(SqlState::INVALID_PARAMETER_VALUE
                .error(format!("unsupported format code: {code}: use 0 for text or 1 for binary"))),
        }
    }

    /// The code of the format in messages.
    pub fn code(self) -> i16 {
        self as i16
    }
}

/// The length that stands for a null.
pub(crate) const NULL_LENGTH: [u8; 4] = (-1_i32).to_be_bytes();

/// Appends what `write` appends, with its length in front.
pub(crate) fn with_length(
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    out.extend_from_slice(&[0; 4]);
    let start = out.len();
    write(out)?;
    let length = i32::try_from(out.len() - start).map_err(|_| Fault::Range)?;
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Removes and returns the first `N` bytes.
pub(crate) fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N]> {
    whole(bytes.split_off(..N).ok_or(Fault::Syntax)?)
}

pub(crate) fn whole<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| Fault::Syntax)
}

/// Removes the first bytes for as long as they fit.
pub(crate) fn take_while<'a>(text: &mut &'a [u8], fits: fn(&u8) -> bool) -> &'a [u8] {
    let taken;
    (taken, *text) = text.split_at(text.iter().take_while(|byte| fits(byte)).count());
    taken
}

/// Removes the first byte if it is one of these.
pub(crate) fn take_one_of(text: &mut &[u8], choices: &[u8]) -> Option<u8> {
    text.first().filter(|first| choices.contains(first))?;
    text.split_off_first().copied()
}

/// Appends a number with at least `width` digits.
pub(crate) fn push_padded(number: u64, width: usize, out: &mut Vec<u8>) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number);
    out.resize(out.len() + width.saturating_sub(digits.len()), b'0');
    out.extend_from_slice(digits.as_bytes());
}

/// Rewrites the bytes from `start` on in place. Those for which `escaped` gives a pair become that pair.
pub(crate) fn escape(out: &mut Vec<u8>, start: usize, escaped: impl Fn(u8) -> Option<[u8; 2]>) {
    let mut read = out.len();
    let mut written = read + out[start..].iter().filter(|byte| escaped(**byte).is_some()).count();
    out.resize(written, 0);
    while written > read {
        (read, written) = (read - 1, written - 1);
        out[written] = out[read];
        if let Some(pair) = escaped(out[read]) {
            written -= 1;
            out[written..written + 2].copy_from_slice(&pair);
        }
    }
}

/// Puts the bytes from `start` on between two `mark`s.
pub(crate) fn quote(out: &mut Vec<u8>, start: usize, mark: u8, prefix: u8) {
    escape(out, start, |byte| (byte == mark || byte == prefix).then_some([prefix, byte]));
    out.insert(start, mark);
    out.push(mark);
}
