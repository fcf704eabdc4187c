//! Rules about the keys, ranges and queries that cause the load.

use super::evidence::{Evidence, HottestRange};
use super::finding::{Cause, Finding, percent, time};
use super::resources::{busy_machine_of, throttled_share};
use crate::problems::quoted;
use crate::registry::NodeActivity;
use isotherm_types::Key;
use isotherm_types::activity::Activity;

/// A key is hot with this part of the load of the cluster, if it takes this part of a core, or of a smaller quota.
const KEY_SHARE: f64 = 0.3;
const KEY_CORES: f64 = 0.05;
/// A range is hot with this part of the load of the cluster.
const RANGE_SHARE: f64 = 0.6;
/// Queries are slow from this mean time on.
const SLOW_QUERY_MS: f64 = 100.0;

pub(super) fn hot_key(evidence: &Evidence) -> Option<Finding> {
    evidence
        .hottest
        .as_ref()
        .and_then(|range| sampled_key(evidence, range))
        .or_else(|| shared_key(evidence))
}

fn sampled_key(evidence: &Evidence, range: &HottestRange) -> Option<Finding> {
    let hot = range.prefixes.iter().find(|hot| hot.is_key)?;
    let leader = evidence.node(range.leader)?;
    let (share, cores) = (f64::from(hot.share) * range.share, f64::from(hot.cores));
    if share < KEY_SHARE || cores < KEY_CORES * leader.heartbeat.capacity_cores.min(1.0) {
        return None;
    }
    let is_written = range.rates.writes * 3.0 > range.rates.reads;
    // Its demand says more than the few requests that reach the leader.
    if !is_written && evidence.shared.as_ref().is_some_and(|(shared, ..)| shared.key == hot.prefix)
    {
        return None;
    }
    let what = format!(
        "The hot key {} causes {} of the load of the cluster: its range {} on {} serves {:.0} writes and {:.0} reads per second.",
        quoted(&hot.prefix),
        percent(share),
        range.id,
        leader.id,
        range.rates.writes,
        range.rates.reads
    );
    let remedy = match is_written {
        true => {
            "No split can divide a key. If its writes are too slow, spread them over several keys with one prefix, and read their total."
        }
        false => {
            "Let clients connect to all nodes, which then share its reads, or allow slightly stale reads."
        }
    };
    let finding = Finding::new(Cause::HotKey, Some(leader.id), what, remedy);
    Some(Finding { range: Some(range.id), key: Some(Key::copy_from_slice(&hot.prefix)), ..finding })
}

fn shared_key(evidence: &Evidence) -> Option<Finding> {
    // The mark outlasts the demand by some seconds.
    let (hot, range, leader) = evidence.shared.as_ref().filter(|(hot, ..)| hot.reads >= 1.0)?;
    let what = format!(
        "The hot key {} in {range} is read {:.0} times per second. All nodes share these reads, and its leader answers {:.0} requests per second.",
        quoted(&hot.key),
        hot.reads,
        hot.requests
    );
    let remedy = "If its reads are too slow, let clients connect to all nodes, add nodes, or allow slightly stale reads.";
    Some(Finding {
        range: Some(*range),
        key: Some(hot.key.clone()),
        ..Finding::new(Cause::HotKey, *leader, what, remedy)
    })
}

/// A range matters only if its leader lacks CPU that another node has.
pub(super) fn hot_range(evidence: &Evidence) -> Option<Finding> {
    let range = evidence.hottest.as_ref().filter(|range| range.share >= RANGE_SHARE)?;
    let lacks_cpu =
        |node: &NodeActivity| throttled_share(node).is_some() || busy_machine_of(node).is_some();
    let leader = evidence.node(range.leader).filter(|leader| lacks_cpu(leader))?;
    if evidence.nodes.iter().all(lacks_cpu) || hot_key(evidence).is_some() {
        return None;
    }
    let prefix = range
        .prefixes
        .first()
        .map(|hot| format!(", with the keys that begin with {}", quoted(&hot.prefix)));
    let what = format!(
        "The range {} on {} causes {} of the load of the cluster{}, while other nodes have CPU to spare.",
        range.id,
        leader.id,
        percent(range.share),
        prefix.unwrap_or_default()
    );
    let remedy = format!(
        "`isotherm range explain {}` shows whether the scheduler will split or move it.",
        range.id
    );
    Some(Finding {
        range: Some(range.id),
        ..Finding::new(Cause::HotRange, Some(leader.id), what, remedy)
    })
}

pub(super) fn queries(evidence: &Evidence) -> Option<Finding> {
    unfinished_queries(evidence).or_else(|| ended_queries(evidence))
}

/// Finds long queries that are still running, and so have no latency yet.
fn unfinished_queries(evidence: &Evidence) -> Option<Finding> {
    let node = evidence.node_with_most(|activity| activity.long_query_micros)?;
    let count = node.activity.long_query_micros.div_ceil(node.activity.micros.max(1));
    let what = format!(
        "Totals and SQL statements run or wait for more than {} on {}, about {count} at a time.",
        time(Activity::LONG_QUERY_MS as f64),
        node.id
    );
    let remedy = "`isotherm query list` shows them, and `isotherm query cancel ID` ends one. `EXPLAIN ANALYZE` shows which rows a statement scans, and why.";
    (count > 0).then(|| Finding::new(Cause::Queries, Some(node.id), what, remedy))
}

fn ended_queries(evidence: &Evidence) -> Option<Finding> {
    let (queries, all) = (evidence.all.queries.timed(), evidence.all.requests());
    if queries.mean_ms() < SLOW_QUERY_MS || queries.micros < all.micros / 2 {
        return None;
    }
    let node = evidence.node_with_most(|activity| activity.queries.timed().micros)?;
    let what = format!(
        "Totals and SQL statements take {} of the time of all requests, and {} each on {}.",
        percent(queries.micros as f64 / all.micros as f64),
        time(node.activity.queries.timed().mean_ms()),
        node.id
    );
    let remedy = "`EXPLAIN ANALYZE` shows which rows a statement scans, and why. An index answers a total without a scan. `isotherm query list` shows what runs now.";
    Some(Finding::new(Cause::Queries, Some(node.id), what, remedy))
}
