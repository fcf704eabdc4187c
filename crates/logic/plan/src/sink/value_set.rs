//! The different values of a group.

use super::twins::{Twins, of_flags};
use crate::byte_set::ByteSet;
use crate::value::{Value, tuple, uuid};
use foldhash::HashSet;
use serde::{Deserialize, Serialize};

/// Memory of each value, with the spare room of its table.
const INTEGER_BYTES: usize = 16;
const UUID_BYTES: usize = 32;
const OTHER_BYTES: usize = 32;

/// The usual ids are kept as numbers, which takes one access to memory in place of three.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ValueSet {
    pub integers: HashSet<i64>,
    pub uuids: HashSet<u128>,
    /// As tuples.
    others: ByteSet,
}

impl ValueSet {
    pub fn add(&mut self, value: &Value, buffer: &mut Vec<u8>) {
        match value {
            Value::Text(text) => self.add_text(text, buffer),
            Value::Number(number) if let Some(integer) = number.to_i64() => {
                self.integers.extend([integer])
            }
            _ => {
                buffer.clear();
                tuple::push(value, buffer);
                self.others.insert(buffer);
            }
        }
    }

    #[inline]
    pub fn add_text(&mut self, text: &[u8], buffer: &mut Vec<u8>) {
        if let Some(uuid) = uuid::parse(text) {
            self.uuids.insert(uuid);
        } else {
            buffer.clear();
            tuple::push_text(text, buffer);
            self.others.insert(buffer);
        }
    }

    pub fn merge(&mut self, other: Self) {
        // `extend` would make room for half of them, although most are usually known.
        for integer in other.integers {
            self.integers.insert(integer);
        }
        for uuid in other.uuids {
            self.uuids.insert(uuid);
        }
        for encoded in other.others.iter() {
            self.others.insert(encoded);
        }
    }

    /// Sets of about `bytes_max` bytes that merge into this one.
    pub fn split(self, bytes_max: usize) -> Vec<Self> {
        if self.size_bytes() <= bytes_max {
            return vec![self];
        }
        let (integers, uuids) = (Vec::from_iter(self.integers), Vec::from_iter(self.uuids));
        let integers = integers
            .chunks(bytes_max / INTEGER_BYTES + 1)
            .map(|some| Self { integers: some.iter().copied().collect(), ..Self::default() });
        let uuids = uuids
            .chunks(bytes_max / UUID_BYTES + 1)
            .map(|some| Self { uuids: some.iter().copied().collect(), ..Self::default() });
        let mut parts = Vec::from_iter(integers.chain(uuids));
        for encoded in self.others.iter() {
            let mut part = parts
                .pop_if(|last| last.size_bytes() + encoded.len() < bytes_max)
                .unwrap_or_default();
            part.others.insert(encoded);
            parts.push(part);
        }
        parts
    }

    pub fn count(&self) -> usize {
        self.integers.len() + self.uuids.len() + self.others.count()
    }

    #[inline]
    pub fn size_bytes(&self) -> usize {
        // A table begins with room for four values.
        size_of::<Self>()
            + 2 * UUID_BYTES
            + INTEGER_BYTES * self.integers.len()
            + UUID_BYTES * self.uuids.len()
            + OTHER_BYTES * self.others.count()
            + self.others.text_bytes()
    }

    /// The least value that it has in several spellings.
    pub fn twin(&self) -> Option<Value> {
        let (mut twins, decode) =
            (Twins::default(), |encoded| tuple::decode(encoded, 1).ok()?.pop());
        self.others
            .iter()
            .filter(|encoded| tuple::may_convert(encoded))
            .filter_map(decode)
            .for_each(|value| twins.add(&value));
        let integers = || self.integers.iter().map(|integer| Value::Number((*integer).into()));
        let values = || self.others.iter().filter_map(decode).chain(integers());
        if twins.has_spellings() {
            values().for_each(|value| twins.compare(value));
        }
        twins.least.or_else(|| of_flags(values()))
    }
}
