//! Finds values that count as different although they spell the same number or time, such as 8.5 and `"8.50"`.

use crate::error::Result;
use crate::value::{Value, tuple};
use std::collections::BTreeSet;
use std::hash::BuildHasher;

/// So many encoded values are recognized when they come again, as the days of many customers do.
const ADDED_MAX: usize = 4096;

/// Keeps only hashes, so it takes far less memory than the values. A collision could only cause a needless warning.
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

/// The least boolean with several spellings, if all `values` are flags such as `true`, 1 and `t`.
pub(super) fn of_flags(values: impl Iterator<Item = Value>) -> Option<Value> {
    let mut spellings = [BTreeSet::new(), BTreeSet::new()];
    for value in values.filter(|value| !value.is_null()) {
        spellings[usize::from(value.to_bool()?)].insert(value);
    }
    // `F` beside `N` is rather a code.
    let is_letter =
        |value: &Value| matches!(value, Value::Text(text) if matches!(text[..], [b'A'..=b'z']));
    spellings
        .iter()
        .position(|all| all.len() > 1 && !all.iter().all(is_letter))
        .map(|truth| Value::Bool(truth == 1))
}
