//! Random changes of seeds, as in the mutations of a fuzzer.

use crate::limits::run;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, TestRunner};
use std::fmt;

/// Changed seeds per target in an ordinary test: about a second for the slowest of them.
const CASES: u32 = 2_000;
/// Largest number of bytes that one change removes, unless it cuts off the rest.
const REMOVED_MAX: usize = 8;

/// Numbers that break careless code when they are read as a length: the largest of each size, in the encoding of
/// the codec and with a fixed length, and powers of two above any memory.
const NUMBERS: &[&[u8]] = &[
    &[0],
    &[0xff],
    &[0x7f],
    &[251, 0xff, 0xff],
    &[252, 0xff, 0xff, 0xff, 0xff],
    &[252, 0, 0, 0, 0x40],
    &[253, 0, 0, 0, 0, 0, 1, 0, 0],
    &[253, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
    &[253, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
    &[0xff, 0xff, 0xff, 0xff],
    &[0x80, 0, 0, 0],
    &[0xff; 8],
];

/// An input that is printed as a line of a file with seeds.
#[derive(Clone)]
struct Input(Vec<u8>);

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

/// Replaces some bytes by others.
#[derive(Debug, Clone)]
struct Change {
    at: Index,
    removed: usize,
    inserted: Vec<u8>,
}

impl Change {
    fn apply(&self, bytes: &mut Vec<u8>) {
        let start = self.at.index(bytes.len() + 1);
        let end = start.saturating_add(self.removed).min(bytes.len());
        bytes.splice(start..end, self.inserted.iter().copied());
    }
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let removed = prop_oneof![9 => 0..=REMOVED_MAX, 1 => Just(usize::MAX)];
    let inserted = prop_oneof![
        4 => vec(any::<u8>(), 0..=2),
        1 => vec(any::<u8>(), 3..=16),
        2 => select(NUMBERS).prop_map(<[u8]>::to_vec),
    ];
    let change = (any::<Index>(), removed, inserted).prop_map(|(at, removed, inserted)| Change {
        at,
        removed,
        inserted,
    });
    vec(change, 1..=4)
}

/// Calls `check` with random changes of the seeds, and panics with the smallest input that fails.
pub(crate) fn run_changed(seeds: &[Vec<u8>], check: impl Fn(&[u8])) {
    let inputs = (select(seeds.to_vec()), changes()).prop_map(|(mut bytes, changes)| {
        changes.iter().for_each(|change| change.apply(&mut bytes));
        Input(bytes)
    });
    // A failure becomes a line of the seeds instead.
    let config = Config { cases: CASES, failure_persistence: None, ..Config::default() };
    let result = TestRunner::new(config).run(&inputs, |Input(input)| {
        run(&input, &check);
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{failure}\nAdd this input to the seeds of the target.");
    }
}

#[cfg(test)]
mod tests {
    use super::run_changed;

    #[test]
    #[should_panic(expected = "unreadable")]
    fn defect_behind_the_version_byte_is_found() {
        let seeds = [b"\x01 a value".to_vec()];
        run_changed(&seeds, |input| {
            if let [1, .., 0xff] = input {
                panic!("unreadable");
            }
        });
    }
}
