//! Merges neighbours that are both cold.
//!
//! A range is cold if both load averages were below the limit for `merge_after_ms`. A split restarts that
//! time, so merges do not undo splits. The replicas must be on the same nodes first: those of the smaller
//! range move to the nodes of the larger one.
//!
//! A new cluster cannot know its keys, so most of its default boundaries enclose no rows. A cold range without rows gives up
//! such a boundary, however few ranges are left and however large or busy its neighbour is.

use crate::format::{Bytes, Seconds};
use crate::round::{NO_NODE, SchedulingRound};
use crate::{Action, Liveness, RangeView, Rule};

/// A smaller range counts as empty. Sizes are estimates, which can include a block of a neighbour.
const EMPTY_BYTES: u64 = 256 << 10;

/// Merges cold neighbours, up to the limits.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let merging = merges_under_way(round);
    let most = round.settings.merges_at_once;
    let mut places = most.saturating_sub(merging + round.memory.aligning() / 2);
    let mut aligning_places = most.saturating_sub(merging);
    let mut spare = round.view.ranges.len().saturating_sub(round.settings.ranges_min + merging);
    let mut i = 0;
    while i + 1 < round.view.ranges.len() {
        let (left, right) = (i, i + 1);
        i += 1;
        let empty = unused_initial(round, left, right);
        let together = round.range(left).size_bytes.saturating_add(round.range(right).size_bytes);
        let is_cold_pair =
            is_cold(round, left) && is_cold(round, right) && together < round.settings.merge_bytes;
        if !is_cold_pair && empty.is_none() {
            continue;
        }
        if spare == 0 && empty.is_none() {
            decline(round, left, |round| {
                let ranges = round.view.ranges.len();
                format!(
                    "cold, but there are only {ranges} ranges and {} are kept",
                    round.settings.ranges_min
                )
            });
            continue;
        }
        let state = empty.map_or_else(
            || "cold like its neighbour".to_owned(),
            |empty| format!("{} is an empty one of the initial ranges", round.id(empty)),
        );
        if let Some(why) = obstacle(round, left).or_else(|| obstacle(round, right)) {
            decline(round, left, |_| format!("{state}, but {why}"));
            continue;
        }
        let was_aligning = round.is_aligning(left) || round.is_aligning(right);
        // A range that is being aligned is in the count already: it needs no further place.
        let has_place = aligning_places > 0 && (was_aligning || places > 0);
        if !has_place {
            decline(round, left, |_| {
                format!("{state}, but {most} merges are under way, as many as may be")
            });
            continue;
        }
        let summary = match empty {
            Some(_) => {
                format!("{state}, and was cold for {}", Seconds(round.settings.merge_after_ms))
            }
            None => describe_cold(round, left, right),
        };
        if merge(round, left, right, summary) {
            spare = spare.saturating_sub(1);
            aligning_places = aligning_places.saturating_sub(1);
            places = places.saturating_sub(usize::from(!was_aligning));
            i += 1;
        }
    }
}

/// The one of two neighbours that is empty and cold, if their boundary is one that the cluster got by default. Other
/// boundaries stay, because they may isolate a hot key, or prepare an import.
fn unused_initial(round: &SchedulingRound<'_>, left: usize, right: usize) -> Option<usize> {
    // The initial ranges have the first ids, and a range keeps its first key for life.
    let is_initial = round.id(right).get() <= round.settings.ranges_min as u64;
    if !is_initial || !round.range(right).is_automatic {
        return None;
    }
    // The size of a range without a leader is not known.
    let is_empty = |range: &RangeView| range.leader.is_some() && range.size_bytes < EMPTY_BYTES;
    [right, left].into_iter().find(|&i| is_empty(round.range(i)) && is_cold(round, i))
}

fn merges_under_way(round: &SchedulingRound<'_>) -> usize {
    let merges = round
        .memory
        .orders()
        .filter(|(id, order)| matches!(order.action, Action::Merge { left, .. } if left == *id));
    merges.count()
}

fn describe_cold(round: &SchedulingRound<'_>, left: usize, right: usize) -> String {
    let after = Seconds(round.settings.merge_after_ms);
    let sizes = (round.range(left).size_bytes, round.range(right).size_bytes);
    format!(
        "both below {} cores for {after}; {} and {} are below {} together",
        round.settings.cold_cores,
        Bytes(sizes.0),
        Bytes(sizes.1),
        Bytes(round.settings.merge_bytes)
    )
}

/// Orders the next step of a merge that another rule wants, unless it has to wait. Returns whether it did.
pub(super) fn merge_if_free(
    round: &mut SchedulingRound<'_>,
    left: usize,
    right: usize,
    reason: String,
) -> bool {
    merges_under_way(round) < round.settings.merges_at_once
        && [left, right].iter().all(|&i| obstacle(round, i).is_none())
        && merge(round, left, right, reason)
}

