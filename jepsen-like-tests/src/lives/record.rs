//! The lives that have run, and with which commits, in a file: thousands of them take hours.

use super::kind::Kind;
use super::summary::{Counts, Summary};
use crate::matrix::tested_commit;
use anyhow::Context;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FILE: &str = "seeds.json";

/// The content of the file. Its totals are over the lives that have passed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Totals {
    /// The last commit that changed the code of the cluster before the first seed ran.
    commit: String,
    /// The seeds that ran with other commits, in the order of their runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    later: Vec<Span>,
    /// The record begins after this seed.
    #[serde(default)]
    after: u64,
    /// Number of consecutive seeds that have run.
    seeds: u64,
    /// The seeds that have not passed.
    #[serde(default)]
    failed: BTreeSet<u64>,
    /// Number of lives of each [`Kind`].
    #[serde(default)]
    kinds: Counts,
    operations: u64,
    /// Simulated time in seconds.
    simulated_seconds: f64,
    /// Real time in seconds.
    seconds: f64,
    /// Number of faults and of changes by name.
    events: Counts,
}

/// Consecutive seeds that ran with one commit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Span {
    commit: String,
    first: u64,
    last: u64,
}

impl Totals {
    /// What a run with `commit` continues from. `this_commit`: seeds of other commits do not count. A record that
    /// begins again does so with the seed `from`.
    fn continued(self, commit: &str, this_commit: bool, from: u64) -> Self {
        let is_current = self.commit == commit && self.later.is_empty();
        if self.seeds > 0 && (is_current || !this_commit) {
            return self;
        }
        Self { commit: commit.to_owned(), after: from.saturating_sub(1), ..Self::default() }
    }

    /// The first seed that has not run.
    fn next(&self) -> u64 {
        self.after.saturating_add(self.seeds + 1)
    }

    fn note_commit(&mut self, seed: u64, commit: &str) {
        if let Some(span) = self.later.last_mut()
            && span.commit == commit
            && span.last + 1 == seed
        {
            span.last = seed;
        } else if self.commit != commit {
            self.later.push(Span { commit: commit.to_owned(), first: seed, last: seed });
        }
    }

    fn add(&mut self, life: Summary) {
        *self.kinds.entry(Kind::of(life.seed).name.to_owned()).or_default() += 1;
        self.operations += life.operations;
        self.simulated_seconds += life.seconds;
        for (name, count) in life.events {
            *self.events.entry(name).or_default() += count;
        }
    }
}

/// Records lives in the order of their seeds.
#[derive(Debug)]
pub struct Record {
    file: PathBuf,
    /// The commit of the lives that are added.
    commit: String,
    totals: Totals,
    /// Lives that ended before one with a smaller seed; `None` if they failed.
    early: BTreeMap<u64, Option<Summary>>,
}

