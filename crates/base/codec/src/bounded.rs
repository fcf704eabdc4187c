//! Decodes with no more memory than the input can fill.

use bincode::BorrowDecode;
use bincode::config::standard;
use bincode::de::read::{BorrowReader, Reader};
use bincode::de::{Decoder, DecoderImpl};
use bincode::error::DecodeError;
use bincode::serde::BorrowCompat;
use serde::de::DeserializeOwned;

/// bincode's limit is a constant, and every type is compiled again for each one. So there is one high limit, and a decoder
/// begins with most of it used up.
const LIMIT: usize = usize::MAX / 2;
/// bincode counts a number with its full size, so one byte can count this much.
const EXPANSION_MAX: usize = size_of::<u128>();

/// Decodes the value at the start of `bytes`, which have no version byte, and returns the length of its encoding. Refuses a
/// value whose numbers and texts take more than `memory_max` bytes.
///
/// It also refuses lengths far beyond the input. bincode allocates texts and byte strings before it reads them, so one
/// damaged length could end the process.
pub fn decode_prefix<T: DeserializeOwned>(
    bytes: &[u8],
    memory_max: usize,
) -> Result<(T, usize), DecodeError> {
    // With one byte more, an input that ends within a number is reported as too short.
    let allowed = (bytes.len() + 1).saturating_mul(EXPANSION_MAX).min(memory_max);
    let mut decoder = DecoderImpl::new(Unread(bytes), standard().with_limit::<LIMIT>(), ());
    decoder.claim_bytes_read(LIMIT.saturating_sub(allowed))?;
    let BorrowCompat(value) = BorrowCompat::borrow_decode(&mut decoder)?;
    Ok((value, bytes.len() - decoder.reader().0.len()))
}

/// The rest of the input. bincode's own reader does not tell how long that is.
struct Unread<'a>(&'a [u8]);

impl Reader for Unread<'_> {
    #[inline]
    fn read(&mut self, bytes: &mut [u8]) -> Result<(), DecodeError> {
        bytes.copy_from_slice(self.take_bytes(bytes.len())?);
        Ok(())
    }

    #[inline]
    fn peek_read(&mut self, length: usize) -> Option<&[u8]> {
        self.0.get(..length)
    }

    #[inline]
    fn consume(&mut self, length: usize) {
        self.0 = self.0.get(length..).unwrap_or_default();
    }
}

impl<'a> BorrowReader<'a> for Unread<'a> {
    #[inline]
    fn take_bytes(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let Some((taken, rest)) = self.0.split_at_checked(length) else {
            return Err(DecodeError::UnexpectedEnd { additional: length - self.0.len() });
        };
        self.0 = rest;
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn densest_input_is_decoded_unless_it_exceeds_the_memory() {
        let numbers = vec![7_u128; 1000];
        let mut bytes = bincode::serde::encode_to_vec(&numbers, standard()).expect("encodes");
        bytes.push(0xff);
        assert_eq!(decode_prefix(&bytes, usize::MAX).ok(), Some((numbers, 1003)));
        let refused = decode_prefix::<Vec<u128>>(&bytes, 15_999);
        assert!(matches!(refused, Err(DecodeError::LimitExceeded)), "{refused:?}");
    }
}
