//! Divides a `SELECT` with windows into a stage for their rows, a stage that appends their results, and a block that reads that.

use super::binder::{Binder, Bound};
use crate::condition::Condition;
use crate::error::{Result, refuse};
use crate::graph::{Graph, Node, NodeId};
use crate::stages::{Block, StageKind};
use crate::syntax::Select;
use indexmap::IndexSet;
use isotherm_types::limits::SQL_COLUMNS_MAX;
use std::collections::HashMap;
use std::mem::take;

impl Binder<'_> {
    /// Also binds `QUALIFY`. A window in any other clause stays in the first stage, whose planning refuses it.
    pub(super) fn windows(&mut self, select: &Select<'_>, bound: &mut Bound) -> Result<()> {
        let prefers_aliases = take(&mut self.lowering.names.prefers_aliases);
        let conditions = self.conditions(select.qualify)?;
        self.lowering.names.prefers_aliases = prefers_aliases;
        let (graph, block) = (&self.lowering.graph, &mut bound.block);
        let (ordered, tested) =
            (block.order.iter().map(|key| &key.0), conditions.iter().map(|part| &part.id));
        if !block.outputs.iter().chain(ordered).chain(tested).any(|id| graph.has_window(*id)) {
            return match select.qualify {
                Some(_) => refuse("QUALIFY needs a window function: use WHERE or HAVING"),
                None => Ok(()),
            };
        }
        if conditions.iter().any(|part| graph.has_aggregate(part.id)) {
            block.keys.get_or_insert_default();
        }
        // Names that differ only in case are unified now, because as columns of a stage they would count as different.
        for (id, _) in block.order.iter_mut().filter(|_| select.is_distinct) {
            *id = graph.position(&block.outputs, *id).map_or(*id, |at| block.outputs[at]);
        }
        self.divide(bound, conditions)
    }

    fn divide(&mut self, bound: &mut Bound, conditions: Vec<Condition>) -> Result<()> {
        let inner = &mut bound.block;
        let mut outer = Block {
            conditions,
            outputs: take(&mut inner.outputs),
            order: take(&mut inner.order),
            offset: take(&mut inner.offset),
            limit: take(&mut inner.limit),
            ..Block::default()
        };
        let keys = inner.keys.as_deref().unwrap_or_default();
        let (columns, calls) = parts(&self.lowering.graph, &outer.roots(), keys);
        let all = Vec::from_iter(columns.iter().chain(&calls).copied());
        if all.len() >= SQL_COLUMNS_MAX {
            return refuse(format!(
                "the columns, the windows and their operands must be fewer than {SQL_COLUMNS_MAX}: select fewer"
            ));
        }
        inner.outputs = columns.iter().copied().collect();
        let input = self.stage_of("the rows for the windows", bound);
        let stage = self.stage("the windows", StageKind::Windows { input, columns, calls });
        let (read, graph) = (self.rows_of(stage, &[&all])?, &mut self.lowering.graph);
        let mut replaced = HashMap::new();
        for (old, new) in all.into_iter().zip(read.outputs) {
            // A constant stays a constant, even if it is also the operand of a window.
            if graph.constant(old).is_none() {
                replaced.insert(old, graph.label_like(new, old));
            }
        }
        outer.roots_mut().into_iter().for_each(|id| *id = graph.rewrite(*id, &mut replaced));
        (bound.block, bound.stars) = (Block { inputs: read.inputs, ..outer }, Vec::new());
        Ok(())
    }
}

/// The columns that the first stage has to compute for `roots`, and the window calls in them.
///
/// For an expression with a window, the stage computes only the fields, keys and aggregates. A stage reports the invalid
/// values of its columns, although `CASE` or `coalesce` may be about to handle them.
fn parts(graph: &Graph, roots: &[NodeId], keys: &[NodeId]) -> (IndexSet<NodeId>, Vec<NodeId>) {
    let is_part = |id| match graph.node(id) {
        Node::Constant(_) => false,
        Node::Window(..) | Node::Aggregate(..) | Node::Grouping(_) => true,
        _ if graph.has_window(id) => false,
        node => node.is_leaf() || roots.contains(&id) || graph.position(keys, id).is_some(),
    };
    let (mut columns, mut calls) = (IndexSet::<NodeId>::new(), Vec::new());
    for id in graph.find(roots, is_part) {
        if let Node::Window(_, operands) = graph.node(id) {
            columns.extend(operands);
            calls.push(id);
        } else {
            columns.insert(id);
        }
    }
    (columns, calls)
}