impl Record {
    /// Reads the file in `folder`. With `this_commit` it begins again, unless all seeds ran with the current code of the
    /// cluster. A new record begins with the seed `from`.
    pub fn load(folder: &Path, this_commit: bool, from: u64) -> anyhow::Result<Self> {
        let (commit, file) = (tested_commit(folder, this_commit)?, folder.join(FILE));
        let totals = match std::fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Totals::default(),
            read => serde_json::from_slice(&read?).with_context(|| file.display().to_string())?,
        };
        let totals = totals.continued(&commit, this_commit, from);
        Ok(Self { file, commit, totals, early: BTreeMap::new() })
    }

    /// Which of the record's first `count` seeds have not passed yet: those that failed, then those that have not run.
    pub fn missing(&self, count: u64) -> Vec<u64> {
        let last = self.totals.after.saturating_add(count);
        let failed = self.totals.failed.range(..=last).copied();
        failed.chain(self.totals.next()..=last).collect()
    }

    /// Adds the life of `seed`, or with `None` its failure.
    pub fn add(&mut self, seed: u64, life: Option<Summary>) {
        if seed >= self.totals.next() {
            self.early.insert(seed, life);
        } else if let Some(life) = life
            && self.totals.failed.remove(&seed)
        {
            self.totals.note_commit(seed, &self.commit);
            self.totals.add(life);
        }
        while let Some((seed, next)) = self.early.remove_entry(&self.totals.next()) {
            self.totals.seeds += 1;
            self.totals.note_commit(seed, &self.commit);
            match next {
                Some(life) => self.totals.add(life),
                None => _ = self.totals.failed.insert(seed),
            }
        }
    }

    /// Writes the file. `elapsed`: real time since it was written the last time.
    pub fn save(&mut self, elapsed: Duration) -> anyhow::Result<()> {
        self.totals.seconds += elapsed.as_secs_f64();
        let text = serde_json::to_string_pretty(&self.totals)? + "\n";
        std::fs::write(&self.file, text).with_context(|| self.file.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty() -> Record {
        Record {
            file: PathBuf::new(),
            commit: String::new(),
            totals: Totals::default(),
            early: BTreeMap::new(),
        }
    }

    fn life(seed: u64) -> Summary {
        Summary {
            seed,
            workload: "sums".to_owned(),
            operations: 300,
            events: Counts::from([("kill".to_owned(), 2)]),
            seconds: 1.5,
            messages: String::new(),
        }
    }

    #[test]
    fn lives_count_in_the_order_of_their_seeds() {
        let (mut record, mut seeds) = (empty(), Vec::new());
        for seed in [2, 1, 4, 3] {
            record.add(seed, Some(life(seed)));
            seeds.push(record.totals.seeds);
        }
        assert_eq!(seeds, [0, 2, 2, 4]);
        let kinds = ["losses", "mistakes", "shortages", "transactions"];
        assert_eq!(record.totals.kinds, Counts::from(kinds.map(|kind| (kind.to_owned(), 1))));
        let Totals { operations, simulated_seconds, events, .. } = record.totals;
        assert_eq!((operations, simulated_seconds, events["kill"]), (1200, 6.0, 8));
    }

    /// A file in which all seeds are of one commit.
    fn recorded() -> Totals {
        let text = r#"{"commit": "abc", "seeds": 3, "failed": [2], "operations": 600,
            "simulated_seconds": 3.0, "seconds": 1.0, "events": {}}"#;
        serde_json::from_str(text).expect("a record")
    }

    #[test]
    fn seeds_outlast_their_commit_and_later_ones_name_theirs() {
        let totals = recorded().continued("def", false, 1);
        let mut record = Record { commit: "def".to_owned(), totals, ..empty() };
        assert_eq!(record.missing(5), [2, 4, 5]);
        for seed in [2, 5, 4] {
            record.add(seed, Some(life(seed)));
        }
        let span = |first, last| Span { commit: "def".to_owned(), first, last };
        assert_eq!(record.totals.commit, "abc");
        assert_eq!(record.totals.later, [span(2, 2), span(4, 5)]);
    }

    #[test]
    fn only_seeds_of_this_commit_count_for_a_release() {
        assert_eq!(recorded().continued("abc", true, 1), recorded());
        let anew = recorded().continued("def", true, 1);
        assert_eq!((anew.commit.as_str(), anew.seeds), ("def", 0));
        let mut mixed = recorded();
        mixed.note_commit(2, "def");
        assert_eq!(mixed.continued("abc", true, 1).seeds, 0);
    }

    #[test]
    fn new_record_begins_with_the_given_seed_and_keeps_it() {
        let totals = recorded().continued("def", true, 101);
        let mut record = Record { commit: "def".to_owned(), totals, ..empty() };
        assert_eq!(record.missing(3), [101, 102, 103]);
        for seed in [102, 101] {
            record.add(seed, (seed != 102).then(|| life(seed)));
        }
        record.totals = record.totals.continued("def", true, 1);
        assert_eq!((record.totals.seeds, record.missing(3)), (2, vec![102, 103]));
    }

    #[test]
    fn failed_seed_is_missing_until_it_passes() {
        let mut record = empty();
        for seed in [2, 1, 3] {
            record.add(seed, (seed != 2).then(|| life(seed)));
        }
        assert_eq!(record.missing(5), [2, 4, 5]);
        record.add(2, None);
        assert_eq!((record.missing(3), record.totals.operations), (vec![2], 600));
        record.add(2, Some(life(2)));
        assert_eq!((record.missing(3), record.totals.operations), (vec![], 900));
    }
}
