//! Chooses the nodes for the pieces of a split, so that its gain can be predicted.

use crate::cost_model::{CostModel, Placed, piece_cost};
use crate::memory::Piece;
use crate::round::{NO_NODE, SchedulingRound};

/// Number of nodes without a replica that are considered, those with the most spare CPU.
const OTHERS_MAX: usize = 16;
/// By how much a node must rank better to be worth a copy of the data.
const MOVE_PENALTY: f64 = 0.05;

/// Whether the replica on `from`, one of `members`, of range `i` or a piece of it may move to `to`.
pub(super) fn may_move(
    round: &SchedulingRound<'_>,
    i: usize,
    members: &[u32],
    from: u32,
    to: u32,
) -> bool {
    let accepts = round.node(to).is_some_and(|node_state| {
        node_state.may_receive
            && node_state.may_lead
            && !node_state.view.is_quiet
            && !round.is_address_taken(i, from, node_state)
            && !node_state.is_full_for(round.range(i).size_bytes, round.settings)
    });
    accepts
        && round.node(from).is_some()
        && round.is_fully_live(i)
        && !members.contains(&to)
        && round.diversity(members, from, to) >= round.diversity(members, NO_NODE, NO_NODE)
}

/// Places the `pieces` of range `i` greedily: first all leaders, which cost most, then the followers. `cut` is the share of
/// the load whose transactions the split cuts: across two ranges, these cost about twice as much.
pub(super) fn place(
    round: &SchedulingRound<'_>,
    model: &CostModel,
    i: usize,
    pieces: &[Piece],
    cut: f64,
) -> Vec<Placed> {
    let whole = model.placed(round, i);
    let mut model = model.clone();
    model.replace(std::slice::from_ref(&whole), &[]);
    let replaceable = |to: u32| {
        let members = &whole.members;
        members.iter().copied().filter(move |&from| may_move(round, i, members, from, to))
    };
    let mut others: Vec<_> = (0..round.nodes.len() as u32).collect();
    others.sort_by(|&a, &b| model.rank(a, 0.0).total_cmp(&model.rank(b, 0.0)));
    let others = others.into_iter().filter(|&n| replaceable(n).next().is_some()).take(OTHERS_MAX);
    let nodes: Vec<_> = round.candidates(i).chain(others).chain([whole.leader]).collect();
    let rank = |model: &CostModel, n: u32, cores: f64| {
        model.rank(n, cores) + if whole.members.contains(&n) { 0.0 } else { MOVE_PENALTY }
    };
    let writes = round.range(i).load.fast.writes;
    let piece = |piece: &Piece| Placed {
        cost: piece_cost(whole.cost, writes, piece.share).map(|figure| figure * (1.0 + cut)),
        ..whole.clone()
    };
    let mut placed: Vec<_> = pieces.iter().map(piece).collect();
    let mut largest_first: Vec<_> = placed.iter_mut().collect();
    largest_first.sort_by(|a, b| b.cost.cores().total_cmp(&a.cost.cores()));
    for piece in &mut largest_first {
        let cores = piece.cost.cores();
        piece.leader = best(whole.leader, nodes.iter().copied(), |n| rank(&model, n, cores));
        model.add(piece.leader, cores);
    }
    for piece in largest_first {
        let busiest = replaceable(piece.leader)
            .max_by(|&a, &b| model.rank(a, 0.0).total_cmp(&model.rank(b, 0.0)));
        if let Some(member) = piece.members.iter_mut().find(|n| Some(**n) == busiest) {
            *member = piece.leader;
        }
        let mut followers = piece.members.clone();
        followers.retain(|&n| n != piece.leader);
        followers.sort_by(|&a, &b| model.rank(b, 0.0).total_cmp(&model.rank(a, 0.0)));
        for from in followers {
            let cores = piece.cores_on(from);
            // A follower of a range that is only read costs nothing where it is.
            let matters = model.rank(from, cores) - model.rank(from, 0.0) > round.settings.noise;
            let allowed = nodes
                .iter()
                .copied()
                .filter(|&to| matters && may_move(round, i, &piece.members, from, to));
            let to = best(from, allowed, |n| rank(&model, n, cores));
            piece.members.retain(|&n| n != from);
            piece.members.push(to);
            model.add(to, cores);
        }
    }
    placed
}

/// The node with the lowest rank; `current` unless another one is better.
fn best(current: u32, others: impl Iterator<Item = u32>, rank: impl Fn(u32) -> f64) -> u32 {
    others.fold(current, |best, n| if rank(n) < rank(best) { n } else { best })
}
