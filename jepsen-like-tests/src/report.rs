//! The result of a run: one JSON line.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use serde::Serialize;

use crate::availability::Gap;
use crate::hot_reads::HotReads;
use crate::nemesis::FaultRecord;
use crate::operation::Counts;
use crate::options::RunOptions;
use crate::stored_columns::StoredColumns;

/// The result of a run. The fields that readers need most come first in the JSON line.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// Name of the workload.
    pub workload: &'static str,
    /// Names of the requested faults, separated by commas.
    pub nemesis: String,
    /// Seed of the fault schedule and of the clients.
    pub seed: u64,
    /// Duration of the run under faults, in seconds.
    pub seconds: u64,
    /// Number of operations in the history, including the final reads.
    pub ops: usize,
    /// Number of applied operations.
    pub ok: usize,
    /// Number of applied operations by kind.
    pub ok_by_function: BTreeMap<&'static str, u64>,
    /// Number of operations that were certainly not applied.
    pub fail: usize,
    /// Number of operations with an unknown outcome.
    pub info: usize,
    /// The reads under faults that shared a request or went through a relay, if the workload has hot keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hot_reads: Option<HotReads>,
    /// What the nodes have done with stored columns under faults, if the workload reads columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_columns: Option<StoredColumns>,
    /// The answers that kept totals have given under faults, one for each range, if the workload has totals in SQL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_answers: Option<u64>,
    /// What the watchers have compared, if there were any.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub watches: BTreeMap<String, u64>,
    /// Whether every check passed. Never true for a run that was skipped.
    pub valid: bool,
    /// Whether the checker could not decide; then the run is not valid, and no violation was found either.
    pub undecided: bool,
    /// The first check that failed, or why the run was skipped.
    pub reason: Option<String>,
    /// Whether the run was skipped because this machine cannot inject the faults.
    pub skipped: bool,
    /// Time from the end of the last fault until the cluster was ready, in milliseconds.
    pub ready_ms: u64,
    /// Longest time without an acknowledged write under faults.
    pub longest_gap: Gap,
    /// Faults in the order in which they were injected.
    pub faults: Vec<FaultRecord>,
    /// Times in which a sync of the test itself hung, in milliseconds since the start of the run.
    pub disk_stalls: Vec<Range<u64>>,
    /// Folder with the history and the logs of a run that failed.
    pub kept: Option<PathBuf>,
    /// Command line that repeats the run.
    pub reproduce: String,
}

impl Report {
    /// The report before the run, with the settings only.
    pub(crate) fn new(options: &RunOptions) -> Self {
        Self {
            workload: options.workload.name(),
            nemesis: options.nemesis_names(),
            seed: options.seed,
            seconds: options.seconds,
            ops: 0,
            ok: 0,
            ok_by_function: BTreeMap::new(),
            fail: 0,
            info: 0,
            hot_reads: None,
            stored_columns: None,
            kept_answers: None,
            watches: BTreeMap::new(),
            valid: false,
            undecided: false,
            reason: None,
            skipped: false,
            ready_ms: 0,
            longest_gap: Gap::default(),
            faults: Vec::new(),
            disk_stalls: Vec::new(),
            kept: None,
            reproduce: options.command_line(),
        }
    }

    pub(crate) fn count(&mut self, counts: Counts) {
        let Counts { ops, ok, fail, info } = counts;
        (self.ops, self.ok, self.fail, self.info) = (ops, ok, fail, info);
    }

    /// The JSON line.
    pub fn line(&self) -> String {
        serde_json::to_string(self).expect("a report has only fields that JSON can represent")
    }
}
