//! Partial results.

use crate::found::Found;
use crate::numbers::{Needs, Numbers, Wide};
use crate::{AggregateError, Decimal, Digest, Query, Result};
use isotherm_codec::decode_prefix;
use isotherm_plan::sink::{COUNT_MAX, Distinct, MEMORY_MAX};
use serde::{Deserialize, Serialize};
use std::hash::BuildHasher;

/// The number of the rules that partials are computed by, and their first byte. A request has to name it, or else a node of
/// release 5 computes by older rules.
pub const RULES: u8 = 2;

/// Partials with more groups than this are not merged on async threads.
const GROUPS_INLINE_MAX: usize = 1_000;
/// Most groups of a small partial.
const GROUPS_SMALL: usize = 4;

/// The result over some rows. Partials merge in any order.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Partial {
    pub(crate) groups: Vec<Group>,
    /// It is sent beside the encoded partial.
    #[serde(skip)]
    pub(crate) found: Found,
    /// Positions in `groups`, each with the hash of its name.
    #[serde(skip)]
    index: hashbrown::HashTable<(usize, u64)>,
    #[serde(skip)]
    hasher: foldhash::quality::RandomState,
    #[serde(skip)]
    null: Option<usize>,
    /// Number of the first groups that `index` and `null` know. Others are entered when a group is looked up: most partials
    /// of indexes are only merged into another one.
    #[serde(skip)]
    indexed: usize,
    #[serde(skip)]
    bytes: usize,
}

/// One group.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Group {
    /// `None` is the group `null`.
    pub name: Option<Vec<u8>>,
    /// Number of rows.
    pub rows: u64,
    /// Rows without a number although a function needs one.
    pub skipped: u64,
    pub numbers: Option<Numbers>,
    pub distinct: Option<Distinct>,
    /// Encoded after the groups, because older software does not know it.
    #[serde(skip)]
    pub digest: Digest,
}

impl Group {
    fn new(name: Option<Vec<u8>>, needs: Needs) -> Self {
        Self {
            name,
            rows: 0,
            skipped: 0,
            numbers: needs.numbers.then(|| Numbers::new(needs)),
            distinct: needs.distinct.then(Distinct::default),
            digest: Digest::default(),
        }
    }

    /// Adds a row under a query that has only counts, sums and extremes.
    #[inline(always)]
    pub fn add_plain(&mut self, value: Option<Decimal>) {
        self.rows += 1;
        match (&mut self.numbers, value) {
            (Some(numbers), Some(value)) => numbers.add_plain(value),
            _ => self.skipped += 1,
        }
    }

    pub fn size_bytes(&self) -> usize {
        let name = self.name.as_ref().map_or(0, Vec::len);
        let numbers = self.numbers.as_ref().map_or(0, Numbers::size_bytes);
        let distinct = self.distinct.as_ref().map_or(0, Distinct::size_bytes);
        // Sorting copies the name.
        size_of::<Self>() + 2 * name + 64 + numbers + distinct
    }

    fn merge(&mut self, other: &Self) -> std::result::Result<(), String> {
        self.rows += other.rows;
        self.skipped += other.skipped;
        self.digest.merge(other.digest);
        match (&mut self.numbers, &other.numbers) {
            (Some(mine), Some(other)) => mine.merge(other)?,
            (None, None) => {}
            _ => return Err("numbers are missing".to_owned()),
        }
        match (&mut self.distinct, &other.distinct) {
            (Some(mine), Some(other)) => mine.merge(other),
            (None, None) => {}
            _ => return Err("the distinct values are missing".to_owned()),
        }
        Ok(())
    }
}

impl Partial {
    /// Creates a partial without rows.
    pub fn new() -> Self {
        Self::default()
    }

    /// The result of `query`, which counts all rows, over so many of them.
    pub fn of_rows(rows: u64, query: &Query) -> Result<Self> {
        let mut partial = Self::new();
        if rows > 0 {
            let total = partial.find(None, Needs::of(query), query.groups_max)?;
            partial.groups[total].rows = rows;
        }
        Ok(partial)
    }

    /// Number of rows in all groups.
    pub fn rows(&self) -> u64 {
        self.groups.iter().map(|g| g.rows).sum()
    }

    /// Number of groups.
    pub fn groups(&self) -> usize {
        self.groups.len()
    }

    /// Whether merging it into another one takes too long for an async thread.
    pub fn is_slow_to_merge(&self) -> bool {
        self.groups.len() > GROUPS_INLINE_MAX
    }

    /// Whether encoding it, or computing its result, takes less time than handing it to another thread.
    pub fn is_small(&self) -> bool {
        self.groups.len() <= GROUPS_SMALL
    }

    /// Memory of the groups in bytes; at least their encoded size.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the position of the group `name`. Creates the group unless there are `max` already.
    pub(crate) fn find(&mut self, name: Option<&[u8]>, needs: Needs, max: usize) -> Result<usize> {
        match self.position(name) {
            Some(at) => Ok(at),
            None => self.insert(Group::new(name.map(<[u8]>::to_vec), needs), max),
        }
    }

    fn position(&mut self, name: Option<&[u8]>) -> Option<usize> {
        for (at, group) in self.groups.iter().enumerate().skip(self.indexed) {
            match &group.name {
                Some(name) => {
                    let hash = self.hasher.hash_one(&name[..]);
                    self.index.insert_unique(hash, (at, hash), |(_, hash)| *hash);
                }
                None => self.null = Some(at),
            }
        }
        self.indexed = self.groups.len();
        match name {
            Some(name) => {
                let has_name =
                    |(at, _): &(usize, u64)| self.groups[*at].name.as_deref() == Some(name);
                self.index.find(self.hasher.hash_one(name), has_name).map(|(at, _)| *at)
            }
            None => self.null,
        }
    }

