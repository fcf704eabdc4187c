//! Little-endian numbers and arrays, of which stored columns consist.

/// Appends the bytes of each of the `items`.
pub(super) fn put_all<T: Copy, const N: usize>(
    out: &mut Vec<u8>,
    items: &[T],
    bytes: impl Fn(T) -> [u8; N],
) {
    out.extend(items.iter().flat_map(|item| bytes(*item)));
}

pub(super) fn put_count(out: &mut Vec<u8>, count: usize) {
    out.extend(u32::try_from(count).expect("a batch is limited in bytes").to_le_bytes());
}

/// Like [`Iterator::all`], but without the early exit that keeps a loop from being vectorized.
#[inline]
pub(super) fn all_hold(conditions: impl Iterator<Item = bool>) -> bool {
    conditions.fold(true, |all, holds| all & holds)
}

/// The unread bytes. Each method returns `None` if they are too few, before it allocates anything.
pub(super) struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    pub fn count(&mut self) -> Option<usize> {
        Some(u32::from_le_bytes(self.array()?) as usize)
    }

    pub fn integer(&mut self) -> Option<i64> {
        self.array().map(i64::from_le_bytes)
    }

    pub fn items<T, const N: usize>(
        &mut self,
        count: usize,
        item: impl Fn([u8; N]) -> T,
    ) -> Option<Box<[T]>> {
        Some(self.bytes(count.checked_mul(N)?)?.as_chunks().0.iter().copied().map(item).collect())
    }
}
