//! Finds values that count as different although they spell the same number or time, such as 8.5 and `"8.50"`.

use crate::error::Result;
use crate::value::{Value, tuple};
use std::collections::BTreeSet;
use std::hash::BuildHasher;

/// Most encoded values that are recognized when they come again, as the days of many customers do.
const ADDED_MAX: usize = 4096;

/// Keeps only hashes, so it takes far less memory than the values. A collision could only cause a needless error.
#[derive(Default)]
pub(super) struct Twins {
    /// A spelling of each ordinal.
    spellings: foldhash::HashMap<u64, u64>,
    /// The first encoded values that were decoded.
    added: foldhash::HashSet<u64>,
    /// Whether an added value was a number or an instant itself.
    pub has_typed: bool,
    /// The least ordinal that has several.
    pub least: Option<Value>,
}

fn hash(value: &Value) -> u64 {
    let mut encoded = Vec::new();
    tuple::push(value, &mut encoded);
    foldhash::quality::FixedState::default().hash_one(encoded)
}

impl Twins {
    /// Notes a value that may spell another.
    pub fn add(&mut self, value: &Value) {
        let ordinal = value.ordinal();
        self.has_typed |= ordinal == *value && matches!(value, Value::Number(_) | Value::Time(_));
        if ordinal != *value
            && value.dropped_nanos() == 0
            && *self.spellings.entry(hash(&ordinal)).or_insert_with(|| hash(value)) != hash(value)
        {
            self.found(ordinal);
        }
    }

    /// The same for an encoded value, which it rarely has to decode.
    pub fn add_encoded(&mut self, encoded: &[u8]) -> Result<()> {
        if !tuple::may_convert(encoded) {
            self.has_typed |= tuple::is_number_or_time(encoded);
            return Ok(());
        }
        let hash = foldhash::quality::FixedState::default().hash_one(encoded);
        if !self.added.contains(&hash) {
            self.added.extend((self.added.len() < ADDED_MAX).then_some(hash));
            self.add(&tuple::decode(encoded, 1)?[0]);
        }
        Ok(())
    }

    /// Whether a value has spelled another, so that all should be given to [`Self::compare`].
    pub fn has_spellings(&self) -> bool {
        !self.spellings.is_empty()
    }

    /// Notes whether one of the added values spells this one.
    pub fn compare(&mut self, value: Value) {
        if !matches!(value, Value::Text(_)) && self.spellings.contains_key(&hash(&value)) {
            self.found(value);
        }
    }

    fn found(&mut self, ordinal: Value) {
        self.least = self.least.take().into_iter().chain([ordinal]).min();
    }
}

/// The spellings of false and of true, as long as all values are flags such as `true`, 1 and `t`.
#[derive(Default)]
struct Flags {
    spellings: [BTreeSet<Value>; 2],
    has_other: bool,
}

impl Flags {
    fn add(&mut self, values: impl Iterator<Item = Value>) {
        let mut values = values.filter(|value| !value.is_null());
        while !self.has_other
            && let Some(value) = values.next()
        {
            match value.to_bool() {
                Some(truth) => _ = self.spellings[usize::from(truth)].insert(value),
                None => self.has_other = true,
            }
        }
    }

    fn least(&self) -> Option<Value> {
        // `F` beside `N` is rather a code.
        let is_letter =
            |value: &Value| matches!(value, Value::Text(text) if matches!(text[..], [b'A'..=b'z']));
        let has_twins = |all: &BTreeSet<Value>| all.len() > 1 && !all.iter().all(is_letter);
        let truth = self.spellings.iter().position(has_twins).filter(|_| !self.has_other)?;
        Some(Value::Bool(truth == 1))
    }
}

/// The least boolean with several spellings, if all `values` are flags.
pub(super) fn of_flags(values: impl Iterator<Item = Value>) -> Option<Value> {
    let mut flags = Flags::default();
    flags.add(values);
    flags.least()
}

/// The twins in each column of the keys of groups, which can come in several parts.
pub(crate) struct KeyTwins(Vec<(Twins, Flags)>);

impl KeyTwins {
    pub fn new(columns: usize) -> Self {
        Self((0..columns).map(|_| Default::default()).collect())
    }

    pub fn add<'k>(&mut self, keys: impl Iterator<Item = &'k [u8]> + Clone) -> Result<()> {
        for key in keys.clone() {
            let mut each = self.0.iter_mut().zip(tuple::parts(key));
            each.try_for_each(|((twins, _), part)| twins.add_encoded(part))?;
        }
        for (at, (_, flags)) in self.0.iter_mut().enumerate() {
            let value = |key| tuple::decode(tuple::parts(key).nth(at)?, 1).ok()?.pop();
            flags.add(keys.clone().filter_map(value));
        }
        Ok(())
    }

    /// Whether all added keys should be given to [`Self::compare`] too.
    pub fn needs_comparison(&self) -> bool {
        self.0.iter().any(|(twins, _)| twins.has_spellings() && twins.has_typed)
    }

    pub fn compare<'k>(&mut self, keys: impl Iterator<Item = &'k [u8]> + Clone) -> Result<()> {
        for (at, (twins, _)) in self.0.iter_mut().enumerate() {
            if twins.has_spellings() && twins.has_typed {
                for part in keys.clone().filter_map(|key| tuple::parts(key).nth(at)) {
                    tuple::decode(part, 1)?.into_iter().for_each(|value| twins.compare(value));
                }
            }
        }
        Ok(())
    }

    /// For each column, the least value that it has in several spellings.
    pub fn into_least(self) -> impl Iterator<Item = Option<Value>> {
        self.0.into_iter().map(|(twins, flags)| twins.least.or_else(|| flags.least()))
    }

    pub fn size_bytes(&self) -> usize {
        self.0.iter().map(|(twins, _)| twins.spellings.capacity() * size_of::<[u64; 2]>()).sum()
    }
}
