//! The constants of an `IN`, which are looked up instead of being compared one by one.

use super::ambiguities::is_only_text;
use crate::byte_set::ByteSet;
use crate::value::{Value, uuid};
use foldhash::{HashMap, HashSet};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A value converts in the same way beside all constants of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Words,
    Numbers,
    /// Texts that can be read as numbers.
    Numerals,
    Times,
}

/// Constants of one kind, of which a value can equal at most one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Vec<Value>", into = "Vec<Value>")]
pub struct Set(pub(super) Arc<Members>);

#[derive(Debug)]
pub(super) struct Members {
    pub kind: Kind,
    values: Vec<Value>,
    /// Their positions, by [`Kind::key`].
    positions: HashMap<Value, usize>,
    pub texts: ByteSet,
    pub uuids: HashSet<u128>,
    /// `None` unless all are spelled as plain integers.
    pub integers: Option<HashSet<i64>>,
}

impl Kind {
    fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Number(_) => Some(Self::Numbers),
            Value::Time(_) => Some(Self::Times),
            _ if is_only_text(value) => Some(Self::Words),
            _ => value.to_number().map(|_| Self::Numerals),
        }
    }

    /// What a value has in common with the constants that it can equal.
    fn key(self, value: &Value) -> Option<Value> {
        match self {
            Self::Words => Some(value.clone()),
            Self::Numbers | Self::Numerals => value.to_number_or_bit().map(Value::Number),
            Self::Times => Some(Value::Time(value.to_time()?.instant())),
        }
    }
}

/// The integer that a constant spells without a needless character.
pub(super) fn plain_integer(value: &Value) -> Option<i64> {
    let integer = value.to_number()?.to_i64()?;
    (value.to_text()? == itoa::Buffer::new().format(integer)).then_some(integer)
}

impl Set {
    /// Fewer constants are quicker to compare.
    const MEMBERS_MIN: usize = 4;

    /// Makes sets of as many `constants` as it can, and returns the positions of the others too.
    pub fn divide(constants: &[&Value]) -> (Vec<Self>, Vec<usize>) {
        let (mut kinds, mut keys, mut rest) =
            (BTreeMap::<_, Vec<_>>::new(), HashSet::default(), Vec::new());
        for (at, value) in constants.iter().enumerate() {
            match Kind::of(value).filter(|kind| keys.insert((*kind as u8, kind.key(value)))) {
                Some(kind) => kinds.entry(kind).or_default().push(at),
                None => rest.push(at),
            }
        }
        let mut sets = Vec::new();
        for positions in kinds.into_values() {
            match Self::try_from(Vec::from_iter(positions.iter().map(|at| constants[*at].clone())))
            {
                Ok(set) => sets.push(set),
                Err(_) => rest.extend(positions),
            }
        }
        rest.sort_unstable();
        (sets, rest)
    }

    /// The constants.
    pub fn values(&self) -> &[Value] {
        &self.0.values
    }

    /// Upper bound of its memory, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.values().iter().map(|value| 4 * size_of::<Value>() + 2 * value.heap_bytes()).sum()
    }

    /// The only constant that `value` can equal, or else any. Comparing with it is like comparing with all.
    pub(super) fn nearest(&self, value: &Value) -> &Value {
        let at = self.0.kind.key(value).and_then(|key| self.0.positions.get(&key).copied());
        &self.0.values[at.unwrap_or(0)]
    }
}

impl TryFrom<Vec<Value>> for Set {
    type Error = &'static str;

    fn try_from(values: Vec<Value>) -> Result<Self, Self::Error> {
        let kind = values
            .get(Self::MEMBERS_MIN - 1)
            .and_then(Kind::of)
            .ok_or("too few constants for a set")?;
        let (mut positions, mut texts) = (HashMap::default(), ByteSet::default());
        for (at, value) in values.iter().enumerate() {
            let key = kind.key(value).filter(|_| Kind::of(value) == Some(kind));
            if key.is_none_or(|key| positions.insert(key, at).is_some()) {
                return Err("these constants make no set");
            }
            if let Value::Text(text) = value {
                texts.insert(text);
            }
        }
        let (uuids, integers) = (
            texts.iter().filter_map(uuid::parse).collect(),
            values.iter().map(plain_integer).collect(),
        );
        Ok(Self(Arc::new(Members { kind, values, positions, texts, uuids, integers })))
    }
}

impl From<Set> for Vec<Value> {
    fn from(set: Set) -> Self {
        set.values().to_vec()
    }
}

impl PartialEq for Set {
    fn eq(&self, other: &Self) -> bool {
        self.values() == other.values()
    }
}

impl Eq for Set {}

impl std::hash::Hash for Set {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.values().hash(state);
    }
}
