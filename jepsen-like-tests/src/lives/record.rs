//! The lives that have run since the code of the cluster changed, in a file: thousands of them take hours.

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
    /// The last commit that changed the code of the cluster.
    commit: String,
    /// All seeds from 1 to this one have run.
    seeds: u64,
    /// Those of them that have not passed.
    #[serde(default)]
    failed: BTreeSet<u64>,
    operations: u64,
    /// Simulated time in seconds.
    simulated_seconds: f64,
    /// Real time in seconds.
    seconds: f64,
    /// Number of faults and of changes by name.
    events: Counts,
}

impl Totals {
    fn add(&mut self, life: Summary) {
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
    totals: Totals,
    /// Lives that ended before one with a smaller seed; `None` if they failed.
    early: BTreeMap<u64, Option<Summary>>,
}

impl Record {
    /// Reads the file in `folder`. Begins again if the code of the cluster has changed since.
    pub fn load(folder: &Path) -> anyhow::Result<Self> {
        let (commit, file) = (tested_commit(folder)?, folder.join(FILE));
        let totals = match std::fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Totals::default(),
            read => serde_json::from_slice(&read?).with_context(|| file.display().to_string())?,
        };
        let is_valid = totals.commit == commit;
        let totals = if is_valid { totals } else { Totals { commit, ..Totals::default() } };
        Ok(Self { file, totals, early: BTreeMap::new() })
    }

    /// The seeds up to `last` that have not passed yet: first those that failed, then those that have not run.
    pub fn missing(&self, last: u64) -> Vec<u64> {
        let failed = self.totals.failed.range(..=last).copied();
        failed.chain(self.totals.seeds + 1..=last).collect()
    }

    /// Adds the life of `seed`, or with `None` its failure.
    pub fn add(&mut self, seed: u64, life: Option<Summary>) {
        if seed > self.totals.seeds {
            self.early.insert(seed, life);
        } else if let Some(life) = life
            && self.totals.failed.remove(&seed)
        {
            self.totals.add(life);
        }
        while let Some(next) = self.early.remove(&(self.totals.seeds + 1)) {
            self.totals.seeds += 1;
            match next {
                Some(life) => self.totals.add(life),
                None => _ = self.totals.failed.insert(self.totals.seeds),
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
        Record { file: PathBuf::new(), totals: Totals::default(), early: BTreeMap::new() }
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
        let Totals { operations, simulated_seconds, events, .. } = record.totals;
        assert_eq!((operations, simulated_seconds, events["kill"]), (1200, 6.0, 8));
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
