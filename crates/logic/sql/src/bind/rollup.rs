//! Divides a `SELECT` with `ROLLUP` into a stage for each grouping, and a block that reads their union.
//!
//! Each stage reads the rows again at the same timestamp, so every aggregate has its subtotals, and kept totals can answer.

use super::binder::{Binder, Bound};
use crate::condition::Condition;
use crate::error::{Result, refuse, refuse_present};
use crate::graph::{Graph, Node, NodeId};
use crate::stages::{Block, StageKind};
use crate::syntax::Select;
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use std::collections::HashMap;
use std::mem::take;

const GROUPINGS_MAX: usize = 16;

/// The keys of each grouping of a `GROUP BY`. The first has all keys.
pub(super) struct Groupings(Vec<Vec<NodeId>>);

impl Default for Groupings {
    fn default() -> Self {
        Self(vec![Vec::new()])
    }
}

impl Groupings {
    pub fn keys(&self) -> &[NodeId] {
        &self.0[0]
    }

    /// Adds keys to all groupings.
    pub fn extend(&mut self, keys: &[NodeId]) {
        self.0.iter_mut().for_each(|own| own.extend(keys));
    }

    /// Combines each grouping with all `levels`, then with all but the last, and so on down to none.
    pub fn roll_up(&mut self, levels: &[Vec<NodeId>]) -> Result<()> {
        if self.0.len() * (levels.len() + 1) > GROUPINGS_MAX {
            return refuse(format!(
                "ROLLUP gives more than {GROUPINGS_MAX} groupings: put keys that belong together in parentheses"
            ));
        }
        let combined = |own: &Vec<NodeId>| {
            let counts = (0..=levels.len()).rev();
            Vec::from_iter(counts.map(|count| [&own[..], &levels[..count].concat()].concat()))
        };
        self.0 = self.0.iter().flat_map(combined).collect();
        Ok(())
    }
}

/// What a grouping by `kept`, out of all `keys`, computes in place of `part`.
fn in_grouping(graph: &mut Graph, part: NodeId, [keys, kept]: [&[NodeId]; 2]) -> NodeId {
    let is_left_out = |id| graph.position(keys, id).is_some() && graph.position(kept, id).is_none();
    match *graph.node(part) {
        Node::Grouping(key) if is_left_out(key) => graph.literal(1),
        Node::Spelling(key) if is_left_out(key) && graph.position(kept, part).is_none() => {
            graph.literal(Value::Null)
        }
        _ if is_left_out(part) => graph.literal(Value::Null),
        _ => part,
    }
}

impl Binder<'_> {
    pub(super) fn roll_up(
        &mut self,
        select: &Select<'_>,
        bound: &mut Bound,
        groupings: &Groupings,
    ) -> Result<()> {
        if groupings.0.len() == 1 {
            return Ok(());
        }
        let (graph, inner, keys) = (&mut self.lowering.graph, &mut bound.block, groupings.keys());
        refuse_present(&[
            (select.qualify.is_some(), "QUALIFY with ROLLUP"),
            (keys.iter().any(|id| graph.sources(*id) == 0), "a constant key beside ROLLUP"),
        ])?;
        let having = take(&mut inner.having).zip(select.having);
        let mut outer = Block {
            conditions: having
                .map_or(Vec::new(), |(id, expr)| Condition::parts(graph, id, &expr.to_string())),
            outputs: take(&mut inner.outputs),
            order: take(&mut inner.order),
            offset: take(&mut inner.offset),
            limit: take(&mut inner.limit),
            ..Block::default()
        };
        // A column that is no key is a part too, so that the planning of the stages refuses it.
        let mut parts = graph.find(&outer.roots(), |id| match graph.node(id) {
            Node::Aggregate(..) | Node::Grouping(_) | Node::Call(Op::KeyPart { .. }, _) => true,
            node => node.is_leaf() || graph.position(keys, id).is_some(),
        });
        if parts.is_empty() {
            parts.push(keys[0]);
        }
        let (mut stages, mut outputs) = (Vec::new(), Vec::new());
        for kept in &groupings.0 {
            let graph = &mut self.lowering.graph;
            let own = Vec::from_iter(parts.iter().map(|id| in_grouping(graph, *id, [keys, kept])));
            (bound.block.keys, bound.block.outputs) = (Some(kept.clone()), own.clone());
            stages.push(self.stage_of("a grouping of ROLLUP", bound));
            outputs.push(own);
        }
        let stage = self.stage("the groupings of ROLLUP", StageKind::UnionAll(stages));
        let read = self.rows_of(stage, &Vec::from_iter(outputs.iter().map(Vec::as_slice)))?;
        let graph = &mut self.lowering.graph;
        let columns = parts.into_iter().zip(read.outputs);
        let mut replaced =
            HashMap::from_iter(columns.map(|(old, new)| (old, graph.label_like(new, old))));
        outer.roots_mut().into_iter().for_each(|id| *id = graph.rewrite(*id, &mut replaced));
        (bound.block, bound.stars) = (Block { inputs: read.inputs, ..outer }, Vec::new());
        Ok(())
    }
}
