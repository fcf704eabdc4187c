//! Finds the keys by which the large inputs of a join can be divided, so that rows only meet others of their own bucket.

use crate::condition::Condition;
use crate::graph::{Graph, Node, NodeId};
use crate::stages::Block;
use isotherm_plan::expr::Comparison;
use std::collections::BTreeMap;

/// The sides of each `=`, in both orders.
pub(super) fn equalities<'c>(
    all: impl IntoIterator<Item = &'c Condition>,
    graph: &Graph,
) -> Vec<[NodeId; 2]> {
    let sides = |condition: &Condition| match graph.node(condition.id) {
        Node::Call(op, sides) if op.comparison() == Some(Comparison::Equal) => {
            Some([[sides[0], sides[1]], [sides[1], sides[0]]])
        }
        _ => None,
    };
    all.into_iter().filter_map(sides).flatten().collect()
}

/// A key for each of the `large` inputs, which are in ascending order. `None` unless `=` connects them all by one key each.
pub(super) fn bucket_keys(
    block: &Block,
    large: &[usize],
    graph: &mut Graph,
) -> Option<Vec<NodeId>> {
    let of_joins = block.inputs.iter().flat_map(|input| input.on.iter().flatten());
    let all = equalities(of_joins.chain(&block.conditions), graph);
    let source = 1 << block.inputs[*large.first()?].source;
    all.into_iter().find_map(|[key, _]| {
        (graph.sources(key) == source).then(|| connected(block, large, key, graph))?
    })
}

/// The keys of all `large` inputs, found by following equalities from the key `first` of the first one.
fn connected(
    block: &Block,
    large: &[usize],
    first: NodeId,
    graph: &mut Graph,
) -> Option<Vec<NodeId>> {
    let (mut keys, mut usable) = (BTreeMap::new(), Vec::new());
    let mut next = (large[0], first);
    loop {
        let (at, key) = next;
        keys.insert(at, key);
        if keys.len() == large.len() {
            return Some(keys.into_values().collect());
        }
        // A row without a partner stays in its bucket, so its nulls must not find anything.
        if block.inputs[at].on.is_none() || graph.keeps_null(key) {
            usable.push(key);
        }
        next = large.iter().filter(|at| !keys.contains_key(at)).find_map(|at| {
            let input = &block.inputs[*at];
            let all = equalities(input.on.as_ref().unwrap_or(&block.conditions), graph);
            let connects = |[own, other]: &[NodeId; 2]| {
                graph.sources(*own) == 1 << input.source && usable.contains(other)
            };
            all.into_iter().find(connects).map(|[own, _]| (*at, own))
        })?;
    }
}
