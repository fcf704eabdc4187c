//! Finds leadership transfers that would help an overloaded node.

use crate::node_state::NodeState;
use crate::price::{Benefit, Unpaid};
use crate::round::SchedulingRound;

/// Number of ranges per node that are considered when none fits.
pub(super) const CONSIDERED_MAX: usize = 64;

/// A possible leadership transfer, with the loads of both nodes afterwards.
pub(super) struct PossibleTransfer {
    pub(super) i: usize,
    pub(super) to: u32,
    pub(super) source: f64,
    pub(super) target: f64,
    /// Set if it is not worth its price now.
    pub(super) unpaid: Option<Unpaid>,
}

/// Load in cores that a range must have for its transfer to be worth the interruption of its writes: an
/// eighth of the gap to the mean, either of this node or of the coolest one. On a node with many small
/// ranges it is a quarter of their average load: there it takes many transfers to make a difference. Ranges
/// larger than the gap are left out of that average if the others are enough to close it.
pub(super) fn min_cores(
    round: &SchedulingRound<'_>,
    from: u32,
    ranges: &[u32],
    mean: f64,
    band: f64,
) -> f64 {
    let source = &round.nodes[from as usize];
    let coolest = round.nodes.iter().filter(|node_state| node_state.may_lead).map(NodeState::load);
    let gap = (source.load() - mean).max(mean - coolest.fold(mean, f64::min)) * source.capacity();
    let too_much = (source.load() - mean - band) * source.capacity();
    let of_all = source.cores / source.leaders.max(1) as f64;
    let fitting = ranges.iter().map(|&i| round.cores[i as usize]).filter(|&cores| cores <= gap);
    let (count, sum) = fitting.fold((0, 0.0), |(count, sum), cores| (count + 1, sum + cores));
    let noise = round.settings.noise * source.capacity();
    if sum < noise {
        // Even all small ranges together would change nothing that can be measured.
        return noise;
    }
    let is_enough = too_much > 0.0 && sum >= too_much;
    let usual = if is_enough { sum / f64::from(count) } else { of_all };
    (gap / 8.0).min(usual / 4.0)
}

/// The transfer of range `i` to the node that would be the coolest afterwards, if it may be transferred at
/// all. Nodes that are worth their price come first.
pub(super) fn best_transfer(
    round: &SchedulingRound<'_>,
    i: usize,
    from: u32,
) -> Option<PossibleTransfer> {
    let now = round.view.now_ms;
    let history = round.history(i)?;
    if !round.is_free[i] || history.has_new_leader(now, round.settings) {
        return None;
    }
    let (cores, source) = (round.cores[i], &round.nodes[from as usize]);
    let transfer = |to: u32| {
        let target = &round.nodes[to as usize];
        let benefit = Benefit::of_shift(cores, source, target);
        PossibleTransfer {
            i,
            to,
            source: (source.cores - cores) / source.capacity(),
            target: (target.cores + cores) / target.capacity(),
            unpaid: round.weigh(i, round.warmth(i, target.id()), benefit).err(),
        }
    };
    let rank = |n: u32| round.rank(i, &round.nodes[n as usize]);
    round
        .candidates(i)
        .filter(|&n| !history.left_recently(round.nodes[n as usize].id(), now, round.settings))
        .map(transfer)
        .min_by(|a, b| {
            let by_price = a.unpaid.is_some().cmp(&b.unpaid.is_some());
            by_price.then(rank(a.to).total_cmp(&rank(b.to))).then(a.to.cmp(&b.to))
        })
}

/// The [`best_transfer`], if it is worth its price.
pub(super) fn offer(round: &SchedulingRound<'_>, i: usize, from: u32) -> Option<PossibleTransfer> {
    best_transfer(round, i, from).filter(|best| best.unpaid.is_none())
}
