//! A set of byte strings in one buffer, so that adding one allocates nothing.

use hashbrown::HashTable;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::hash::{BuildHasher, Hasher};

/// Its members are numbered in the order in which they were added. It is encoded as their list.
#[derive(Debug, Clone, Default)]
pub(crate) struct ByteSet {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The number of each member, and its hash, so that growing reads no member.
    table: HashTable<(u32, u32)>,
    hasher: foldhash::fast::RandomState,
}

/// The table looks at both ends of a hash.
#[inline]
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl ByteSet {
    /// An empty set with capacity for this number of `members`, whose lengths add up to `bytes`.
    pub fn with_capacity(members: usize, bytes: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes),
            ends: Vec::with_capacity(members),
            table: HashTable::with_capacity(members),
            ..Self::default()
        }
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.text_bytes() + 32 * self.count()
    }

    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// The sum of the lengths of its members.
    pub fn text_bytes(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    pub fn get(&self, number: usize) -> &[u8] {
        &self.bytes[number.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[number]]
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.count()).map(|number| self.get(number))
    }

    #[inline]
    fn hash(&self, member: &[u8]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(member);
        (hasher.finish().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32
    }

    /// The numbers of many members. It misses the rare one that shares its hash with another.
    ///
    /// Each step is a loop of its own, in which the processor waits for several misses of its cache at once.
    pub fn numbers_of_most(&self, members: &[&[u8]]) -> Vec<Option<u32>> {
        let hashes = Vec::from_iter(members.iter().map(|member| self.hash(member)));
        let number =
            |hash: &u32| self.table.find(widened(*hash), |own| own.1 == *hash).map(|own| own.0);
        let numbers = Vec::from_iter(hashes.iter().map(number));
        let found = Vec::from_iter(
            numbers.iter().map(|own| own.map_or(&[][..], |own| self.get(own as usize))),
        );
        std::hint::black_box(found.iter().filter(|own| own.first() == own.last()).count());
        (0..members.len()).map(|at| numbers[at].filter(|_| found[at] == members[at])).collect()
    }

    /// The number of a member, or else the hash that it would have.
    #[inline]
    fn search(&self, member: &[u8]) -> Result<u32, u32> {
        let hash = self.hash(member);
        let found = self.table.find(widened(hash), |(number, own)| {
            *own == hash && self.get(*number as usize) == member
        });
        found.map(|(number, _)| *number).ok_or(hash)
    }

    #[inline]
    pub fn contains(&self, member: &[u8]) -> bool {
        self.search(member).is_ok()
    }

    #[inline]
    pub fn number_of(&self, member: &[u8]) -> Option<u32> {
        self.search(member).ok()
    }

    /// Returns the number of the member, and whether it is new.
    #[inline]
    pub fn insert(&mut self, member: &[u8]) -> (u32, bool) {
        let hash = match self.search(member) {
            Ok(number) => return (number, false),
            Err(hash) => hash,
        };
        let number = u32::try_from(self.count()).expect("a query is limited in memory");
        self.bytes.extend_from_slice(member);
        self.ends.push(self.bytes.len());
        self.table.insert_unique(widened(hash), (number, hash), |(_, hash)| widened(*hash));
        (number, true)
    }
}

impl Serialize for ByteSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        /// A plain slice would be written byte by byte.
        struct Member<'a>(&'a [u8]);
        impl Serialize for Member<'_> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(self.0)
            }
        }
        serializer.collect_seq(self.iter().map(Member))
    }
}

impl<'de> Deserialize<'de> for ByteSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let members = Vec::<&[u8]>::deserialize(deserializer)?;
        let mut set = Self::with_capacity(members.len(), members.iter().map(|own| own.len()).sum());
        let are_different = members.into_iter().all(|member| set.insert(member).1);
        if are_different { Ok(set) } else { Err(de::Error::custom("a set has a member twice")) }
    }
}
