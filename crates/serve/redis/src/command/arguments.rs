//! Reads single arguments.

use super::errors::{refusal, wrong_arity};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_values::{ValueError, parse_integer};

/// Longest pattern, in bytes: the longest key with every byte escaped.
const PATTERN_BYTES_MAX: usize = 2 * KEY_BYTES_MAX;
/// Most bytes of a pattern after its first `*`. This part can be tried at every byte of a key.
const PATTERN_TAIL_BYTES_MAX: usize = 256;

pub(super) fn is(arg: &[u8], word: &str) -> bool {
    arg.eq_ignore_ascii_case(word.as_bytes())
}

pub(super) fn lower_case(arg: &[u8]) -> Bytes {
    Bytes::from(arg.to_ascii_lowercase())
}

pub(super) fn integer(arg: &[u8]) -> Result<i64, Reply> {
    parse_integer(arg).ok_or_else(|| refusal(ValueError::NotAnInteger))
}

pub(super) fn integer_between(arg: &[u8], min: i64, max: i64) -> Result<i64, Reply> {
    let number = integer(arg)?;
    if !(min..=max).contains(&number) {
        // The missing word is missing in Redis too.
        return Err(Reply::error(format!(
            "ERR value is out of range, value must between {min} and {max}"
        )));
    }
    Ok(number)
}

pub(super) fn unsigned(arg: &[u8]) -> Option<u64> {
    std::str::from_utf8(arg).ok()?.parse().ok()
}

/// The arguments of a request from index `first` on, two by two.
pub(super) fn pairs(args: &[Bytes], first: usize) -> Result<Vec<(Bytes, Bytes)>, Reply> {
    match args[first..].as_chunks::<2>() {
        (pairs, []) => Ok(pairs.iter().map(|[a, b]| (a.clone(), b.clone())).collect()),
        _ => Err(wrong_arity(&args[0])),
    }
}

pub(super) fn glob(arg: &Bytes) -> Result<Bytes, Reply> {
    let tail = arg.iter().skip_while(|byte| **byte != b'*').skip(1);
    if arg.len() > PATTERN_BYTES_MAX || tail.count() > PATTERN_TAIL_BYTES_MAX {
        return Err(Reply::error(format!(
            "ERR a pattern can have {PATTERN_BYTES_MAX} bytes, and {PATTERN_TAIL_BYTES_MAX} after its first '*'"
        )));
    }
    Ok(arg.clone())
}

/// Whether these are valid options of a command that flushes.
pub(super) fn is_flush_mode(options: &[Bytes]) -> bool {
    options.len() <= 1 && options.iter().all(|mode| is(mode, "sync") || is(mode, "async"))
}
