//! The runs of the matrix: pairs of a workload and a fault, and long runs with several faults.

use std::slice;

use clap::ValueEnum;

use crate::nemesis::{Fault, names};
use crate::workload::Workload;

/// A run of the matrix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) workload: Workload,
    pub(super) faults: &'static [Fault],
    pub(super) is_long: bool,
}

/// The long runs. Each is about a failure that needs many faults, or several at once, to show.
const LONG: [(Workload, &[Fault]); 6] = [
    (Workload::Register, &[Fault::CutOneWay]),
    (Workload::Comments, &[Fault::CutMeta]),
    (Workload::Register, &[Fault::Pause, Fault::Transfer, Fault::CutOne]),
    (Workload::Set, &[Fault::PowerLossAll]),
    (Workload::Sums, &[Fault::Merge, Fault::CutOne]),
    (Workload::Counter, &[Fault::DropResponses]),
];

/// Least duration in seconds of the runs that check totals from an index while ranges and leaders change. The index
/// is repaired or rebuilt after such a change, which takes a part of a short run.
const INDEX_SECONDS_MIN: u64 = 300;

/// The faults of each workload of the Redis port. Behind the port is the native client, which meets all other faults.
const REDIS_FAULTS: [&[Fault]; 4] = [
    &[Fault::Kill],
    &[Fault::CutOne, Fault::CutMajority],
    &[Fault::Split],
    &[Fault::Kill, Fault::CutOneWay, Fault::Split],
];

/// The run of the sample through the Redis port.
const REDIS_SAMPLE: Pair = Pair {
    workload: Workload::Redis,
    faults: &[Fault::Kill, Fault::CutOne, Fault::Split],
    is_long: false,
};

/// The run of the sample about kept totals, with the faults that take them away from a leader.
const DASHBOARD_SAMPLE: Pair = Pair {
    workload: Workload::Dashboard,
    faults: &[Fault::Kill, Fault::Split, Fault::Merge],
    is_long: false,
};

/// All runs but the long ones.
pub(super) fn pairs() -> Vec<Pair> {
    let mut all = native_pairs();
    for faults in REDIS_FAULTS {
        all.extend(Workload::REDIS_PARTS.map(|workload| Pair { workload, faults, is_long: false }));
    }
    all
}

fn native_workloads() -> Vec<Workload> {
    Workload::value_variants().iter().copied().filter(|workload| !workload.is_redis()).collect()
}

fn native_pairs() -> Vec<Pair> {
    pairs_of(&native_workloads())
}

/// Each of `workloads` with every fault. The order spreads both, so that a session that ends early has run each
/// workload and each fault.
fn pairs_of(workloads: &[Workload]) -> Vec<Pair> {
    let faults = Fault::value_variants();
    let pair = |(place, fault): (usize, &'static Fault)| Pair {
        workload: workloads[place % workloads.len()],
        faults: slice::from_ref(fault),
        is_long: false,
    };
    (0..workloads.len()).flat_map(|shift| (shift..).zip(faults).map(pair)).collect()
}

pub(super) fn long_pairs() -> Vec<Pair> {
    let pair = |(workload, faults)| Pair { workload, faults, is_long: true };
    LONG.map(pair).to_vec()
}

/// One run for every fault under which a run can pass, with the workloads in turn, one about kept totals, and one
/// through the Redis port. None has a least duration.
pub(super) fn sample_pairs() -> Vec<Pair> {
    let mut sample: Vec<Pair> = Vec::new();
    let mut workloads = native_workloads();
    workloads.retain(|workload| *workload != DASHBOARD_SAMPLE.workload);
    for pair in pairs_of(&workloads) {
        // In one short run, `kill` may never choose a member of the meta service.
        let is_useful = pair.why_not().is_none() || matches!(pair.faults, [Fault::MetaKill]);
        let is_new = sample.iter().all(|other| other.faults != pair.faults);
        if is_useful && is_new && pair.seconds(0) == 0 {
            sample.push(pair);
        }
    }
    sample.extend([DASHBOARD_SAMPLE, REDIS_SAMPLE]);
    sample
}

