//! Checks that the store stays available. While no fault has an effect, an operation succeeds every second, and
//! a fault interrupts the clients only for as long as the design allows. Writes are also checked alone, because
//! reads go on during most outages of writes. Under a lasting fault of one process, zone or link, each range is checked too.
//!
//! The nemesis injects the next fault only after a write has succeeded, so that a series of faults cannot explain one
//! long outage.

use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use crate::history::Function;
use crate::nemesis::{Fault, FaultOutcome, FaultRecord};
use crate::operation::{Operation, Outcome};
use crate::options::RunOptions;
use crate::probes::SERVED_WITHIN;
use crate::workload::IDLE_PERIOD;

/// Time until others have taken over from a lost process. The design promises 3 s for a range
/// (`RaftTiming::FAST`) and less for the meta service. One more second is for clients that give up an attempt, and
/// for a busy machine.
const FAILOVER_MAX: Duration = Duration::from_secs(4);
/// Time until a cluster serves requests after a restart of a quorum. Nodes wait up to 3 s for the meta service,
/// their replicas do not vote for 1.9 s, and an election takes up to 1.5 s. The rest is for databases that recover on
/// a busy disk.
const RESTART_MAX: Duration = Duration::from_secs(8);
/// Time until a change of a range no longer blocks it. A merge waits up to 2 s for a process that does not respond;
/// without such a process, changes were not noticeable.
const CHANGE_MAX: Duration = Duration::from_secs(2);
/// Longest time without an acknowledged write while no fault has an effect, unless the run allows more for all
/// operations. Writes wait for a disk that other tests use as well.
const WRITES_CALM_MAX: Duration = Duration::from_secs(3);
/// Time until the keys of a transaction are free after its coordinator has stopped, if its ranges have leaders.
const RELEASE_MAX: Duration = Duration::from_secs(3);

/// How long a fault may interrupt all clients.
#[derive(Debug, Clone, Copy)]
enum Interruption {
    /// For this long after its start, however long it lasts: the other processes take over.
    SinceStart(Duration),
    /// Until it is undone and for this long afterwards: it may stop a quorum.
    SinceEnd(Duration),
    /// Until the healthy processes must have taken over, and for this long after its end, when the others return.
    AtBothEnds(Duration),
}

/// The longest interruption by each fault.
fn longest_interruption(fault: Fault, meta_nodes: usize) -> Interruption {
    use Fault as F;
    use Interruption::{AtBothEnds, SinceEnd, SinceStart};
    match fault {
        // Writes need the meta service, whose only member is replaced by none.
        F::MetaKill | F::MetaPause | F::CutMeta | F::ClockRate if meta_nodes == 1 => {
            SinceEnd(RESTART_MAX)
        }
        F::Kill | F::Pause | F::MetaKill | F::MetaPause | F::Flip | F::Rot => {
            SinceStart(FAILOVER_MAX)
        }
        F::CutOne | F::CutMajority | F::CutOneWay | F::CutMeta | F::ClockRate => {
            SinceStart(FAILOVER_MAX)
        }
        F::Split | F::Merge | F::Transfer | F::Move | F::Drain => SinceStart(CHANGE_MAX),
        F::ClockJump | F::Coordinator => SinceStart(Duration::ZERO),
        F::CutRing | F::SlowLink | F::LossyLink | F::SlowDisk => AtBothEnds(FAILOVER_MAX),
        // The clients of the workload have connections of their own, and so a share of their own.
        F::Overload => SinceStart(FAILOVER_MAX),
        // These can disturb a leader at any moment, again and again.
        F::DiskError | F::DiskFull => SinceEnd(FAILOVER_MAX),
        // A leader that only clients cannot reach is not replaced, and TCP retransmits after growing pauses.
        F::CutClient | F::BlackHole | F::DropResponses => SinceEnd(RESTART_MAX),
        // It ends when every range has served through every node.
        F::Swap => SinceEnd(FAILOVER_MAX),
        F::KillAll | F::PowerLoss | F::PowerLossAll | F::DiskLies => SinceEnd(RESTART_MAX),
    }
}

/// A time without an acknowledged operation, or without an acknowledged write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// Start, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// Length in milliseconds.
    pub ms: u64,
    /// The last fault that can have caused it.
    pub fault: Option<Fault>,
}

