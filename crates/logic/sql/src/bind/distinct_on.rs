//! `DISTINCT ON`, which keeps the first row of each key.

use super::binder::{Binder, Bound};
use crate::error::Result;
use crate::graph::NodeId;
use crate::stages::Block;
use indexmap::IndexSet;
use std::mem::take;

impl Binder<'_> {
    /// Takes the first `keys` terms of the order as the keys of `DISTINCT ON`. They were bound as part of the order, because
    /// they follow the rules of `ORDER BY`.
    pub(super) fn distinct_on(&mut self, keys: usize, mut bound: Bound) -> Result<Bound> {
        if keys > 0 && bound.block.keys.is_some() {
            bound = self.over_groups(bound)?;
        }
        bound.block.distinct_on = bound.block.order.drain(..keys).map(|(id, _)| id).collect();
        Ok(bound)
    }

    /// Rewrites a grouped query so that it reads its groups from a separate stage.
    fn over_groups(&mut self, mut bound: Bound) -> Result<Bound> {
        let Block { outputs, order, offset, limit, .. } = &mut bound.block;
        let mut outer = Block {
            outputs: take(outputs),
            order: take(order),
            offset: take(offset),
            limit: take(limit),
            ..Block::default()
        };
        let mut needed = IndexSet::<NodeId>::new();
        let places = Vec::from_iter(outer.roots().into_iter().map(|id| needed.insert_full(id).0));
        outputs.extend(needed);
        let stage = self.stage_of("the groups before DISTINCT ON", &bound);
        let bound = self.result_of(stage, bound)?;
        for (id, at) in outer.roots_mut().into_iter().zip(places) {
            *id = self.lowering.graph.label_like(bound.block.outputs[at], *id);
        }
        Ok(Bound { block: Block { inputs: bound.block.inputs, ..outer }, ..bound })
    }
}
