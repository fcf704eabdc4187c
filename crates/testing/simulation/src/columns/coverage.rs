//! What the nodes have done with columns. A longer run in which that is too little proves nothing about them, and fails.

use anyhow::ensure;
use isotherm_jepsen::counters::sum;
use isotherm_jepsen::lives::{Counts, Summary};
use isotherm_telemetry::MetricsHandle;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

const READER: &str = "reader of columns";
/// The name of an event, its series, and its least number in a thousand lives with a reader. These are low, so that
/// chance fails no run of any kind.
const EVENTS: [(&str, &str, u64); 12] = [
    ("row from stored columns", "isotherm_column_disk_rows_total", 200),
    ("patch of a stored chunk", "isotherm_column_patches_total", 1000),
    ("chunk stored from rows", r#"isotherm_column_builds_total{from="rows"}"#, 1000),
    ("chunk stored from patches", r#"isotherm_column_builds_total{from="patches"}"#, 100),
    ("sample of a stored chunk", "isotherm_column_disk_samples_total", 1000),
    ("sample of a cached chunk", "isotherm_column_samples_total", 200),
    ("chunk dropped with its rows", r#"isotherm_column_drops_total{reason="removed"}"#, 10),
    ("chunk dropped as damaged", r#"isotherm_column_drops_total{reason="unusable"}"#, 1),
    ("answer of a kept total", r#"isotherm_aggregate_parts_total{by="kept"}"#, 500),
    ("change of a kept total", "isotherm_kept_total_changes_total", 500),
    ("sample of a kept total", "isotherm_kept_total_samples_total", 100),
    // Only lives with full disks have it.
    ("chunk dropped for space", r#"isotherm_column_drops_total{reason="no_space"}"#, 0),
];
/// A run with fewer lives with a reader has no minimums.
const LIVES_MIN: u64 = 9;

static HAS_READER: AtomicBool = AtomicBool::new(false);

pub(super) fn note_reader() {
    HAS_READER.store(true, Ordering::Relaxed);
}

/// Adds the numbers of this life to its events. Fails if a node has found a difference: it repairs that, and in some lives
/// its error in the log does not count.
pub fn check_and_count(mut life: Summary) -> anyhow::Result<Summary> {
    let metrics = MetricsHandle::install().render();
    let mismatches = sum(&metrics, "isotherm_index_mismatches_total");
    ensure!(
        mismatches == 0,
        "columns, indexes or kept totals have differed from the rows {mismatches} times"
    );
    let counts = EVENTS.into_iter().map(|(name, series, _)| (name, sum(&metrics, series)));
    for (name, count) in counts.chain([(READER, u64::from(HAS_READER.load(Ordering::Relaxed)))]) {
        if count > 0 {
            life.events.insert(name.to_owned(), count);
        }
    }
    Ok(life)
}

/// The part of the summed events of a run that concerns columns.
pub struct ColumnCoverage<'a>(pub &'a Counts);

impl ColumnCoverage<'_> {
    /// The events that were too rare.
    pub fn thin(&self) -> Vec<&'static str> {
        let rows = self.rows().into_iter();
        rows.filter(|(_, count, least)| count < least).map(|(name, ..)| name).collect()
    }

    /// Name, number and minimum of each event.
    fn rows(&self) -> [(&'static str, u64, u64); EVENTS.len()] {
        let count = |name: &str| self.0.get(name).copied().unwrap_or(0);
        let lives = if count(READER) < LIVES_MIN { 0 } else { count(READER) };
        EVENTS.map(|(name, _, least)| (name, count(name), least * lives / 1000))
    }
}

impl fmt::Display for ColumnCoverage<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = self.rows().into_iter().filter(|(_, count, least)| count + least > 0);
        rows.try_for_each(|(name, count, least)| {
            writeln!(f, "{name:<32}{count:>9}  at least {least}")
        })
    }
}
