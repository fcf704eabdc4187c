//! Rules about disks and CPU.

use super::evidence::Evidence;
use super::finding::{Cause, Finding, node_names, percent, time};
use crate::registry::NodeActivity;
use isotherm_types::load::CpuPool;

/// A sync that takes this long is slow.
const SLOW_SYNC_MS: f64 = 20.0;
/// A sync that takes this long is slow if it also takes [`UNUSUAL_FACTOR`] times as long as on other nodes.
const UNUSUAL_SYNC_MS: f64 = 5.0;
const UNUSUAL_FACTOR: f64 = 4.0;
/// A write that has not ended counts from this time on. A shorter one can be an exception.
const HANGING_MS: u64 = 1000;
/// A quota stops the thread that syncs, too, for up to about this long.
const QUOTA_PAUSE_MS: f64 = 200.0;
/// A quota matters if it stops a node in this part of its periods.
const THROTTLED_SHARE: f64 = 0.25;
/// Fewer periods say too little.
const THROTTLED_PERIODS_MIN: u64 = 5;
/// CPU is used up from this part on.
const BUSY_SHARE: f64 = 0.9;

/// The part of its periods in which the quota has stopped a node, if that matters.
pub(super) fn throttled_share(node: &NodeActivity) -> Option<f64> {
    let (throttled, periods) = (node.activity.throttled_periods, node.activity.quota_periods);
    let share = throttled as f64 / periods.max(1) as f64;
    (throttled >= THROTTLED_PERIODS_MIN && share >= THROTTLED_SHARE).then_some(share)
}

/// The machine of a node, if all of its cores are busy.
pub(super) fn busy_machine_of(node: &NodeActivity) -> Option<CpuPool> {
    node.heartbeat.machine.filter(|machine| machine.busy_cores >= BUSY_SHARE * machine.cores)
}

pub(super) fn cpu_quota(evidence: &Evidence) -> Option<Finding> {
    let throttled: Vec<_> =
        evidence.nodes.iter().filter_map(|node| Some((node, throttled_share(node)?))).collect();
    let (node, share) = throttled
        .iter()
        .max_by(|(_, a), (_, b)| a.total_cmp(b))
        .filter(|_| evidence.has_requests())?;
    let others = throttled.iter().map(|(other, _)| other.id).filter(|other| *other != node.id);
    let also = match throttled.len() {
        1 => String::new(),
        _ => format!(" The same holds for {}.", node_names(others)),
    };
    let what = format!(
        "The CPU quota of {}, {:.2} cores, is used up: the kernel stops the node in {} of its periods.{also}",
        node.id,
        node.heartbeat.capacity_cores,
        percent(*share)
    );
    let remedy = "Raise the CPU limit of its container or service, or add nodes.";
    Some(Finding::new(Cause::CpuQuota, Some(node.id), what, remedy))
}

pub(super) fn busy_machine(evidence: &Evidence) -> Option<Finding> {
    let busy = evidence.nodes.iter().filter_map(|node| Some((node, busy_machine_of(node)?)));
    let (node, machine) = busy
        .max_by_key(|(node, _)| node.activity.requests().micros)
        .filter(|_| evidence.has_requests())?;
    let shares_it =
        |other: &&NodeActivity| other.heartbeat.machine.is_some_and(|own| own.id == machine.id);
    let sharing = evidence.nodes.iter().filter(shares_it);
    let used: f64 = sharing.clone().map(|other| other.heartbeat.load).sum();
    let what = format!(
        "The machine of {} is {} busy, and nodes use {used:.1} of its {:.0} cores.",
        node_names(sharing.map(|other| other.id)),
        percent(machine.busy_cores / machine.cores),
        machine.cores
    );
    let remedy = match used < machine.cores / 2.0 {
        true => "Move the other programs to another machine.",
        false => "Give it more cores, or add nodes on other machines.",
    };
    Some(Finding::new(Cause::BusyMachine, Some(node.id), what, remedy))
}

fn sync_ms(node: &NodeActivity) -> f64 {
    let hanging_ms = Some(node.heartbeat.log_waiting_ms).filter(|ms| *ms >= HANGING_MS);
    node.activity.syncs.mean_ms().max(hanging_ms.unwrap_or(0) as f64)
}

pub(super) fn slow_disk(evidence: &Evidence) -> Option<Finding> {
    let is_telling = |node: &&NodeActivity| match throttled_share(node) {
        Some(_) => sync_ms(node) > QUOTA_PAUSE_MS,
        None => sync_ms(node) > 0.0,
    };
    let mut nodes: Vec<_> =
        evidence.nodes.iter().filter(is_telling).map(|node| (node.id, sync_ms(node))).collect();
    nodes.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    let (&(node, slowest), others) = nodes.split_first()?;
    let usual = others.get(others.len() / 2).map(|(_, ms)| *ms);
    let is_unusual =
        |ms: f64| usual.is_some_and(|usual| ms >= UNUSUAL_SYNC_MS.max(UNUSUAL_FACTOR * usual));
    let is_slow = |ms: f64| ms >= SLOW_SYNC_MS || is_unusual(ms);
    if !is_slow(slowest) || !(evidence.has_requests() || slowest >= HANGING_MS as f64) {
        return None;
    }
    let slow = node_names(others.iter().filter(|(_, ms)| is_slow(*ms)).map(|(other, _)| *other));
    let also = if slow.is_empty() { slow } else { format!(" It is also slow on {slow}.") };
    let (compared, remedy) = match usual.filter(|_| is_unusual(slowest)) {
        Some(usual) => (
            format!(", and {} on other nodes", time(usual)),
            format!(
                "Check that disk and what else uses it. Meanwhile, `isotherm node drain {node}` moves its leaders away."
            ),
        ),
        None => (
            String::new(),
            "Check the disks and what else uses them: every write waits for a sync.".to_owned(),
        ),
    };
    let what = format!(
        "The disk of {node} is slow: a sync of its log takes {}{compared}.{also}",
        time(slowest)
    );
    Some(Finding::new(Cause::SlowDisk, Some(node), what, remedy))
}

pub(super) fn full_disk(evidence: &Evidence) -> Option<Finding> {
    let refusing = evidence
        .node_with_most(|activity| activity.refused_disk_full)
        .filter(|_| evidence.all.refused_disk_full > 0)?;
    // A leader also refuses writes for which its followers have no room.
    let full: Vec<_> =
        evidence.nodes.iter().filter(|node| node.heartbeat.read_only).map(|node| node.id).collect();
    let full = if full.is_empty() { vec![refusing.id] } else { full };
    let what = format!(
        "Writes are refused, because the disk is nearly full on {}.",
        node_names(full.iter().copied())
    );
    Some(Finding::new(
        Cause::FullDisk,
        full.first().copied(),
        what,
        "Free space, delete keys, or add nodes.",
    ))
}
