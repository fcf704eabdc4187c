//! One cell of the matrix.

use serde::{Deserialize, Serialize};

use super::pairs::Pair;
use crate::nemesis::FaultOutcome;
use crate::report::Report;

/// Least number of injected faults with which a long run passes.
const LONG_FAULTS_MIN: usize = 50;

/// How the run of a cell ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CellVerdict {
    Passed,
    Failed,
    /// The machine cannot inject the fault.
    Skipped,
}

/// The result of a cell, and a line of the file with all results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cell {
    /// Name of the workload.
    pub(super) workload: String,
    /// Names of the faults, separated by commas.
    pub(super) fault: String,
    /// Whether this is one of the long runs.
    pub(super) long: bool,
    pub(super) verdict: CellVerdict,
    /// Why the run failed or was skipped.
    pub(super) reason: Option<String>,
    /// Number of operations in the history.
    pub(super) operations: usize,
    /// Number of faults that were injected.
    pub(super) faults: usize,
    /// Longest time without an acknowledged write.
    pub(super) longest_gap_ms: u64,
    /// Duration under faults.
    pub(super) seconds: u64,
    pub(super) seed: u64,
    /// Last commit that changed the code of the cluster.
    pub(super) commit: String,
    /// Whether the cluster used certificates.
    #[serde(default)]
    pub(super) secure: bool,
}

/// What a session tests.
#[derive(Debug, Clone)]
pub(super) struct Tested {
    /// Last commit that changed the code of the cluster.
    pub(super) commit: String,
    /// Whether the clusters use certificates.
    pub(super) secure: bool,
    /// Whether results of other commits are ignored.
    pub(super) this_commit: bool,
}

impl Cell {
    pub(super) fn new(pair: &Pair, report: &Report, tested: &Tested) -> Self {
        let faults = report.faults.iter().filter(|f| f.outcome == FaultOutcome::Installed).count();
        let mut reason = report.reason.clone();
        let verdict = match (report.skipped, report.valid) {
            (true, _) => CellVerdict::Skipped,
            (false, true) if pair.is_long && faults < LONG_FAULTS_MIN => {
                reason = Some(format!("only {faults} faults; a long run needs {LONG_FAULTS_MIN}"));
                CellVerdict::Failed
            }
            (false, true) => CellVerdict::Passed,
            (false, false) => CellVerdict::Failed,
        };
        Self {
            workload: pair.workload.name().to_owned(),
            fault: pair.faults(),
            long: pair.is_long,
            verdict,
            reason,
            operations: report.ops,
            faults,
            longest_gap_ms: report.longest_gap.ms,
            seconds: report.seconds,
            seed: report.seed,
            commit: tested.commit.clone(),
            secure: tested.secure,
        }
    }

    pub(super) fn is_of(&self, pair: &Pair) -> bool {
        self.workload == pair.workload.name()
            && self.fault == pair.faults()
            && self.long == pair.is_long
    }

    /// Whether a session looks at this result at all.
    pub(super) fn is_relevant(&self, tested: &Tested) -> bool {
        !tested.this_commit || self.commit == tested.commit
    }

    /// Whether this result makes a run of `seconds` unnecessary. A failure of the same commit does so as well, however
    /// short it was: another run that passes would only hide it. A run with certificates also counts for a session
    /// without them, but not the other way round.
    pub(super) fn counts(&self, tested: &Tested, seconds: u64) -> bool {
        let is_enough = match self.verdict {
            CellVerdict::Passed => self.seconds >= seconds && (self.secure || !tested.secure),
            CellVerdict::Failed => self.commit == tested.commit,
            CellVerdict::Skipped => false,
        };
        self.is_relevant(tested) && is_enough
    }
}