/// The time in which a fault, or a stall of the machine's disk, may interrupt all clients, in milliseconds since the start of the run.
#[derive(Debug, Clone, Copy)]
struct Excuse {
    from_ms: u64,
    until_ms: u64,
    fault: Option<Fault>,
}

impl Excuse {
    fn of(record: &FaultRecord, meta_nodes: usize) -> Vec<Self> {
        if matches!(record.outcome, FaultOutcome::Skipped(_)) {
            return Vec::new();
        }
        let (start, end) = (record.at_ms, record.until_ms);
        let excuse = |from_ms, until_ms| Self { from_ms, until_ms, fault: Some(record.fault) };
        match longest_interruption(record.fault, meta_nodes) {
            Interruption::SinceStart(longest) => vec![excuse(start, start + millis(longest))],
            Interruption::SinceEnd(longest) => vec![excuse(start, end + millis(longest))],
            Interruption::AtBothEnds(longest) => vec![
                excuse(start, end.min(start + millis(SERVED_WITHIN))),
                excuse(end, end + millis(longest)),
            ],
        }
    }

    /// All processes of a run share one disk, so none can take over.
    fn of_stall(stall: &Range<u64>) -> Self {
        Self { from_ms: stall.start, until_ms: stall.end, fault: None }
    }
}

/// The longest gap between two acknowledged writes under `faults`, and a violation if clients were interrupted for
/// longer than allowed. `disk_stalls` are those of the machine, which the test has measured beside the cluster.
pub(crate) fn check(
    options: &RunOptions,
    operations: &[Operation],
    faults: &[FaultRecord],
    disk_stalls: &[Range<u64>],
) -> (Gap, Result<(), String>) {
    let of_faults = faults.iter().flat_map(|fault| Excuse::of(fault, options.meta_nodes));
    let has_transactions = options.workload.is_transactional() || options.workload.is_redis();
    let release_ms = if has_transactions { millis(RELEASE_MAX) } else { 0 };
    let of_faults = of_faults.map(|e| Excuse { until_ms: e.until_ms + release_ms, ..e });
    let mut excuses: Vec<_> = of_faults.chain(disk_stalls.iter().map(Excuse::of_stall)).collect();
    excuses.sort_by_key(|excuse| excuse.from_ms);
    let idle_period = if options.pace.idle_periods { IDLE_PERIOD } else { Duration::ZERO };
    // With this fault a coordinator can stop at any time, and so can the first one after it.
    let stall = if options.nemesis.contains(&Fault::Coordinator) {
        RELEASE_MAX * 2
    } else {
        Duration::ZERO
    };
    let check_gaps = |gaps: &[Gap], what: &str, calm_max: Duration| {
        let unexplained = gaps.iter().map(|gap| (unexplained_ms(gap, &excuses), gap));
        match unexplained.max_by_key(|(ms, _)| *ms) {
            Some((ms, gap)) if ms > millis(calm_max + idle_period + stall) => {
                Err(violation(what, ms, gap))
            }
            _ => Ok(()),
        }
    };
    let all = gaps(operations, |_| true, options.seconds, &excuses);
    // A step of an operator can succeed without a write to any range.
    let of_writes =
        gaps(operations, |f| !f.is_read() && f != Function::Operate, options.seconds, &excuses);
    let checked = faults
        .iter()
        .try_for_each(|record| check_ranges(record, disk_stalls))
        .and_then(|()| check_gaps(&all, "operation", options.calm_max))
        .and_then(|()| check_gaps(&of_writes, "write", options.calm_max.max(WRITES_CALM_MAX)));
    (of_writes.into_iter().max_by_key(|gap| gap.ms).unwrap_or_default(), checked)
}

/// Checks that every range served under the fault of `record`, if that was a lasting one.
fn check_ranges(record: &FaultRecord, disk_stalls: &[Range<u64>]) -> Result<(), String> {
    let FaultRecord { at_ms, fault, target, probed, .. } = record;
    for probe in probed.iter().flat_map(|probed| &probed.late) {
        let (from, until) = (at_ms + probe.from_ms, at_ms + probe.until_ms);
        let stalled =
            disk_stalls.iter().map(|s| s.end.min(until).saturating_sub(s.start.max(from)));
        if probe.is_late(stalled.sum()) {
            return Err(format!("under {} at {at_ms} ms ({target}), {probe}", fault.name()));
        }
    }
    Ok(())
}

