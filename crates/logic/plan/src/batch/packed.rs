//! Unsigned integers in the smallest width.

use super::layout::{Input, all_hold, put_all};
use crate::simd;
use std::ops::Range;

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

/// At most 65,536 integers.
#[derive(Debug, Clone)]
pub struct Packed(Width);

#[derive(Debug, Clone)]
enum Width {
    Zeros(usize),
    U8(Box<[u8]>),
    U16(Box<[u16]>),
    U32(Box<[u32]>),
    U64(Box<[u64]>),
}

/// Compiles `$body` once for each width.
macro_rules! each_width {
    ($packed:expr, $items:ident => $body:expr) => {
        match &$packed.0 {
            Width::Zeros(count) => {
                let $items = &ZEROS[..*count];
                $body
            }
            Width::U8($items) => $body,
            Width::U16($items) => $body,
            Width::U32($items) => $body,
            Width::U64($items) => $body,
        }
    };
}

impl Packed {
    /// None of `all` is above `max`.
    pub(super) fn of(all: impl ExactSizeIterator<Item = u64>, max: u64) -> Self {
        Self(match max {
            0 => Width::Zeros(all.len()),
            1..=0xff => Width::U8(all.map(|item| item as u8).collect()),
            0x100..=0xffff => Width::U16(all.map(|item| item as u16).collect()),
            0x1_0000..=0xffff_ffff => Width::U32(all.map(|item| item as u32).collect()),
            _ => Width::U64(all.collect()),
        })
    }

    pub(super) fn count(&self) -> usize {
        each_width!(self, items => items.len())
    }

    /// The integer of a row; one of 64 bits wraps around.
    #[inline]
    pub(crate) fn get(&self, row: usize) -> i64 {
        each_width!(self, items => items[row] as i64)
    }

    /// A function of those of ascending `rows`, or of all.
    #[inline]
    pub(crate) fn map<R: Copy + Default>(
        &self,
        rows: Option<&[u16]>,
        function: impl Fn(i64) -> R,
    ) -> Vec<R> {
        each_width!(self, items => simd::select(items, rows, move |item| function(item as i64)))
    }

    /// Appends a function of those of `rows` to `out`.
    pub(super) fn append<R>(
        &self,
        rows: Range<usize>,
        out: &mut Vec<R>,
        mut function: impl FnMut(i64) -> R,
    ) {
        each_width!(self, items => out.extend(items[rows].iter().map(|item| function(*item as i64))));
    }

    /// For each row, `inside` if its integer is at most `width` above `start`. It reads the narrow form.
    pub(super) fn classify(&self, (start, width): (u64, u64), inside: u8, outside: u8) -> Vec<u8> {
        each_width!(self, items => {
            simd::map(items, move |item| simd::choose(item.wrapping_sub(start as _) <= width as _, inside, outside))
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        if !matches!(self.0, Width::Zeros(_)) {
            each_width!(self, items => put_all(out, items, |item| item.to_le_bytes()));
        }
    }

    /// `max` is the one that it was made [of](Self::of).
    pub(super) fn decode(input: &mut Input<'_>, rows: usize, max: u64) -> Option<Self> {
        let packed = Self(match max {
            0 => return Some(Self(Width::Zeros(rows))),
            1..=0xff => Width::U8(input.bytes(rows)?.into()),
            0x100..=0xffff => Width::U16(input.items(rows, u16::from_le_bytes)?),
            0x1_0000..=0xffff_ffff => Width::U32(input.items(rows, u32::from_le_bytes)?),
            _ => Width::U64(input.items(rows, u64::from_le_bytes)?),
        });
        each_width!(packed, items => all_hold(items.iter().map(|item| *item <= max as _)))
            .then_some(packed)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        if let Width::Zeros(_) = self.0 {
            0
        } else {
            each_width!(self, items => size_of_val::<[_]>(items))
        }
    }
}
