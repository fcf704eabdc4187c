//! Pushes a condition on partition keys down to the stage before the windows, which then keeps only the rows of those
//! partitions.

use crate::condition::Condition;
use crate::graph::{Graph, Node, NodeId, StageId};
use crate::stages::{StageKind, Stages};
use isotherm_plan::expr::Op;
use std::collections::HashMap;

/// Whether the condition only tests columns for equality with constants. `<` is excluded, because its meaning can depend on
/// the other rows of its stage.
fn is_equality(graph: &Graph, id: NodeId) -> bool {
    let is_test = |id| match graph.node(id) {
        Node::Call(Op::IsNull, all) => graph.node(all[0]).is_leaf(),
        Node::Call(op, sides) if op.comparison().is_some_and(|own| own.is_equality()) => {
            graph.node(sides[0]).is_leaf() && graph.constant(sides[1]).is_some()
        }
        _ => false,
    };
    let is_connective = |id| matches!(graph.node(id), Node::Call(Op::And | Op::Or | Op::Not, _));
    graph.find(&[id], |id| !is_connective(id)).into_iter().all(is_test)
}

impl Stages {
    pub(super) fn filter_before_windows(&mut self) {
        // A condition can pass several windows, of which the outer ones are later stages.
        for stage in (0..self.list.len()).rev() {
            let StageKind::Windows { input, .. } = self.list[stage].work else { continue };
            let conditions = self.conditions_on_partitions(stage);
            if let StageKind::Select(block) = &mut self.list[input].work
                && block.is_plain()
            {
                block.conditions.extend(conditions);
            }
        }
    }

    /// The conditions of the only reader of a window `stage` that can be pushed down, rewritten for the input of that stage.
    fn conditions_on_partitions(&mut self, stage: StageId) -> Vec<Condition> {
        let readers = (stage..self.list.len())
            .flat_map(|reader| self.read_by(reader).into_iter().map(move |read| (reader, read)));
        let [(reader, _)] = Vec::from_iter(readers.filter(|(_, read)| *read == stage))[..] else {
            return Vec::new();
        };
        let (StageKind::Windows { columns, calls, .. }, StageKind::Select(block)) =
            (&self.list[stage].work, &self.list[reader].work)
        else {
            return Vec::new();
        };
        let mut inputs = block.inputs.iter();
        let Some(input) = inputs.find(|own| self.stage_of(own.source) == Some(stage)) else {
            return Vec::new();
        };
        let key_of = |graph: &Graph, leaf: NodeId| {
            let &Node::Column(source, at, _) = graph.node(leaf) else { return None };
            let key = *columns.get_index(at).filter(|_| source == input.source)?;
            let partitions = |call: &NodeId| matches!(graph.node(*call), Node::Window(window, all) if window.split(all)[1].contains(&key));
            calls.iter().all(partitions).then_some((leaf, key))
        };
        let (graph, mut copies) = (&mut self.graph, Vec::new());
        for condition in input.on.as_ref().unwrap_or(&block.conditions) {
            let leaves = graph.leaves(&[condition.id]).into_iter();
            let keys: Option<HashMap<_, _>> = leaves.map(|leaf| key_of(graph, leaf)).collect();
            if let Some(mut keys) = keys.filter(|_| is_equality(graph, condition.id)) {
                copies.push_mut(condition.clone()).id = graph.rewrite(condition.id, &mut keys);
            }
        }
        copies
    }
}
