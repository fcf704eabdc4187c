//! The beginning of a value.

use bytes::Bytes;

/// Bytes of a value that are kept.
const SHOWN_BYTES: usize = 256;

/// The beginning of a value, and its size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    /// The first bytes.
    pub start: Bytes,
    /// Size of the whole value in bytes.
    pub bytes: usize,
}

impl Preview {
    /// Copies the beginning, so that the rest is freed. Text is not cut within a character.
    pub(super) fn of(value: &[u8]) -> Self {
        let mut start = &value[..value.len().min(SHOWN_BYTES)];
        if let Err(error) = std::str::from_utf8(start)
            && error.error_len().is_none()
            && start.len() < value.len()
        {
            start = &start[..error.valid_up_to()];
        }
        Self { start: Bytes::copy_from_slice(start), bytes: value.len() }
    }

    /// Whether the value is longer than what is kept.
    pub fn is_cut(&self) -> bool {
        self.start.len() < self.bytes
    }
}
