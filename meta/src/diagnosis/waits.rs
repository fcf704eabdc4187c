//! Rules about requests that cannot proceed.

use super::evidence::Evidence;
use super::finding::{Cause, Finding, percent, sentence, time};
use crate::problems::quoted;

/// A transaction takes milliseconds, and an election about a second.
const BLOCKED_MS: u64 = 2000;
/// Waits for transactions matter from this part of the time of all requests.
const WAITING_SHARE: f64 = 0.3;

pub(super) fn blocked_transaction(evidence: &Evidence) -> Option<Finding> {
    let oldest = evidence.oldest.as_ref().filter(|oldest| oldest.age_ms >= BLOCKED_MS)?;
    let what = format!(
        "A transaction has blocked key {} in {} for {}: it waits for its primary range, key {} in {}, {}.",
        quoted(&oldest.key),
        oldest.range,
        time(oldest.age_ms as f64),
        quoted(&oldest.primary),
        oldest.primary_range,
        oldest.primary_state,
    );
    let finding = Finding::new(Cause::BlockedTransaction, None, what, sentence(&oldest.remedy));
    Some(Finding { range: Some(oldest.range), key: Some(oldest.key.clone()), ..finding })
}

pub(super) fn unavailable(evidence: &Evidence) -> Option<Finding> {
    // Nodes cannot start without timestamps. They look lost, and the remedies for that destroy data.
    if let Some(problem) = &evidence.no_timestamps {
        let what = "The meta service issues no timestamps, so all writes wait.".to_owned();
        return Some(Finding::new(Cause::Unavailable, None, what, sentence(problem)));
    }
    let (count, which) = evidence.unavailable.as_ref()?;
    let ranges = if *count == 1 {
        "a range that has".to_owned()
    } else {
        format!("{count} ranges that have")
    };
    let what = format!("Requests wait for {ranges} no leader or no quorum: {which}.");
    Some(Finding::new(
        Cause::Unavailable,
        None,
        what,
        "Start the nodes that `isotherm status` lists as down.",
    ))
}

pub(super) fn contention(evidence: &Evidence) -> Option<Finding> {
    let all = &evidence.all;
    let (waiting, share) = (
        all.per_second(all.waiting_micros) / 1e6,
        all.waiting_micros as f64 / all.requests().micros.max(1) as f64,
    );
    if waiting < 1.0 || share < WAITING_SHARE || blocked_transaction(evidence).is_some() {
        return None;
    }
    let node = evidence.node_with_most(|activity| activity.waiting_micros)?.id;
    let place = evidence
        .contended
        .as_ref()
        .map(|(range, key)| format!(", such as for key {} in {range}", quoted(key)));
    let what = format!(
        "Requests wait for transactions for {} of their time, most of all on {node}{}.",
        percent(share),
        place.unwrap_or_default()
    );
    let remedy = "Let fewer transactions use the same keys at once. An `add` with bounds waits for no other `add`, \
                  unlike a read that is followed by a write.";
    let (range, key) = evidence.contended.clone().unzip();
    Some(Finding { range, key, ..Finding::new(Cause::Contention, Some(node), what, remedy) })
}