fn decline(
    round: &mut SchedulingRound<'_>,
    left: usize,
    reason: impl FnOnce(&SchedulingRound<'_>) -> String,
) {
    round.decline(left, Rule::Merge, reason);
}

/// Whether range `i` was cold for long enough. A split restarts that time.
fn is_cold(round: &SchedulingRound<'_>, i: usize) -> bool {
    let (now, after) = (round.view.now_ms, round.settings.merge_after_ms);
    let since = round.history(i).and_then(|history| history.cold_since_ms);
    since.is_some_and(|since| now.saturating_sub(since) >= after)
}

fn obstacle(round: &SchedulingRound<'_>, i: usize) -> Option<String> {
    if !round.is_free[i] {
        return Some(format!("{} is not free: {}", round.id(i), round.why_not_free(i)));
    }
    let mut hosts = round.members(i).iter().filter_map(|n| round.node(*n));
    if let Some(slow) = hosts.find(|node| !node.view.is_prompt) {
        return Some(format!("{} is slow: a merge waits for all", slow.id()));
    }
    if !round.is_fully_live(i) {
        let (live, all) = (round.range(i).live.len(), round.range(i).descriptor.replicas.len());
        let id = round.id(i);
        return Some(format!(
            "only {live} of {all} replicas of {id} are live: a merge waits for all"
        ));
    }
    let is_up = |n: &u32| round.node(*n).is_some_and(|s| s.view.liveness == Liveness::Up);
    let gone = round.members(i).iter().copied().find(|n| !is_up(n))?;
    Some(format!(
        "a replica of {} is on {}, which is not up: a merge waits for all",
        round.id(i),
        round.node_id(gone)
    ))
}

/// Merges both ranges, or moves a replica towards the nodes of the other range. Returns whether an action
/// was ordered.
fn merge(round: &mut SchedulingRound<'_>, left: usize, right: usize, summary: String) -> bool {
    let (a, b) = (round.members(left).to_vec(), round.members(right).to_vec());
    let extra = |of: &[u32], other: &[u32]| {
        of.iter().copied().filter(|n| !other.contains(n)).collect::<Vec<_>>()
    };
    let (left_id, right_id) = (round.id(left), round.id(right));
    let sizes = (round.range(left).size_bytes, round.range(right).size_bytes);
    if a.len() == b.len() && extra(&a, &b).is_empty() {
        let action = Action::Merge { left: left_id, right: right_id };
        round.order(left, Rule::Merge, action, summary);
        round.is_free[right] = false;
        return true;
    }
    let (small, from_set, to_set) =
        if sizes.0 < sizes.1 { (left, &a, &b) } else { (right, &b, &a) };
    let is_closer =
        align(round, small, &extra(from_set, to_set), &extra(to_set, from_set), &summary);
    if is_closer {
        // Until they are merged no other rule moves their replicas apart.
        round.memory.align(left_id, round.view.now_ms);
        round.memory.align(right_id, round.view.now_ms);
    }
    is_closer
}

fn align(
    round: &mut SchedulingRound<'_>,
    small: usize,
    from: &[u32],
    to: &[u32],
    summary: &str,
) -> bool {
    let (Some(&last), Some(_)) = (from.last(), to.last()) else {
        decline(round, small, |_| {
            format!("{summary}; but they have different numbers of replicas")
        });
        return false;
    };
    if round.is_sending_enough(small) {
        decline(round, small, |_| {
            format!("{summary}; but its leader sends as many replicas as it may")
        });
        return false;
    }
    let members = round.members(small).to_vec();
    let before = round.diversity(&members, NO_NODE, NO_NODE);
    // Followers first; the leader only if nothing else is left.
    let leader = round.leaders[small];
    let from = from.iter().copied().find(|&n| n != leader).unwrap_or(last);
    let allowed = |n: &&u32| {
        round.node(**n).is_some_and(|node_state| {
            node_state.may_receive
                && !round.is_receiving_enough(node_state)
                && !round.is_address_taken(small, from, node_state)
                && !node_state.is_full_for(round.range(small).size_bytes, round.settings)
        }) && round.diversity(&members, from, **n) >= before
    };
    let Some(&to) = to.iter().find(allowed) else {
        decline(round, small, |_| {
            format!(
                "{summary}; but its replicas cannot be brought to the nodes of its neighbour now: \
                 they are full, busy, or the spread over machines or labels would suffer"
            )
        });
        return false;
    };
    let (range, gone, gets) = (round.id(small), round.node_id(from), round.node_id(to));
    let reason = format!("{summary}; first their replicas come to the same nodes");
    round.order(small, Rule::Merge, Action::Move { range, from: gone, to: gets }, reason);
    true
}
