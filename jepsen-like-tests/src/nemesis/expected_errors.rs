//! The events of level ERROR that faults cause by design: they ask an operator to look at a disk.

use isotherm_testkit::{LogAlarm, LogAlarmKind};

use super::Fault;

/// A replica or a node found that its data are damaged or incomplete. The first two are causes, which
/// RocksDB names in the errors of whatever needed the data.
const DAMAGE: &[&str] = &[
    "Corruption: ",
    "the data engine takes no writes: ",
    "a file is damaged: check the disk",
    "a node does not start because its data are damaged",
    "a replica cannot be read: have the disk of its node checked",
    "a replica lost log entries that it had acknowledged",
    "the data of this node are damaged: the process ends",
    "the data of this replica is damaged",
    "the log of this replica ends before its applied state",
    "this replica is damaged, and applies no more entries",
    "this replica lost acknowledged log entries",
    "writing the log failed: the process ends",
];
/// A write or a sync failed, perhaps also the one that was to record the damage.
const WRITE_ERROR: &[&str] = &[
    "cannot flush the data: the process ends",
    "the damage cannot be recorded in the data directory",
    "writing the log failed: the process ends",
];
const FULL: &[&str] = &[
    "No space left on device",
    "cannot flush the data: the process ends",
    "disk full except for the last reserve",
    "disk nearly full: only deletes are accepted",
    "writing the log failed: the process ends",
];
const STALL: &[&str] = &["the disk does not respond: transferring leaderships to other nodes"];

/// Whether one of `faults` causes `alarm` by design, or the disk of the machine, if it `has_stalled`. A panic is always a
/// defect.
pub fn is_expected(faults: &[Fault], has_stalled: bool, alarm: &LogAlarm) -> bool {
    let is_named = |texts: &&[&str]| texts.iter().any(|text| alarm.line.contains(text));
    let of_machine = has_stalled.then_some(&STALL);
    alarm.kind == LogAlarmKind::Error
        && faults.iter().flat_map(|f| errors_of(*f)).chain(of_machine).any(is_named)
}

fn errors_of(fault: Fault) -> &'static [&'static [&'static str]] {
    match fault {
        Fault::Flip | Fault::Rot => &[DAMAGE],
        Fault::DiskError => &[DAMAGE, WRITE_ERROR],
        Fault::DiskFull => &[FULL],
        Fault::SlowDisk => &[STALL],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_of_the_injected_faults_are_expected() {
        let alarm = |kind, text: &str| LogAlarm { kind, line: format!("t ERROR x: {text} a=1") };
        let full = alarm(LogAlarmKind::Error, "disk nearly full: only deletes are accepted until");
        assert!(is_expected(&[Fault::Kill, Fault::DiskFull], false, &full));
        assert!(!is_expected(&[Fault::Kill, Fault::Flip], true, &full));
        let other = alarm(LogAlarmKind::Error, "something else");
        assert!(!is_expected(&[Fault::DiskFull], true, &other));
        let panic = LogAlarm { kind: LogAlarmKind::Panic, ..full };
        assert!(!is_expected(&[Fault::DiskFull], true, &panic));
        let stall = alarm(LogAlarmKind::Error, STALL[0]);
        assert!(is_expected(&[Fault::Kill], true, &stall));
        assert!(!is_expected(&[Fault::Kill], false, &stall));
    }
}
