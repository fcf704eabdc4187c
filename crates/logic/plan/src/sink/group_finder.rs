//! Finds the group of each row of a batch, and encodes as few keys as it can.
//!
//! Of several keys, each numbers its own values. The numbers of a row are packed into one integer, whose group is remembered.

use super::groups::Groups;
use super::key_finder::{KeyFinder, UNKNOWN, code_count, codes, remembered, resolve};
use super::limits::check_row;
use crate::byte_set::ByteSet;
use crate::error::Result;
use crate::expr::Vector;
use std::rc::Rc;

/// Most combinations of codes that are looked up again for each batch.
const FEW_CODES: usize = 64;
/// Most bits of packed numbers that serve as positions in an array.
const DENSE_BITS: u32 = 16;
/// One of several keys gets an array for integers that are less far apart than this.
const DENSE_WIDTH: u64 = 1 << 14;
/// With more groups, numbers are only worth their cost if most rows belong to a known group.
const FEW_GROUPS: usize = 1 << 14;

/// The values that one of several keys has had.
#[derive(Default)]
struct Numbering {
    finder: KeyFinder,
    values: ByteSet,
    /// What its numbers take of a packed one.
    bits: u32,
}

/// Belongs to one [`Groups`].
#[derive(Default)]
pub(crate) struct GroupFinder {
    only_key: KeyFinder,
    numberings: Vec<Numbering>,
    /// The groups by their packed numbers. Only one of the two is in use.
    dense: Vec<u32>,
    sparse: foldhash::HashMap<u64, u32>,
    rows: usize,
}

impl GroupFinder {
    /// Its memory that grows with the groups, in bytes.
    pub fn size_bytes(&self) -> usize {
        let of_key = |Numbering { finder, values, .. }: &Numbering| {
            finder.size_bytes() + size_of_val(&finder.by_integer[..]) + values.size_bytes()
        };
        self.only_key.size_bytes()
            + self.numberings.iter().map(of_key).sum::<usize>()
            + size_of_val(&self.dense[..])
            + self.sparse.capacity() * size_of::<(u64, u32)>()
    }

    pub fn find(
        &mut self,
        groups: &mut Groups,
        aggregates: usize,
        keys: &[Rc<Vector>],
        rows: usize,
    ) -> Result<Vec<u32>> {
        let do_repeat = groups.count() <= FEW_GROUPS.max(self.rows / 2);
        self.rows += rows;
        let mut encoded = Vec::new();
        let mut look_up = |row: usize| {
            encode(keys, row, &mut encoded)?;
            groups.find(&encoded, aggregates)
        };
        if let [key] = keys {
            return self.only_key.find(key, rows, u64::MAX, look_up);
        }
        match keys.iter().try_fold(1_usize, |count, key| count.checked_mul(code_count(key)?)) {
            Some(1) => return Ok(vec![look_up(0)?; rows]),
            Some(..=FEW_CODES) => {
                return resolve(combined_codes(keys, rows), &mut [UNKNOWN; FEW_CODES], look_up);
            }
            _ => {}
        }
        let is_numbered = do_repeat && keys.iter().all(|key| KeyFinder::is_quick(key));
        match if is_numbered { self.packed(keys, rows)? } else { None } {
            None => (0..rows).map(look_up).collect(),
            Some(packed) if self.dense.is_empty() => {
                remembered(&mut self.sparse, packed.iter().copied(), None, look_up)
            }
            Some(packed) => {
                resolve(packed.iter().map(|own| *own as u32).collect(), &mut self.dense, look_up)
            }
        }
    }

    fn bits(&self) -> u32 {
        self.numberings.iter().map(|own| own.bits).sum()
    }

    /// The packed numbers of each row. `None` if they have too many bits.
    fn packed(&mut self, keys: &[Rc<Vector>], rows: usize) -> Result<Option<Vec<u64>>> {
        let before = self.bits();
        if before > u64::BITS {
            return Ok(None);
        }
        self.numberings.resize_with(keys.len(), Numbering::default);
        let (mut packed, mut encoded) = (vec![0_u64; rows], Vec::new());
        for (key, Numbering { finder, values, bits }) in keys.iter().zip(&mut self.numberings) {
            let numbers = finder.find(key, rows, DENSE_WIDTH, |row| {
                encode(std::slice::from_ref(key), row, &mut encoded)?;
                Ok(values.insert(&encoded).0)
            })?;
            let shift = values.count().next_power_of_two().ilog2();
            for (packed, number) in packed.iter_mut().zip(&numbers) {
                *packed = packed.wrapping_shl(shift) | u64::from(*number);
            }
            *bits = shift;
        }
        // A further bit moves the other numbers. That is rare, because the values of a key must double for it.
        let bits = self.bits();
        if bits != before {
            self.dense = if bits <= DENSE_BITS { vec![UNKNOWN; 1 << bits] } else { Vec::new() };
            self.sparse.clear();
        }
        Ok((bits <= u64::BITS).then_some(packed))
    }
}

#[inline]
fn encode(keys: &[Rc<Vector>], row: usize, encoded: &mut Vec<u8>) -> Result<()> {
    encoded.clear();
    keys.iter().try_for_each(|key| {
        key.push_key(row, encoded);
        check_row(encoded)
    })
}

/// A code for each row that determines all its keys, each of which has codes.
fn combined_codes(keys: &[Rc<Vector>], rows: usize) -> Vec<u32> {
    let mut combined = vec![0_u32; rows];
    for key in keys {
        let Some(count @ 2..) = code_count(key) else { continue };
        for (combined, code) in combined.iter_mut().zip(codes(key, rows)) {
            *combined = combined.wrapping_mul(count as u32).wrapping_add(code);
        }
    }
    combined
}
