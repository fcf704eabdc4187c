//! Finds the group of each row of a batch, and encodes as few keys as it can.

use super::groups::Groups;
use super::limits::check_row;
use crate::batch::{Column, Meaning};
use crate::error::Result;
use crate::expr::{Integers, Vector};
use std::rc::Rc;

pub(crate) const UNKNOWN: u32 = u32::MAX;
/// Most integers whose groups are remembered.
const REMEMBERED_MAX: u64 = 1 << 20;

/// The same for keys that are far apart.
const TOKENS_MAX: usize = 1 << 16;

/// What the numbers stand for by which groups are remembered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tokens {
    Integers(Meaning),
    /// Each with its spelling.
    Quoted(Meaning),
    Uuids,
    /// The number of a UUID, and the integer at this position of two keys: a customer and a day, for example.
    Pairs(Meaning, usize),
}

/// Belongs to one [`Groups`].
#[derive(Default)]
pub(crate) struct GroupFinder {
    /// For a key of one integer: what it means, and the integer of the first entry of `by_integer`.
    first: Option<(Meaning, i64)>,
    pub(crate) by_integer: Vec<u32>,
    tokens: Option<Tokens>,
    /// As two halves, which need less padding.
    by_token: foldhash::HashMap<(u64, u64), u32>,
    uuid_numbers: foldhash::HashMap<u128, u64>,
}

impl GroupFinder {
    /// Its memory that grows with the groups, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.by_token.capacity() * size_of::<(u64, u64, u32)>()
            + self.uuid_numbers.capacity() * size_of::<(u128, u64)>()
    }

    /// For a key that a number determines. Only the first row with a number is looked up.
    pub(crate) fn find_tokens(
        &mut self,
        (kind, nulls): (Tokens, Option<&[bool]>),
        tokens: impl ExactSizeIterator<Item = (u64, u64)>,
        mut look_up: impl FnMut(usize) -> Result<u32>,
    ) -> Result<Vec<u32>> {
        if self.tokens.replace(kind) != Some(kind) || self.by_token.len() > TOKENS_MAX {
            self.by_token.clear();
        }
        let (mut groups, mut null) = (vec![0; tokens.len()], None);
        for ((row, group), token) in groups.iter_mut().enumerate().zip(tokens) {
            *group = match self.by_token.get(&token) {
                _ if nulls.is_some_and(|nulls| nulls[row]) => {
                    *null.insert(null.map_or_else(|| look_up(row), Ok)?)
                }
                Some(known) => *known,
                None => *self.by_token.entry(token).or_insert(look_up(row)?),
            };
        }
        Ok(groups)
    }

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
                key.push_key(row, &mut encoded);
                check_row(&encoded)?;
            }
            groups.find(&encoded[..], aggregates)
        };
        let is_constant = |key: &Rc<Vector>| match &**key {
            Vector::Integers(Integers { bounds: (min, max), nulls: None, .. }) => min == max,
            other => matches!(other, Vector::Constant(_)),
        };
        if keys.iter().all(is_constant) {
            return Ok(vec![look_up(0)?; rows]);
        }
        if let [key] = keys
            && let Vector::Integers(integers) = &**key
            && let Some(first) = self.cover(integers)
        {
            let null = self.by_integer.len() - 1;
            return resolve(offsets(integers, first, null as u32), &mut self.by_integer, look_up);
        }
        if let [key] = keys {
            match &**key {
                Vector::Integers(all) => {
                    let tokens = all.values.iter().map(|value| (*value as u64, 0));
                    return self.find_tokens(
                        (Tokens::Integers(all.meaning), all.nulls.as_deref()),
                        tokens,
                        look_up,
                    );
                }
                Vector::Stored(stored) if let Some(uuids) = stored.uuids() => {
                    let tokens = uuids.iter().map(|uuid| (*uuid as u64, (uuid >> 64) as u64));
                    return self.find_tokens(
                        (Tokens::Uuids, key.nulls(rows).as_deref()),
                        tokens,
                        look_up,
                    );
                }
                Vector::Stored(stored) if let Column::Quoted(all) = &*stored.column => {
                    let tokens = (0..rows)
                        .map(|at| stored.row(at))
                        .map(|row| (all.integer(row) as u64, all.spellings.get(row).into()));
                    return self.find_tokens(
                        (Tokens::Quoted(all.meaning()), None),
                        tokens,
                        look_up,
                    );
                }
                _ => {}
            }
        }
        if let Some((kind, tokens)) = self.pairs(keys, rows) {
            return self.find_tokens((kind, None), tokens.into_iter(), look_up);
        }
        match combined_codes(keys, rows) {
            Some((codes, count)) => resolve(codes, &mut vec![UNKNOWN; count], look_up),
            None => (0..rows).map(look_up).collect(),
        }
    }

    fn pairs(&mut self, keys: &[Rc<Vector>], rows: usize) -> Option<(Tokens, Vec<(u64, u64)>)> {
        let [first, second] = keys else { return None };
        let (stored, integers, position) = match (&**first, &**second) {
            (Vector::Integers(integers), Vector::Stored(stored)) => (stored, integers, 0),
            (Vector::Stored(stored), Vector::Integers(integers)) => (stored, integers, 1),
            _ => return None,
        };
        let uuids = stored.uuids().filter(|_| keys.iter().all(|key| key.nulls(rows).is_none()))?;
        if self.uuid_numbers.len() > TOKENS_MAX {
            self.uuid_numbers.clear();
            self.by_token.clear();
        }
        let token = |(uuid, integer): (&u128, &i64)| {
            let next = self.uuid_numbers.len() as u64;
            (*self.uuid_numbers.entry(*uuid).or_insert(next), *integer as u64)
        };
        Some((
            Tokens::Pairs(integers.meaning, position),
            uuids.iter().zip(&integers.values).map(token).collect(),
        ))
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

/// A code for each row that determines all its keys, and the number of codes. `None` if there would be many.
fn combined_codes(keys: &[Rc<Vector>], rows: usize) -> Option<(Vec<u32>, usize)> {
    let (mut combined, mut count) = (vec![0_u32; rows], 1_usize);
    for key in keys {
        let is_quoted =
            matches!(&**key, Vector::Stored(stored) if matches!(*stored.column, Column::Quoted(_)));
        let key = if is_quoted { key.loaded() } else { key };
        let (codes, own): (Vec<u32>, usize) = match key {
            Vector::Constant(_) => continue,
            Vector::Stored(stored)
                if let Column::Dictionary { codes, entries } = &*stored.column =>
            {
                (codes.map(stored.rows.as_deref(), |code| code as u32), entries.count())
            }
            Vector::Integers(integers)
                if integers.bounds.1.abs_diff(integers.bounds.0) >= rows as u64 / 2 =>
            {
                let (codes, firsts) = integers.coded()?;
                (codes.into_iter().map(u32::from).collect(), firsts.len())
            }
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
            Vector::Values(_) | Vector::Wide(_) | Vector::Stored(_) => return None,
        };
        count = Some(count * own).filter(|count| *count <= 4 * rows)?;
        for (combined, code) in combined.iter_mut().zip(codes) {
            *combined = combined.wrapping_mul(own as u32).wrapping_add(code);
        }
    }
    Some((combined, count))
}
