//! Finds the group of each row of a batch, and encodes as few keys as it can.

use super::groups::Groups;
use super::limits::check_row;
use crate::batch::Meaning;
use crate::error::Result;
use crate::expr::{Integers, Vector};
use crate::value::tuple;
use std::rc::Rc;

const UNKNOWN: u32 = u32::MAX;
/// Most integers whose groups are remembered.
const REMEMBERED_MAX: u64 = 1 << 20;

/// Belongs to one [`Groups`].
#[derive(Default)]
pub(crate) struct GroupFinder {
    /// For a key of one integer: what it means, and the integer of the first entry of `by_integer`.
    first: Option<(Meaning, i64)>,
    by_integer: Vec<u32>,
}

impl GroupFinder {
    pub fn find(
        &mut self,
        groups: &mut Groups,
        aggregates: usize,
        keys: &[Rc<Vector>],
        rows: usize,
    ) -> Result<Vec<u32>> {
        let mut encoded = Vec::new();
        let mut look_up = |row: usize| {
            encoded.clear();
            for key in keys {
                tuple::push_key(&key.get(row), tuple::Direction::default(), &mut encoded);
                check_row(&encoded)?;
            }
            groups.find(&encoded[..], aggregates)
        };
        if keys.is_empty() {
            return Ok(vec![look_up(0)?; rows]);
        }
        if let [key] = keys
            && let Vector::Integers(integers) = &**key
            && let Some(first) = self.cover(integers)
        {
            let null = self.by_integer.len() - 1;
            return resolve(offsets(integers, first, null as u32), &mut self.by_integer, look_up);
        }
        match combined_codes(keys, rows) {
            Some((codes, count)) => resolve(codes, &mut vec![UNKNOWN; count], look_up),
            None => (0..rows).map(look_up).collect(),
        }
    }

    /// Makes room for these integers and for null, and returns the first integer.
    fn cover(&mut self, integers: &Integers) -> Option<i64> {
        let (min, max) = integers.bounds;
        if let Some((meaning, first)) = self.first
            && meaning == integers.meaning
            && first <= min
            && max.abs_diff(first) < self.by_integer.len() as u64 - 1
        {
            return Some(first);
        }
        // A margin on both sides, because the next batch will have slightly different bounds.
        let affordable = (REMEMBERED_MAX / 2).min(integers.values.len() as u64 * 128);
        let margin = Some(max.abs_diff(min)).filter(|width| *width < affordable)? / 2 + 8;
        let first = min.checked_sub_unsigned(margin)?;
        self.first = Some((integers.meaning, first));
        self.by_integer = vec![UNKNOWN; 4 * margin as usize];
        Some(first)
    }
}

fn offsets(integers: &Integers, first: i64, null: u32) -> Vec<u32> {
    let mut offsets: Vec<u32> =
        integers.values.iter().map(|value| value.wrapping_sub(first) as u32).collect();
    for (offset, is_null) in offsets.iter_mut().zip(integers.nulls.as_deref().unwrap_or_default()) {
        *offset = if *is_null { null } else { *offset };
    }
    offsets
}

/// Replaces each code by its group. Only the first row with a code is looked up.
fn resolve(
    mut codes: Vec<u32>,
    known: &mut [u32],
    mut look_up: impl FnMut(usize) -> Result<u32>,
) -> Result<Vec<u32>> {
    for (row, code) in codes.iter_mut().enumerate() {
        let group = &mut known[*code as usize];
        if *group == UNKNOWN {
            *group = look_up(row)?;
        }
        *code = *group;
    }
    Ok(codes)
}

/// A code for each row that determines all its keys, and the number of codes. `None` if there would be many.
fn combined_codes(keys: &[Rc<Vector>], rows: usize) -> Option<(Vec<u32>, usize)> {
    let (mut combined, mut count) = (vec![0_u32; rows], 1_usize);
    for key in keys {
        let (codes, own): (Vec<u32>, usize) = match &**key {
            Vector::Constant(_) => continue,
            Vector::Coded(codes, values) => {
                (codes.iter().map(|code| u32::from(*code)).collect(), values.len())
            }
            Vector::Truths(truths) => (truths.iter().map(|bits| u32::from(*bits)).collect(), 8),
            Vector::Integers(integers) => {
                let null =
                    u32::from(u16::try_from(integers.bounds.1.abs_diff(integers.bounds.0)).ok()?)
                        + 1;
                (offsets(integers, integers.bounds.0, null), null as usize + 1)
            }
            Vector::Values(_) => return None,
        };
        count = Some(count * own).filter(|count| *count <= 4 * rows)?;
        for (combined, code) in combined.iter_mut().zip(codes) {
            *combined = combined.wrapping_mul(own as u32).wrapping_add(code);
        }
    }
    Some((combined, count))
}
