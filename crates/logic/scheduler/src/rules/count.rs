//! Balances the numbers of replicas and of leaders per node.
//!
//! Load comes before numbers: a leader is transferred only if the load of both nodes stays within the band,
//! and small cold replicas move first. A new node is filled by this rule.

use crate::destination::Spread;
use crate::node_state::NodeState;
use crate::price::{Benefit, CacheWarmth};
use crate::round::{NO_NODE, SchedulingRound};
use crate::{Action, Rule};

/// Number of ranges without a target, per node and per round, after which the search ends: each search
/// looks at all nodes.
const MISSES_PER_NODE: usize = 8;
const MISSES_MAX: usize = 512;

/// Target numbers of leaders or replicas per node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fair {
    /// Average per node.
    pub mean: f64,
    /// A node with more gives some away.
    pub most: f64,
    /// A node with less gets some.
    pub least: f64,
}

impl Fair {
    /// Targets over the nodes for which `counts` is true.
    pub fn of(
        round: &SchedulingRound<'_>,
        number: impl Fn(&NodeState<'_>) -> usize,
        counts: impl Fn(&NodeState<'_>) -> bool,
    ) -> Self {
        let (mut sum, mut nodes) = (0, 0usize);
        for node_state in round.nodes.iter().filter(|node_state| counts(node_state)) {
            sum += number(node_state);
            nodes += 1;
        }
        let mean = sum as f64 / nodes.max(1) as f64;
        let off = (mean * round.settings.tolerance).max(1.0);
        Self { mean, most: mean + off, least: mean - off }
    }
}

/// Balances leaders first, because that moves no data.
pub(crate) fn run(round: &mut SchedulingRound<'_>) {
    leaders(round);
    replicas(round, None);
    // Because of labels, nodes of one failure domain may have more replicas than those of another. Within
    // each domain the numbers are balanced nevertheless.
    let labels = round.label_values.len();
    // First over the hosts of a domain, and then within each host.
    for depth in labels - usize::from(round.has_hosts)..=labels {
        let mut domains: Vec<_> =
            round.nodes.iter().map(|node_state| node_state.labels[..depth].to_vec()).collect();
        domains.sort();
        domains.dedup();
        if domains.len() > 1 {
            domains.iter().for_each(|domain| replicas(round, Some(domain)));
        }
    }
    supply_stranded(round);
}

/// Nodes that have too many, or more than the mean if another node has too few; the largest number first.
fn sources(
    round: &SchedulingRound<'_>,
    fair: Fair,
    number: impl Fn(&NodeState<'_>) -> usize,
    counts: impl Fn(&NodeState<'_>) -> bool,
) -> Vec<u32> {
    let few =
        |node_state: &NodeState<'_>| counts(node_state) && (number(node_state) as f64) < fair.least;
    let is_short = round.nodes.iter().any(few);
    let bar = if is_short { fair.mean } else { fair.most };
    let all = (0u32..).zip(&round.nodes);
    let mut over: Vec<_> =
        all.filter(|(_, node_state)| number(node_state) as f64 > bar).map(|(n, _)| n).collect();
    over.sort_by_key(|&n| (std::cmp::Reverse(number(&round.nodes[n as usize])), n));
    over
}

fn fair_leaders(round: &SchedulingRound<'_>) -> Fair {
    let fair = Fair::of(round, |node_state| node_state.leaders, |node_state| node_state.may_lead);
    // With as many ranges as nodes, the tolerance would leave half of the nodes without a leader.
    Fair { least: fair.least.max(fair.mean.floor().min(1.0)), ..fair }
}

fn leaders(round: &mut SchedulingRound<'_>) {
    let fair = fair_leaders(round);
    let over =
        sources(round, fair, |node_state| node_state.leaders, |node_state| node_state.may_lead);
    if over.is_empty() {
        return;
    }
    let mut led: Vec<Vec<u32>> = vec![Vec::new(); round.nodes.len()];
    let is_over = flags(round, &over);
    for (i, &leader) in (0u32..).zip(&round.leaders) {
        let may_go = round.is_free[i as usize] && !round.is_gathered[i as usize];
        if is_over.get(leader as usize).copied().unwrap_or(false) && may_go {
            led[leader as usize].push(i);
        }
    }
    let mean_load = round.mean_load();
    for from in over {
        let mut ranges = std::mem::take(&mut led[from as usize]);
        ranges.sort_by(|&a, &b| {
            round.cores[a as usize].total_cmp(&round.cores[b as usize]).then(a.cmp(&b))
        });
        for i in ranges {
            let node_state = &round.nodes[from as usize];
            let has = node_state.leaders;
            if has as f64 <= fair.mean || node_state.transfers >= round.settings.transfers_per_node
            {
                break;
            }
            transfer_leader(round, i as usize, from, fair, mean_load);
        }
    }
}

fn transfer_leader(
    round: &mut SchedulingRound<'_>,
    i: usize,
    from: u32,
    fair: Fair,
    mean_load: f64,
) {
    let (now, has) = (round.view.now_ms, round.nodes[from as usize].leaders);
    let history = round.history(i);
    if history.is_some_and(|history| history.is_cooling_down(now)) {
        return;
    }
    let source = &round.nodes[from as usize];
    let fits = |n: &u32| {
        let node_state = &round.nodes[*n as usize];
        let helps = has as f64 > fair.most || (node_state.leaders as f64) < fair.least;
        helps
            && has >= node_state.leaders + 2
            && load_allows(round, i, source, node_state, mean_load)
            && !history
                .is_some_and(|history| history.left_recently(node_state.id(), now, round.settings))
    };
    let warmth = |n: u32| round.warmth(i, round.node_id(n));
    let weigh = |n: u32| round.weigh(i, warmth(n), Benefit::Share);
    let key = |&n: &u32| (weigh(n).is_err(), round.nodes[n as usize].leaders, warmth(n), n);
    let to = round.candidates(i).filter(fits).min_by_key(key);
    if let Some(Err(unpaid)) = to.map(weigh) {
        round.decline(i, Rule::Count, |round| {
            format!("{} leads {has} ranges; {unpaid}", round.node_id(from))
        });
    } else if let Some(to) = to {
        let (range, node) = (round.id(i), round.node_id(to));
        let reason = format!(
            "{} leads {has} ranges and {node} {}, the mean is {:.1}",
            round.node_id(from),
            round.nodes[to as usize].leaders,
            fair.mean
        );
        round.order(i, Rule::Count, Action::Transfer { range, to: node }, reason);
    }
}

/// Whether the load stays even enough if `target` leads range `i` in place of `source`.
fn load_allows(
    round: &SchedulingRound<'_>,
    i: usize,
    source: &NodeState<'_>,
    target: &NodeState<'_>,
    mean_load: f64,
) -> bool {
    let (cores, band) = (round.cores[i], round.band(mean_load));
    let stays = (source.cores - cores) / source.capacity() >= mean_load - band / 2.0
        || cores / source.capacity() < band / 1000.0;
    let fits = (target.cores + cores) / target.capacity() <= mean_load + band / 2.0
        || cores / target.capacity() < band / 1000.0;
    (stays && fits) || round.stays_about_even(i, source, target)
}

/// No transfer reaches a node that is short of leaders but follows none that has ranges to spare. It gets a replica of such
/// a range, and so is not stranded any more. Only its cache is worth that copy: load alone is left to [`super::replica_load`].
fn supply_stranded(round: &mut SchedulingRound<'_>) {
    let (fair, mean_load) = (fair_leaders(round), round.mean_load());
    let is_short = |node: &NodeState<'_>| {
        node.may_lead && !node.view.is_quiet && (node.leaders as f64) < fair.least
    };
    // While replicas move, one of them may yet do.
    if !round.nodes.iter().any(is_short) || round.nodes.iter().any(|node| node.incoming > 0) {
        return;
    }
    let is_spare = |&i: &usize| {
        !round.is_gathered[i]
            && round.node(round.leaders[i]).is_some_and(|node| node.leaders as f64 > fair.mean)
    };
    let mut spare: Vec<usize> = (0..round.view.ranges.len()).filter(is_spare).collect();
    let members: Vec<u32> = spare.iter().flat_map(|&i| round.members(i)).copied().collect();
    let mut stranded = Vec::new();
    for (node, is_reached) in round.nodes.iter().zip(flags(round, &members)) {
        if is_short(node) && !is_reached {
            stranded.push(node.id());
        }
    }
    if stranded.is_empty() {
        return;
    }
    spare.retain(|&i| {
        round.has_price(i)
            && may_move(round, i)
            && round.weigh(i, CacheWarmth::Nothing, Benefit::Share).is_ok()
    });
    spare.sort_by_key(|&i| round.range(i).size_bytes);
    let found = spare.into_iter().take(MISSES_MAX).find_map(|i| {
        let leader = round.leaders[i];
        let helps = |node: &NodeState<'_>| {
            stranded.contains(&node.id())
                && load_allows(round, i, &round.nodes[leader as usize], node, mean_load)
        };
        let followers = round.members(i).iter().copied().filter(|&n| n != leader && n != NO_NODE);
        let moves = followers.filter_map(|from| {
            let to = round.destination(i, from, Spread::Kept, |node| node.leaders as f64, helps);
            Some((i, from, to.ok()?))
        });
        moves.max_by_key(|&(_, from, _)| round.nodes[from as usize].replicas)
    });
    if let Some((i, from, to)) = found {
        let (range, leaves, gets) = (round.id(i), round.node_id(from), round.node_id(to));
        let reason = format!(
            "{gets} leads {} ranges, the mean is {:.1}, and the leaders of its replicas have none to spare",
            round.nodes[to as usize].leaders, fair.mean
        );
        round.order(i, Rule::Count, Action::Move { range, from: leaves, to: gets }, reason);
    }
}

/// Balances replicas over all nodes, or over the nodes whose labels begin with `domain`.
fn replicas(round: &mut SchedulingRound<'_>, domain: Option<&Vec<u32>>) {
    let is_in = |node_state: &NodeState<'_>| {
        domain.is_none_or(|labels| node_state.labels.starts_with(labels))
    };
    let counts = |node_state: &NodeState<'_>| node_state.may_receive && is_in(node_state);
    let fair = Fair::of(round, |node_state| node_state.replicas, counts);
    let mut over = sources(round, fair, |node_state| node_state.replicas, counts);
    over.retain(|&n| is_in(&round.nodes[n as usize]));
    let open =
        |node_state: &NodeState<'_>| counts(node_state) && !round.is_receiving_enough(node_state);
    let is_open =
        |node_state: &NodeState<'_>| open(node_state) && (node_state.replicas as f64) < fair.mean;
    if over.is_empty() || !round.nodes.iter().any(is_open) {
        return;
    }
    let mut misses_left = MISSES_MAX;
    let is_over = flags(round, &over);
    let mut on: Vec<Vec<u32>> = vec![Vec::new(); round.nodes.len()];
    for i in 0..round.view.ranges.len() {
        if round.is_free[i] {
            for &n in round.members(i) {
                if is_over.get(n as usize).copied().unwrap_or(false) {
                    on[n as usize].push(i as u32);
                }
            }
        }
    }
    for from in over {
        let mut ranges = std::mem::take(&mut on[from as usize]);
        // Followers before leaders, then by size, the smallest first.
        ranges.sort_by_key(|&i| {
            let i = i as usize;
            (round.leaders[i] == from, round.range(i).size_bytes, i)
        });
        // After some ranges without a target, the other ranges of this node are skipped.
        let mut misses = 0;
        for i in ranges {
            let has = round.nodes[from as usize].replicas;
            if has as f64 <= fair.mean || misses == MISSES_PER_NODE || misses_left == 0 {
                break;
            }
            if !move_away(round, i as usize, from, fair, domain, misses == 0) {
                misses += 1;
                misses_left = misses_left.saturating_sub(1);
            }
        }
    }
}

fn may_move(round: &SchedulingRound<'_>, i: usize) -> bool {
    round.is_free[i]
        && round.is_fully_live(i)
        && !round.is_sending_enough(i)
        && !round.is_aligning(i)
}

fn move_away(
    round: &mut SchedulingRound<'_>,
    i: usize,
    from: u32,
    fair: Fair,
    domain: Option<&Vec<u32>>,
    reports_why: bool,
) -> bool {
    if !may_move(round, i)
        || (round.leaders[i] == from
            && round.weigh(i, round.best_warmth(i), Benefit::Share).is_err())
    {
        return false;
    }
    let source = &round.nodes[from as usize];
    let (has, disk) = (source.replicas, source.disk());
    let helps = |node_state: &NodeState<'_>| {
        (has as f64 > fair.most || (node_state.replicas as f64) < fair.least)
            && has >= node_state.replicas + 2
            && node_state.disk() <= disk + 0.1
            && domain.is_none_or(|labels| node_state.labels.starts_with(labels))
    };
    let by_number = |node_state: &NodeState<'_>| node_state.replicas as f64;
    match round.destination(i, from, Spread::Kept, by_number, helps) {
        Ok(to) => {
            let (range, leaves, gets) = (round.id(i), round.node_id(from), round.node_id(to));
            let reason = format!(
                "{leaves} has {has} replicas and {gets} {}, the mean is {:.1}",
                round.nodes[to as usize].replicas, fair.mean
            );
            round.order(i, Rule::Count, Action::Move { range, from: leaves, to: gets }, reason);
            true
        }
        Err(refused) => {
            // One explanation per overfull node is enough.
            if domain.is_none() && (reports_why || round.focus.is_some()) {
                round.decline(i, Rule::Count, |round| {
                    let (name, mean) = (round.node_id(from), fair.mean);
                    format!(
                        "{name} has {has} replicas, the mean is {mean:.1}, but no node is better: \
                         {refused}"
                    )
                });
            }
            false
        }
    }
}

fn flags(round: &SchedulingRound<'_>, nodes: &[u32]) -> Vec<bool> {
    let mut flags = vec![false; round.nodes.len()];
    for &n in nodes.iter().filter(|&&n| n != NO_NODE) {
        flags[n as usize] = true;
    }
    flags
}
