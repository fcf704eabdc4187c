//! Tells operators what keeps old versions beyond the retention, and which followers do not keep up.

use super::pressure::{GRACE_MS, Pressure};
use crate::registry::View;
use isotherm_types::settings::HISTORY_RETENTION;
use isotherm_types::{HistoryProtection, Timestamp};

/// A follower advances its protection once a minute, and is reported after it has missed several turns.
const FOLLOWER_LATE_MS: u64 = 5 * 60_000;
/// Only the oldest protections are named.
const NAMED_MAX: usize = 5;

/// Warnings for the status. `oldest_read` is the oldest timestamp that a read has registered.
pub(crate) fn holder_warnings(view: &View<'_>, oldest_read: Option<Timestamp>) -> Vec<String> {
    // The end of the window is at most a few seconds ahead of the time.
    let now = view.state.window().high;
    let minutes = |at: Timestamp| now.physical_ms().saturating_sub(at.physical_ms()) / 60_000;
    let retention_ms = HISTORY_RETENTION.get(view.state.settings()).as_millis() as u64;
    let retained_from = now.minus_ms(retention_ms.max(GRACE_MS));
    let warning = |(name, protection): &(String, HistoryProtection)| {
        let HistoryProtection { at, owner, .. } = protection;
        let (age, removal) = (minutes(*at), format!("`isotherm config set {name} \"\"`"));
        match (protection.followed_place().is_some(), *at < view.state.safe_point()) {
            (true, true) => Some(format!(
                "{owner} probably has a gap, because a recovery or a disk that was short of space has ended its history: run \
                 `isotherm backup follow` there, which makes a new backup, or give it up with {removal}"
            )),
            (true, false) if *at < now.minus_ms(FOLLOWER_LATE_MS) => Some(format!(
                "{owner} is stopped or behind, and old versions of the last {age} min are kept for it: run \
                 `isotherm backup follow` there and see its output, or give it up with {removal}"
            )),
            (false, false) if *at < retained_from => Some(format!(
                "old versions of the last {age} min are kept for {owner}: let it complete, or give it up with {removal}"
            )),
            _ => None,
        }
    };
    let mut all: Vec<_> = view.state.protections().into_iter().collect();
    all.sort_by_key(|(_, protection)| protection.at);
    let mut warnings: Vec<_> = all.iter().filter_map(warning).take(NAMED_MAX).collect();
    if let Some(at) = oldest_read.filter(|at| *at < retained_from)
        && all.iter().all(|(_, protection)| protection.at != at)
        && Pressure::highest(view) > Pressure::None
    {
        warnings.push(format!(
            "old versions of the last {} min are kept for a long read, export or watch, and a disk is short of space: \
             end that program",
            minutes(at)
        ));
    }
    warnings
}
