//! Where the time of requests goes, if no rule has found a cause.

use super::evidence::Evidence;
use super::finding::{Cause, Finding, node_names, time};
use crate::registry::{NodeActivity, RECENT};
use isotherm_types::activity::Histogram;

/// Reads and writes are slow from this median on, or from this p99.
const SLOW_MEDIAN_MS: f64 = 20.0;
const SLOW_P99_MS: f64 = 250.0;

fn is_slow(latencies: &Histogram) -> bool {
    latencies.quantile_ms(0.5) >= SLOW_MEDIAN_MS || latencies.quantile_ms(0.99) >= SLOW_P99_MS
}

fn percentiles(latencies: &Histogram) -> String {
    format!(
        "{} at the median and {} at p99",
        time(latencies.quantile_ms(0.5)),
        time(latencies.quantile_ms(0.99))
    )
}

pub(super) fn slowest_stage(evidence: &Evidence) -> Finding {
    let all = &evidence.all;
    let slow_writes =
        evidence.node_with_most(|of| of.writes.timed().micros).filter(|_| is_slow(&all.writes));
    let slow_reads =
        evidence.node_with_most(|of| of.reads.timed().micros).filter(|_| is_slow(&all.reads));
    // Reads wait for the writes of their keys, so those come first.
    if let Some(node) = slow_writes {
        let (cause, stage, remedy) = write_stage(node);
        let what = format!(
            "Writes take {} on {}, most of it {stage}.",
            percentiles(&node.activity.writes),
            node.id
        );
        return Finding::new(cause, Some(node.id), what, remedy);
    }
    if let Some(node) = slow_reads {
        let what = format!("Reads take {} on {}.", percentiles(&node.activity.reads), node.id);
        let remedy = "`isotherm get KEY --trace` shows whether they wait for writes, for a quorum or for the disk.";
        return Finding::new(Cause::Reads, Some(node.id), what, remedy);
    }
    if !evidence.unreported.is_empty() {
        let what = format!(
            "The latencies on {} are not known.",
            node_names(evidence.unreported.iter().copied())
        );
        return Finding::new(Cause::Unknown, None, what, "Upgrade the software of these nodes.");
    }
    if evidence.nodes.is_empty() {
        let what = "No node has reported to this meta leader yet.".to_owned();
        return Finding::new(Cause::Unknown, None, what, "Ask again in some seconds.");
    }
    let kinds = [("reads", &all.reads), ("writes", &all.writes), ("queries", &all.queries)];
    let most = kinds
        .into_iter()
        .filter(|(_, of)| of.timed().count > 0)
        .max_by_key(|(_, of)| of.timed().micros);
    let what = match (most, evidence.node_with_most(|of| of.writes.timed().micros)) {
        (Some(("writes", writes)), Some(node)) => {
            format!(
                "Nothing is slow: writes take {}, most of it {}.",
                percentiles(writes),
                write_stage(node).1
            )
        }
        (Some((kind, latencies)), _) => {
            format!("Nothing is slow: {kind} take {}.", percentiles(latencies))
        }
        (None, _) if all.errors > 0 || all.refusals() > 0 => {
            let what = format!(
                "All requests of the last {} seconds have failed or were refused.",
                RECENT.as_secs()
            );
            return Finding::new(
                Cause::Unknown,
                None,
                what,
                "See the errors of the clients, and `isotherm status`.",
            );
        }
        (None, _) => format!(
            "Nothing is slow: no read, write or query has ended in the last {} seconds.",
            RECENT.as_secs()
        ),
    };
    Finding::new(Cause::None, None, what, "")
}

/// The stage that takes most of the time of a write on `node`: its cause, its words, and its remedy.
fn write_stage(node: &NodeActivity) -> (Cause, String, &'static str) {
    let activity = &node.activity;
    let (timestamp, commit) = (activity.timestamps.mean_ms(), activity.commits.mean_ms());
    let rest = activity.writes.timed().mean_ms() - timestamp - commit;
    if rest > timestamp.max(commit) {
        let stage =
            "in the queue of their range or in the further steps of transactions".to_owned();
        (
            Cause::Queue,
            stage,
            "Send fewer writes at a time, or add nodes. `isotherm hot` shows the busiest ranges.",
        )
    } else if timestamp > commit {
        let stage = "in the wait for a timestamp".to_owned();
        (
            Cause::Timestamps,
            stage,
            "Check the CPU of the meta members, and the network among them and to the nodes.",
        )
    } else {
        let stage = format!(
            "in replication, where a sync of the log takes {}",
            time(activity.syncs.mean_ms())
        );
        (
            Cause::Replication,
            stage,
            "Check the network between the nodes. `isotherm put KEY VALUE --trace` times each stage.",
        )
    }
}
