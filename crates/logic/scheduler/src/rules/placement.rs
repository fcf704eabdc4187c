//! Spreads the replicas of a range over failure domains: over different values of every label, `zone` first, and
//! then over different hosts.
//!
//! A replica moves only if the spread gets strictly better. The spread takes precedence over even numbers
//! of replicas: a range that loses two replicas with one zone is unavailable, while uneven numbers only
//! cost performance. No other rule makes the spread worse, unless a replica has to leave its node.

use crate::destination::{Diversity, Spread};
use crate::domains::host_of;
use crate::round::{NO_NODE, SchedulingRound};
use crate::rules::repair::by_count;
use crate::{Action, Rule};
use isotherm_types::labels::SEPARATE;

/// Number of badly placed ranges that are considered per round.
const CONSIDERED_MAX: usize = 128;

/// Moves badly placed replicas.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let (count, first) = (round.view.ranges.len(), round.memory.cursor);
    if round.label_values.is_empty() || count == 0 {
        return;
    }
    let mut considered = 0;
    for at in 0..count {
        let i = (first + at) % count;
        let members = round.members(i);
        if round.diversity(members, NO_NODE, NO_NODE) >= ideal(round, members.len()) {
            continue;
        }
        if considered == CONSIDERED_MAX && !(round.focus.is_some() && round.is_in_focus(i)) {
            // The next round continues here.
            round.memory.cursor = i;
            if round.focus.is_none() {
                return;
            }
            continue;
        }
        considered += 1;
        consider(round, i);
    }
}

fn consider(round: &mut SchedulingRound<'_>, i: usize) {
    let before = spread(round, i, NO_NODE, NO_NODE);
    if !round.is_free[i] {
        return round.decline(i, Rule::Placement, |round| {
            format!(
                "replicas are not spread as they could be ({before}); {}",
                round.why_not_free(i)
            )
        });
    }
    if !round.is_fully_live(i) {
        return round.decline(i, Rule::Placement, |round| {
            let (live, all) = (round.range(i).live.len(), round.members(i).len());
            format!(
                "replicas are not spread as they could be ({before}), but only {live} of {all} are \
                 live: none is moved until they all are"
            )
        });
    }
    if round.is_sending_enough(i) {
        return round.decline(i, Rule::Placement, |round| {
            let (leader, most) = (round.node_id(round.leaders[i]), round.settings.moves_per_node);
            format!(
                "replicas are not spread as they could be ({before}); the leader {leader} sends \
                 {most} replicas already, as many as it may"
            )
        });
    }
    let members = round.members(i).to_vec();
    let mut best: Option<(Diversity, u32, u32)> = None;
    let mut why_not = None;
    // The leader last: moving it requires a leadership transfer.
    let (leader, mut order) = (round.leaders[i], members.clone());
    order.sort_by_key(|&n| (n == leader, n));
    for from in order.into_iter().filter(|&n| n != NO_NODE) {
        match round.destination(i, from, Spread::Better, by_count, |_| true) {
            Ok(to) => {
                let after = round.diversity(&members, from, to);
                if best.is_none_or(|(best, ..)| after > best) {
                    best = Some((after, from, to));
                }
            }
            Err(refused) => why_not = Some(refused),
        }
    }
    if let Some((_, from, to)) = best {
        let (range, leaves, gets) = (round.id(i), round.node_id(from), round.node_id(to));
        let after = spread(round, i, from, to);
        let reason = format!("replicas spread better: {before} now, {after} then");
        let action = Action::Move { range, from: leaves, to: gets };
        round.order(i, Rule::Placement, action, reason);
    } else if let Some(refused) = why_not {
        round.decline(i, Rule::Placement, |_| {
            format!(
                "replicas are not spread as they could be ({before}), but no node helps: {refused}"
            )
        });
    }
}

/// The best possible spread of `replicas` replicas, each label by itself: as even as the number of its
/// values allows.
fn ideal(round: &SchedulingRound<'_>, replicas: usize) -> Diversity {
    let mut pairs = [0u8; 8];
    for (pairs, &values) in pairs.iter_mut().zip(&round.label_values) {
        let (each, more) = (replicas / values.max(1), replicas % values.max(1));
        let same = |n: usize| n * n.saturating_sub(1) / 2;
        let equal = more * same(each + 1) + values.saturating_sub(more) * same(each);
        // Saturates like the counted pairs, at one byte.
        *pairs = u8::try_from(same(replicas).saturating_sub(equal))
            .unwrap_or(u8::MAX)
            .saturating_mul(SEPARATE);
    }
    u64::from_be_bytes(pairs)
}

/// Label values of the replicas without node `minus` and with node `plus`, for reasons.
pub(crate) fn spread(round: &SchedulingRound<'_>, i: usize, minus: u32, plus: u32) -> String {
    let mut keys: Vec<_> = round.view.nodes.values().flat_map(|node| node.labels.keys()).collect();
    keys.sort();
    keys.dedup();
    let set = round.members(i).iter().copied().filter(|&n| n != minus).chain(Some(plus));
    let set: Vec<_> = set.filter_map(|n| round.node(n)).collect();
    let words = keys.into_iter().map(|key| {
        let mut values: Vec<_> = set
            .iter()
            .map(|node_state| node_state.view.labels.get(key).filter(|v| !v.is_empty()))
            .collect();
        values.sort();
        let names: Vec<_> =
            values.iter().map(|value| value.map_or("none", |value| value.as_str())).collect();
        format!("{key} {}", names.join("+"))
    });
    let hosts = round.has_hosts.then(|| {
        let addresses = set.iter().map(|node_state| node_state.view.address.as_deref());
        let mut hosts: Vec<_> = addresses.map(|own| host_of(own.unwrap_or("none"))).collect();
        hosts.sort();
        format!("host {}", hosts.join("+"))
    });
    words.chain(hosts).collect::<Vec<_>>().join(", ")
}