/// All gaps between acknowledged operations whose kind `counts`, in the time in which clients worked. That time began
/// with the first operation.
fn gaps(
    operations: &[Operation],
    counts: fn(Function) -> bool,
    seconds: u64,
    excuses: &[Excuse],
) -> Vec<Gap> {
    let from = operations.first().map_or(0, |first| first.invoked / 1_000_000);
    let until = from + seconds * 1000;
    let ok = operations.iter().filter(|o| o.outcome == Outcome::Ok && counts(o.f));
    let mut times: Vec<u64> =
        ok.map(|operation| operation.completed / 1_000_000).filter(|at| *at < until).collect();
    times.extend([from, until]);
    times.sort_unstable();
    let gap = |pair: &[u64]| {
        let (start, end) = (pair[0], pair[1]);
        let causes = excuses.iter().filter(|e| e.from_ms < end && start < e.until_ms);
        let fault = causes.filter_map(|excuse| excuse.fault).next_back();
        Gap { at_ms: start, ms: end - start, fault }
    };
    times.windows(2).map(gap).collect()
}

/// Longest part of `gap` that no fault explains; `excuses` are ordered by their start.
fn unexplained_ms(gap: &Gap, excuses: &[Excuse]) -> u64 {
    let (mut reached, end, mut longest) = (gap.at_ms, gap.at_ms + gap.ms, 0);
    for excuse in excuses.iter().filter(|excuse| excuse.from_ms < end) {
        longest = longest.max(excuse.from_ms.saturating_sub(reached));
        reached = reached.max(excuse.until_ms);
    }
    longest.max(end.saturating_sub(reached))
}