    fn insert(&mut self, group: Group, max: usize) -> Result<usize> {
        if self.groups.len() >= max {
            return Err(AggregateError::TooManyGroups { max });
        }
        let at = self.groups.len();
        self.grew(group.size_bytes())?;
        self.groups.push(group);
        Ok(at)
    }

    /// Adds `bytes` to the memory of the groups; an error if that is above the limit.
    pub(crate) fn grew(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > MEMORY_MAX {
            return Err(AggregateError::TooLarge { max: MEMORY_MAX });
        }
        Ok(())
    }

    /// Adds the partial of other rows under the same query.
    pub fn merge(&mut self, other: Self, query: &Query) -> Result<()> {
        self.found.merge(&other.found);
        self.merge_groups(other.groups, query)
    }

    /// Adds the groups of other rows under the same query. No two of them may have the same name.
    pub(crate) fn merge_groups(&mut self, groups: Vec<Group>, query: &Query) -> Result<()> {
        if self.groups.is_empty() && groups.len() <= query.groups_max {
            self.grew(groups.iter().map(Group::size_bytes).sum())?;
            self.groups = groups;
            return Ok(());
        }
        for group in groups {
            match self.position(group.name.as_deref()) {
                Some(at) => {
                    let before = self.groups[at].size_bytes();
                    self.groups[at].merge(&group).map_err(AggregateError::Partial)?;
                    let after = self.groups[at].size_bytes();
                    self.grew(after.saturating_sub(before))?;
                }
                None => {
                    self.insert(group, query.groups_max)?;
                }
            }
        }
        Ok(())
    }

    /// Splits this into partials of about `bytes_max` bytes; at least one.
    pub fn split(self, bytes_max: usize) -> Vec<Self> {
        if self.bytes <= bytes_max {
            return vec![self];
        }
        let mut parts = vec![Self { found: self.found, ..Self::new() }];
        let mut bytes = 0;
        for group in self.groups {
            let size = group.size_bytes();
            if bytes > 0 && bytes + size > bytes_max {
                parts.push(Self::new());
                bytes = 0;
            }
            bytes += size;
            // The parts are only encoded, so they need no index.
            parts.last_mut().expect("at least one").groups.push(group);
        }
        parts
    }

    /// Encodes the number of the rules and the groups. Decimals beyond 128 bits follow, with the positions of their
    /// groups; then the digests, if the query has that function.
    pub fn encode(&self, query: &Query) -> Result<Vec<u8>> {
        let mut bytes = vec![RULES];
        let config = bincode::config::standard();
        let bad = |e: bincode::error::EncodeError| AggregateError::Partial(e.to_string());
        bincode::serde::encode_into_std_write(&self.groups, &mut bytes, config).map_err(bad)?;
        let wide = self.groups.iter().enumerate();
        let wide = wide.filter_map(|(at, group)| Some((at, group.numbers.as_ref()?.wide()?)));
        let wide: Vec<(usize, &Wide)> = wide.collect();
        bincode::serde::encode_into_std_write(&wide, &mut bytes, config).map_err(bad)?;
        // Software that knows the function knows this part, too.
        if Needs::of(query).digest.is_some() {
            self.groups.iter().for_each(|group| bytes.extend(group.digest.0.to_be_bytes()));
        }
        Ok(bytes)
    }

    /// Decodes a partial, and checks that it belongs to `query`.
    pub fn decode(bytes: &[u8], query: &Query) -> Result<Self> {
        let bad = |why: String| AggregateError::Partial(why);
        let (&format, rest) = bytes.split_first().ok_or_else(|| bad("it is empty".to_owned()))?;
        if format != RULES {
            return Err(bad(format!("unknown format {format}")));
        }
        let (mut groups, mut read): (Vec<Group>, _) =
            decode_prefix(rest, MEMORY_MAX).map_err(|e| bad(e.to_string()))?;
        let (wide, more): (Vec<(usize, Wide)>, _) =
            decode_prefix(&rest[read..], MEMORY_MAX).map_err(|e| bad(e.to_string()))?;
        read += more;
        for (at, wide) in wide {
            let numbers = groups.get_mut(at).and_then(|group| group.numbers.as_mut());
            let numbers = numbers.ok_or_else(|| bad("decimals of an unknown group".to_owned()))?;
            numbers.set_wide(wide).map_err(bad)?;
        }
        if Needs::of(query).digest.is_some() {
            for group in &mut groups {
                let digest = rest[read..].first_chunk::<16>();
                let digest = digest.ok_or_else(|| bad("it ends within its digests".to_owned()))?;
                group.digest = Digest(u128::from_be_bytes(*digest));
                read += digest.len();
            }
        }
        if read != rest.len() {
            return Err(bad("bytes follow its end".to_owned()));
        }
        let mut partial = Self::new();
        partial.groups.reserve_exact(groups.len());
        let needs = Needs::of(query);
        for group in groups {
            let fits = group.numbers.is_some() == needs.numbers
                && group.distinct.is_some() == needs.distinct
                && group.numbers.as_ref().is_none_or(|n| n.fits(needs));
            if !fits {
                return Err(bad("it belongs to another query".to_owned()));
            }
            let is_valid = group.rows.max(group.skipped) <= COUNT_MAX
                && group.numbers.as_ref().is_none_or(Numbers::is_valid);
            if !is_valid {
                return Err(bad("its fields contradict each other".to_owned()));
            }
            partial.insert(group, query.groups_max)?;
        }
        Ok(partial)
    }
}
