//! Balances disk usage: replicas leave the fullest node if it is nearly full or far above the others.
//!
//! The numbers of replicas stay within their band unless the disk is really full, so that this rule and the
//! count rule do not undo each other's moves.

use crate::destination::Spread;
use crate::format::{Bytes, Percent};
use crate::node_state::NodeState;
use crate::round::SchedulingRound;
use crate::rules::count::Fair;
use crate::{Action, Rule};

/// Allowed difference between the used shares of two disks.
const SPREAD_MAX: f64 = 0.2;
/// Disks below this used share are not relieved.
const USED_MIN: f64 = 0.3;
/// Number of ranges per node that are considered.
const CONSIDERED_MAX: usize = 32;

/// Moves replicas away from the fullest disks.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    let full = round.settings.disk_full;
    let open = |node_state: &&NodeState<'_>| {
        node_state.may_receive && node_state.view.disk_total_bytes > 0
    };
    let emptiest = round.nodes.iter().filter(open).map(NodeState::disk).fold(f64::MAX, f64::min);
    let is_over = |node_state: &NodeState<'_>| {
        let used = node_state.disk();
        node_state.view.disk_total_bytes > 0
            && used > USED_MIN
            && (used > full || used > emptiest + SPREAD_MAX)
            && used > emptiest + SPREAD_MAX / 4.0
    };
    let all = (0u32..).zip(&round.nodes);
    let mut over: Vec<_> = all
        .filter(|(_, node_state)| is_over(node_state))
        .map(|(n, node_state)| (n, node_state.disk()))
        .collect();
    if over.is_empty() {
        return;
    }
    over.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    let fair =
        Fair::of(round, |node_state| node_state.replicas, |node_state| node_state.may_receive);
    for (from, _) in over {
        relieve(round, from, fair);
    }
}

fn relieve(round: &mut SchedulingRound<'_>, from: u32, fair: Fair) {
    let mut ranges: Vec<_> = (0..round.view.ranges.len())
        .filter(|&i| {
            round.is_free[i]
                && round.is_fully_live(i)
                && !round.is_aligning(i)
                && round.members(i).contains(&from)
        })
        .collect();
    // Followers first, then by size, the largest first.
    ranges.sort_by_key(|&i| {
        (round.leaders[i] == from, std::cmp::Reverse(round.range(i).size_bytes), i)
    });
    let mut moved = 0;
    for i in ranges.into_iter().take(CONSIDERED_MAX) {
        if moved == round.settings.moves_per_node {
            return;
        }
        let (bytes, source) = (round.range(i).size_bytes, &round.nodes[from as usize]);
        if round.is_sending_enough(i) || bytes == 0 {
            continue;
        }
        let (used, is_full) = (source.disk(), source.disk() > round.settings.disk_full);
        let left = used - bytes as f64 / source.view.disk_total_bytes.max(1) as f64;
        let helps = |node_state: &NodeState<'_>| {
            let then =
                node_state.disk() + bytes as f64 / node_state.view.disk_total_bytes.max(1) as f64;
            then < left && (is_full || node_state.replicas as f64 + 1.0 <= fair.most)
        };
        match round.destination(i, from, Spread::Kept, |node_state| node_state.disk(), helps) {
            Ok(to) => {
                let (range, gone, gets) = (round.id(i), round.node_id(from), round.node_id(to));
                let reason = format!(
                    "{}; the disk of {gone} is {} full, that of {gets} {}",
                    Bytes(bytes),
                    Percent(used),
                    Percent(round.nodes[to as usize].disk())
                );
                round.order(i, Rule::Disk, Action::Move { range, from: gone, to: gets }, reason);
                moved += 1;
            }
            Err(refused) => round.decline(i, Rule::Disk, |round| {
                format!(
                    "the disk of {} is {} full, but no node is better: {refused}",
                    round.node_id(from),
                    Percent(used)
                )
            }),
        }
    }
}