impl Pair {
    /// Names of the faults, separated by commas.
    pub(super) fn faults(&self) -> String {
        names(self.faults)
    }

    pub(super) fn name(&self) -> String {
        format!("{} under {}", self.workload.name(), self.faults())
    }

    /// Duration of the run under faults, in seconds, if most runs last for `usual`.
    pub(super) fn seconds(&self, usual: u64) -> u64 {
        use Fault as F;
        let is_of_index = matches!(self.workload, Workload::Sums | Workload::Comments)
            && matches!(self.faults, [F::Kill | F::Split | F::Merge | F::Move | F::Transfer]);
        if is_of_index { usual.max(INDEX_SECONDS_MIN) } else { usual }
    }

    /// Why the matrix does not have this run: another one shows whatever it could show.
    pub(super) fn why_not(&self) -> Option<&'static str> {
        use Fault as F;
        use Workload as W;
        let [fault] = self.faults else { return None };
        let is_of_disk = fault.needs_disks() || matches!(fault, F::Flip | F::Rot | F::SlowDisk);
        match (self.workload, fault) {
            (_, F::MetaKill) => Some("kill also chooses members of the meta service"),
            (_, F::DiskLies) => Some("the store must lose data under it"),
            (workload, F::Coordinator) if !workload.is_transactional() => {
                Some("the workload has no transactions across ranges")
            }
            (W::Append, F::Split) => Some("the workload itself splits ranges all the time"),
            (W::Set | W::Comments | W::Append, F::CutClient | F::DropResponses) => {
                Some("repeated inserts change nothing, and cut-one also interrupts reads")
            }
            (W::Abuse, F::CutMeta | F::ClockJump | F::ClockRate | F::MetaPause) => {
                Some("the limits on sizes do not depend on time or on the meta service")
            }
            (W::Churn, fault) if is_of_disk || fault.needs_clocks() => {
                Some("counter has the same writes under it")
            }
            (W::Bank, fault) if is_of_disk || fault.needs_clocks() => {
                Some("sums has the same transfers under it")
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn sample_has_every_fault_once_and_every_workload() {
        let mut sample = sample_pairs();
        assert_eq!(sample.pop(), Some(REDIS_SAMPLE));
        assert_eq!(sample.pop(), Some(DASHBOARD_SAMPLE));
        for fault in Fault::value_variants() {
            let runs = sample.iter().filter(|pair| pair.faults.contains(fault)).count();
            assert_eq!(runs, usize::from(*fault != Fault::DiskLies), "{fault:?}");
        }
        for workload in native_workloads().iter().filter(|own| **own != Workload::Dashboard) {
            assert!(sample.iter().any(|pair| pair.workload == *workload), "{workload:?}");
        }
        assert!(sample.iter().all(|pair| pair.seconds(10) == 10), "{sample:?}");
    }

    #[test]
    fn redis_workloads_run_under_kills_partitions_and_splits() {
        for workload in Workload::REDIS_PARTS {
            let mut runs = pairs();
            runs.retain(|pair| pair.workload == workload && pair.why_not().is_none());
            for fault in [Fault::Kill, Fault::CutOne, Fault::Split] {
                assert!(
                    runs.iter().any(|pair| pair.faults.contains(&fault)),
                    "{workload:?} {fault:?}"
                );
            }
        }
    }

    #[test]
    fn first_runs_cover_every_workload_and_fault() {
        let runs: Vec<Pair> =
            native_pairs().into_iter().filter(|pair| pair.why_not().is_none()).collect();
        let count = |runs: &[Pair], name: fn(&Pair) -> String| {
            let mut counts = BTreeMap::new();
            runs.iter().for_each(|pair| *counts.entry(name(pair)).or_insert(0) += 1);
            counts
        };
        let workloads = count(&runs, |pair| pair.workload.name().to_owned());
        assert_eq!(workloads.len(), native_workloads().len());
        assert!(workloads.values().all(|faults| *faults >= 14), "{workloads:?}");
        let faults = count(&runs, Pair::faults);
        let first = &runs[..50];
        assert_eq!(count(first, |pair| pair.workload.name().to_owned()).len(), workloads.len());
        assert_eq!(count(first, Pair::faults).len(), faults.len());
    }
}
