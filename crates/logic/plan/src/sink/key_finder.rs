//! Remembers a number for each value of one key, such as its group, so that few rows are looked up.

use crate::batch::{Column, Meaning};
use crate::error::Result;
use crate::expr::{Integers, Vector, vector::truth};
use crate::simd;
use std::collections::hash_map::Entry;
use std::hash::Hash;

pub(crate) const UNKNOWN: u32 = u32::MAX;
/// Most integers whose groups are remembered.
const REMEMBERED_MAX: u64 = 1 << 20;

/// The same for keys that are far apart.
const TOKENS_MAX: usize = 1 << 20;

/// What the numbers stand for by which groups are remembered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tokens {
    Integers(Meaning),
    /// Each with its spelling.
    Quoted(Meaning),
    Uuids,
}

/// All its look-ups must give a value the same number.
#[derive(Default)]
pub(crate) struct KeyFinder {
    /// For a key of one integer: what it means, and the integer of the first entry of `by_integer`.
    first: Option<(Meaning, i64)>,
    pub(crate) by_integer: Vec<u32>,
    tokens: Option<Tokens>,
    /// As two halves, which need less padding.
    by_token: foldhash::HashMap<(u64, u64), u32>,
}

impl KeyFinder {
    /// Its memory that grows with the groups, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.by_token.capacity() * size_of::<(u64, u64, u32)>()
    }

    /// For a key that a number determines. Only the first row with a number is looked up.
    pub(crate) fn find_tokens(
        &mut self,
        (kind, nulls): (Tokens, Option<&[bool]>),
        tokens: impl Iterator<Item = (u64, u64)> + Clone,
        look_up: impl FnMut(usize) -> Result<u32>,
    ) -> Result<Vec<u32>> {
        if self.tokens.replace(kind) != Some(kind) || self.by_token.len() > TOKENS_MAX {
            self.by_token.clear();
        }
        remembered(&mut self.by_token, tokens, nulls, look_up)
    }

    /// Whether [`Self::find`] need not look up every row.
    pub(super) fn is_quick(key: &Vector) -> bool {
        match key {
            Vector::Stored(stored) => matches!(
                *stored.column,
                Column::Uuids(_) | Column::Quoted(_) | Column::Dictionary { .. }
            ),
            _ => matches!(key, Vector::Integers(_)) || code_count(key).is_some(),
        }
    }

    /// The number of each row. Only integers that are less than `width_max` apart can get an array.
    pub(super) fn find(
        &mut self,
        key: &Vector,
        rows: usize,
        width_max: u64,
        mut look_up: impl FnMut(usize) -> Result<u32>,
    ) -> Result<Vec<u32>> {
        match (key, code_count(key)) {
            (_, Some(1)) => Ok(vec![look_up(0)?; rows]),
            (Vector::Integers(all), _)
                if all.bounds.1.abs_diff(all.bounds.0) < width_max
                    && let Some(first) = self.cover(all) =>
            {
                let null = self.by_integer.len() as u32 - 1;
                resolve(offsets(all, first, null), &mut self.by_integer, look_up)
            }
            (Vector::Integers(all), _) => {
                let tokens = all.values.iter().map(|value| (*value as u64, 0));
                self.find_tokens(
                    (Tokens::Integers(all.meaning), all.nulls.as_deref()),
                    tokens,
                    look_up,
                )
            }
            (Vector::Stored(stored), _) if let Some(uuids) = stored.uuids() => {
                let tokens = uuids.iter().map(|uuid| (*uuid as u64, (uuid >> 64) as u64));
                self.find_tokens((Tokens::Uuids, key.nulls(rows).as_deref()), tokens, look_up)
            }
            (Vector::Stored(stored), _) if let Column::Quoted(all) = &*stored.column => {
                let tokens = (0..rows)
                    .map(|at| stored.row(at))
                    .map(|row| (all.integer(row) as u64, all.spellings.get(row).into()));
                self.find_tokens((Tokens::Quoted(all.meaning()), None), tokens, look_up)
            }
            (_, Some(count)) => resolve(codes(key, rows), &mut vec![UNKNOWN; count], look_up),
            (_, None) => (0..rows).map(look_up).collect(),
        }
    }

    /// Makes room for these integers and for null, and returns the first integer.
    pub(crate) fn cover(&mut self, integers: &Integers) -> Option<i64> {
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

pub(crate) fn offsets(integers: &Integers, first: i64, null: u32) -> Vec<u32> {
    let mut offsets: Vec<u32> =
        integers.values.iter().map(|value| value.wrapping_sub(first) as u32).collect();
    for (offset, is_null) in offsets.iter_mut().zip(integers.nulls.as_deref().unwrap_or_default()) {
        *offset = if *is_null { null } else { *offset };
    }
    offsets
}

/// Replaces each code by its group. Only the first row with a code is looked up.
pub(crate) fn resolve(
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

/// Finds the groups of tokens that are too far apart for an array. The token of a null means nothing.
pub(super) fn remembered<T: Hash + Eq>(
    known: &mut foldhash::HashMap<T, u32>,
    tokens: impl Iterator<Item = T> + Clone,
    nulls: Option<&[bool]>,
    mut look_up: impl FnMut(usize) -> Result<u32>,
) -> Result<Vec<u32>> {
    // In a loop that does nothing else, the processor waits for several misses of its cache at once.
    let mut groups =
        Vec::from_iter(tokens.clone().map(|token| *known.get(&token).unwrap_or(&UNKNOWN)));
    if nulls.is_none() && !groups.contains(&UNKNOWN) {
        return Ok(groups);
    }
    let mut null = None;
    for ((row, group), token) in groups.iter_mut().enumerate().zip(tokens) {
        if nulls.is_some_and(|nulls| nulls[row]) {
            *group = *null.insert(null.map_or_else(|| look_up(row), Ok)?);
        } else if *group == UNKNOWN {
            *group = match known.entry(token) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => *entry.insert(look_up(row)?),
            };
        }
    }
    Ok(groups)
}

/// How many [`codes`] a key can have in this batch, if it has any.
pub(super) fn code_count(key: &Vector) -> Option<usize> {
    match key {
        Vector::Constant(_) => Some(1),
        Vector::Stored(stored) if let Column::Dictionary { entries, .. } = &*stored.column => {
            Some(entries.count())
        }
        Vector::Coded(_, values) => Some(values.len()),
        Vector::Truths(_) => Some(2 * usize::from(truth::INVALID)),
        Vector::Integers(Integers { bounds: (min, max), nulls, .. }) => {
            let width = u16::try_from(max.abs_diff(*min)).ok()?;
            Some(usize::from(width) + 1 + usize::from(nulls.is_some()))
        }
        Vector::Values(_) | Vector::Wide(_) | Vector::Stored(_) => None,
    }
}

/// For a key with a [`code_count`], a number below that for each row, which determines its value.
pub(super) fn codes(key: &Vector, rows: usize) -> Vec<u32> {
    match key {
        Vector::Stored(stored) if let Column::Dictionary { codes, .. } = &*stored.column => {
            codes.map(stored.rows.as_deref(), |code| code as u32)
        }
        Vector::Coded(codes, _) => simd::map(codes, u32::from),
        Vector::Truths(truths) => simd::map(truths, u32::from),
        Vector::Integers(all @ Integers { bounds: (min, max), .. }) => {
            offsets(all, *min, max.abs_diff(*min) as u32 + 1)
        }
        _ => vec![0; rows],
    }
}
