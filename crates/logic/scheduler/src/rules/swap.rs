//! Makes room for an overloaded node when all nodes that could take its ranges have their share of load
//! already.
//!
//! Those nodes first transfer small ranges of their own to nodes with spare capacity. If they cannot, the
//! search continues with the nodes that could take *their* ranges, and so on. The chain is searched breadth
//! first and carried out from its far end, one link per round. A range is small if it fits into half of the
//! band: larger ones would only move the problem along the chain.

use crate::format::Percent;
use crate::round::SchedulingRound;
use crate::rules::possible_transfer::{CONSIDERED_MAX, min_cores, offer};
use crate::{Action, Rule};

/// A node that has its share of load already, and the range `waits` of node `of` that it could take if it
/// had room.
struct Full {
    node: u32,
    waits: usize,
    of: u32,
}

/// Orders transfers that make room for small ranges of `from`, directly or further along the chain. Returns
/// whether any was ordered; the rest of the chain follows in later rounds.
pub(super) fn make_room(
    round: &mut SchedulingRound<'_>,
    from: u32,
    ranges: &[u32],
    led: &[Vec<u32>],
    mean: f64,
    band: f64,
) -> bool {
    let mut known = vec![from];
    let mut next = full_candidates(round, from, ranges, mean, band);
    let mut ordered = 0;
    while ordered == 0 && !next.is_empty() && known.len() < CONSIDERED_MAX {
        let level = std::mem::take(&mut next);
        for full in level {
            if known.contains(&full.node) {
                continue;
            }
            known.push(full.node);
            let ranges = &led[full.node as usize];
            let given = free_capacity(round, &full, ranges, mean, band);
            ordered += given;
            if given == 0 {
                next.extend(full_candidates(round, full.node, ranges, mean, band));
            }
        }
    }
    ordered > 0
}

/// Whether range `i` is worth a transfer and fits into half of the band.
fn is_small(round: &SchedulingRound<'_>, i: usize, of: u32, min_cores: f64, band: f64) -> bool {
    let cores = round.cores[i];
    cores >= min_cores && cores / round.nodes[of as usize].capacity() <= band / 2.0
}

/// The nodes that could take small ranges of `of` if they did not have their share of load already.
fn full_candidates(
    round: &SchedulingRound<'_>,
    of: u32,
    ranges: &[u32],
    mean: f64,
    band: f64,
) -> Vec<Full> {
    let min_cores = min_cores(round, of, ranges, mean, band);
    let now = round.view.now_ms;
    let may_go = |i: usize| {
        round.history(i).filter(|p| {
            round.is_free[i]
                && round.weigh_load(i).is_ok()
                && !p.has_new_leader(now, round.settings)
        })
    };
    let small =
        ranges.iter().map(|&i| i as usize).filter(|&i| is_small(round, i, of, min_cores, band));
    let mut full: Vec<Full> = Vec::new();
    for waits in small.take(CONSIDERED_MAX) {
        let Some(history) = may_go(waits) else { continue };
        for node in round.candidates(waits) {
            let node_state = &round.nodes[node as usize];
            let is_full = node_state.load() > mean
                && node_state.load() <= mean + band
                && !history.left_recently(node_state.id(), now, round.settings);
            if is_full && !full.iter().any(|known| known.node == node) {
                full.push(Full { node, waits, of });
            }
        }
    }
    full
}

/// Transfers small ranges of a full node to nodes with spare capacity until it is below the mean. Returns
/// the number of transfers.
fn free_capacity(
    round: &mut SchedulingRound<'_>,
    full: &Full,
    ranges: &[u32],
    mean: f64,
    band: f64,
) -> usize {
    let &Full { node: through, waits, of } = full;
    let min_cores = min_cores(round, through, ranges, mean, band);
    let mut ordered = 0;
    for i in ranges.iter().map(|&i| i as usize) {
        let node_state = &round.nodes[through as usize];
        if node_state.load() <= mean || node_state.transfers >= round.settings.transfers_per_node {
            break;
        }
        if !is_small(round, i, through, min_cores, band) {
            continue;
        }
        let Some(offer) = offer(round, i, through) else { continue };
        // The target must end up below the source's current load: then each step improves the balance, and
        // none is undone later.
        if offer.target > mean + band / 4.0 || offer.target >= round.nodes[through as usize].load()
        {
            continue;
        }
        let (range, to) = (round.id(i), round.node_id(offer.to));
        let reason = format!(
            "{:.2} cores; {} carries {} and makes room for {} of {}, which carries {}; the mean is {}, \
             {to} carries {} then",
            round.cores[i],
            round.node_id(through),
            Percent(round.nodes[through as usize].load()),
            round.id(waits),
            round.node_id(of),
            Percent(round.nodes[of as usize].load()),
            Percent(mean),
            Percent(offer.target)
        );
        round.order(i, Rule::LeaderLoad, Action::Transfer { range, to }, reason);
        ordered += 1;
    }
    ordered
}