fn violation(what: &str, unexplained_ms: u64, gap: &Gap) -> String {
    let Gap { at_ms, ms, .. } = gap;
    let cause = match gap.fault {
        Some(fault) => format!("{unexplained_ms} ms more than {} explains", fault.name()),
        None => "without a fault".to_owned(),
    };
    format!("no {what} was acknowledged for {ms} ms from {at_ms} ms on, {cause}")
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::check::testing::history;
    use crate::nemesis::Probed;
    use crate::operation::pair;
    use crate::probes::Probe;
    use crate::workload::Workload;

    /// Checks a run of 20 s in which an operation succeeds every 100 ms. `f_at` returns its kind, or `None` for a time
    /// without one.
    fn checked(
        f_at: impl Fn(u64) -> Option<&'static str>,
        faults: &[FaultRecord],
        disk_stalls: &[Range<u64>],
    ) -> (Gap, Result<(), String>) {
        let event = |kind: &str, f: &str, at_ms: u64| {
            let time = at_ms * 1_000_000;
            format!(r#"{{"process":0,"type":"{kind}","f":"{f}","key":"k","time":{time}}}"#)
        };
        let times = (0..20_000).step_by(100).filter_map(|at| Some((f_at(at)?, at)));
        let lines: Vec<String> =
            times.flat_map(|(f, at)| [event("invoke", f, at), event("ok", f, at)]).collect();
        let operations = pair(&history(&lines.join("\n"))).unwrap();
        check(&RunOptions::new(Workload::Register, &[], 20, 1), &operations, faults, disk_stalls)
    }

    /// Checks a run of writes, without any operation from `from_ms` to `until_ms`.
    fn with_gap(from_ms: u64, until_ms: u64, faults: &[FaultRecord]) -> (Gap, Result<(), String>) {
        checked(|at| (at <= from_ms || at >= until_ms).then_some("write"), faults, &[])
    }

    fn fault(fault: Fault, at_ms: u64, until_ms: u64) -> FaultRecord {
        FaultRecord {
            at_ms,
            until_ms,
            fault,
            target: String::new(),
            outcome: FaultOutcome::Installed,
            probed: None,
        }
    }

    #[test]
    fn second_without_success_or_fault_is_rejected() {
        assert_eq!(with_gap(5000, 5900, &[]).1, Ok(()));
        let (gap, checked) = with_gap(5000, 6200, &[]);
        assert_eq!(gap, Gap { at_ms: 5000, ms: 1200, fault: None });
        assert!(checked.unwrap_err().contains("1200 ms from 5000 ms on, without a fault"));
        assert!(with_gap(18_000, 20_000, &[]).1.is_err(), "at the end");
    }

    #[test]
    fn reads_do_not_hide_an_outage_of_writes() {
        let only_reads_until =
            |until_ms| move |at| Some(if at > 5000 && at < until_ms { "read" } else { "write" });
        let cut = [fault(Fault::CutMeta, 5000, 15_000)];
        assert_eq!(checked(only_reads_until(9000), &cut, &[]).1, Ok(()));
        let (gap, checked) = checked(only_reads_until(15_000), &cut, &[]);
        assert_eq!(gap.ms, 10_000);
        assert!(checked.unwrap_err().contains("no write was acknowledged for 10000 ms"));
    }

    #[test]
    fn stall_of_the_disk_of_the_machine_explains_only_its_own_time() {
        let until = |until_ms| move |at| (at <= 5000 || at >= until_ms).then_some("write");
        let stalls = [5000..6000, 6100..8000];
        assert_eq!(checked(until(8500), &[], &stalls).1, Ok(()));
        assert!(checked(until(9500), &[], &stalls).1.is_err());
    }

    #[test]
    fn gap_is_allowed_for_as_long_as_its_fault_explains() {
        let pause = [fault(Fault::Pause, 5000, 11_000)];
        assert_eq!(with_gap(5000, 9000, &pause).1, Ok(()));
        let (gap, checked) = with_gap(5000, 11_500, &pause);
        assert_eq!(gap.fault, Some(Fault::Pause));
        assert!(checked.unwrap_err().contains("more than pause explains"));
        // All processes were down, so the time counts from their restart.
        let kill = [fault(Fault::KillAll, 5000, 11_000)];
        assert_eq!(with_gap(5000, 15_000, &kill).1, Ok(()));
        let mut skipped = fault(Fault::KillAll, 5000, 11_000);
        skipped.outcome = FaultOutcome::Skipped("not now".to_owned());
        assert!(with_gap(5000, 15_000, &[skipped]).1.is_err());
    }

    #[test]
    fn partition_of_a_minority_explains_only_a_failover() {
        let cut = [fault(Fault::CutOne, 5000, 13_000)];
        assert_eq!(with_gap(5000, 9000, &cut).1, Ok(()));
        assert!(with_gap(5000, 13_000, &cut).1.is_err());
    }

    #[test]
    fn slow_link_explains_ten_seconds_however_long_it_lasts() {
        let slow = [fault(Fault::SlowLink, 1000, 17_000)];
        assert_eq!(with_gap(1000, 11_000, &slow).1, Ok(()));
        assert!(with_gap(1000, 17_000, &slow).1.is_err());
        assert!(with_gap(1000, 9000, &[fault(Fault::SlowLink, 1000, 2000)]).1.is_err());
    }

    #[test]
    fn other_ranges_do_not_hide_one_that_is_late() {
        let range = "r7".to_owned();
        let late = vec![Probe { range, from_ms: 0, until_ms: 12_000, served: true, error: None }];
        let probed = Some(Probed { served_after_ms: 12_000, late });
        let slow = [FaultRecord { probed, ..fault(Fault::SlowLink, 1000, 17_000) }];
        let with_stalls = |stalls: &[Range<u64>]| checked(|_| Some("write"), &slow, stalls).1;
        assert!(with_stalls(&[]).unwrap_err().contains("r7 was not read and written"));
        assert_eq!(with_stalls(&[2000..3000, 4000..5500]), Ok(()));
        assert!(with_stalls(&[2000..3000, 14_000..18_000]).is_err());
    }

    #[test]
    fn later_fault_does_not_explain_the_time_before_it() {
        let late = fault(Fault::Kill, 7000, 8000);
        assert!(with_gap(5000, 8000, std::slice::from_ref(&late)).1.is_err());
        assert_eq!(with_gap(5000, 8000, &[fault(Fault::Kill, 4000, 4100), late]).1, Ok(()));
    }
}
