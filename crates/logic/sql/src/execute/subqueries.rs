//! Puts the results of subqueries into the expressions that use them. As constants they narrow spans and skip chunks.

use super::allowance::Allowance;
use super::workspace::Workspace;
use crate::error::{Result, refuse, refuse_as};
use crate::graph::{Graph, Node, NodeId, StageId};
use crate::stages::StageKind;
use indexmap::IndexSet;
use isotherm_pgtypes::SqlState;
use isotherm_plan::expr::{Comparison, Op, Set};
use isotherm_plan::value::Value;
use std::collections::HashMap;

/// Most values of an `IN` that fit into no set, and are compared one by one.
const COMPARED_MAX: usize = 1000;

/// Converts a text to a time once, if the comparison `op` would convert it for every row.
fn converted(op: Op, value: &Value) -> Value {
    match (op, value.to_time()) {
        (Op::CompareTyped(_), Some(time)) if value.dropped_nanos() == 0 => Value::Time(time),
        _ => value.clone(),
    }
}

fn compare(graph: &mut Graph, op: Op, comparison: Comparison, sides: [NodeId; 2]) -> NodeId {
    let sides = sides.map(|id| {
        graph.constant(id).map(|own| converted(op, own)).map_or(id, |own| graph.literal(own))
    });
    match op {
        Op::CompareTyped(_) => graph.compare(Op::CompareTyped, comparison, sides),
        Op::CompareChecked(_) => graph.compare(Op::CompareChecked, comparison, sides),
        _ => graph.compare(Op::Compare, comparison, sides),
    }
}

impl Workspace {
    /// The definition of a stage, with the results of its subqueries filled in. A subquery that has not run counts as empty.
    pub fn work_of(&mut self, stage: StageId, allowance: Allowance<'_>) -> Result<StageKind> {
        let (mut work, mut known) = (self.stages.list[stage].work.clone(), HashMap::new());
        for id in work.roots_mut().into_iter().filter(|_| stage > 0) {
            *id = self.substitute(*id, &mut known, allowance)?;
        }
        Ok(work)
    }

    fn substitute(
        &mut self,
        id: NodeId,
        known: &mut HashMap<NodeId, NodeId>,
        allowance: Allowance<'_>,
    ) -> Result<NodeId> {
        if let Some(known) = known.get(&id) {
            return Ok(*known);
        }
        let node = self.stages.graph.node(id).clone();
        let arguments = node.arguments().iter().map(|id| self.substitute(*id, known, allowance));
        let (arguments, graph) = (arguments.collect::<Result<Vec<_>>>()?, &mut self.stages.graph);
        let new = match node {
            Node::Scalar(stage, _) => {
                match self.results.get(stage).map(|rows| (rows.first, &rows.all[..])) {
                    None | Some((0, [])) => graph.literal(Value::Null),
                    Some((0, [row])) => graph.literal(row[0].clone()),
                    Some(_) => {
                        let name = &self.stages.list[stage].name;
                        return refuse_as(
                            SqlState::CARDINALITY_VIOLATION,
                            format!(
                                "{name} has more than one row: use an aggregate or LIMIT 1 in it, or compare with it by IN"
                            ),
                        );
                    }
                }
            }
            Node::In(op, _, stage) => self.among(op, arguments[0], stage, allowance)?,
            Node::Call(op, old)
                if old != arguments
                    && let Some(comparison) = op.comparison() =>
            {
                compare(graph, op, comparison, [arguments[0], arguments[1]])
            }
            _ => graph.with_arguments(id, &arguments),
        };
        known.insert(id, new);
        Ok(self.stages.graph.label_like(new, id))
    }

    fn among(
        &mut self,
        op: Op,
        left: NodeId,
        stage: StageId,
        allowance: Allowance<'_>,
    ) -> Result<NodeId> {
        let rows = self.results.get(stage).cloned().unwrap_or_default();
        let (mut values, mut bytes) = (IndexSet::<Value>::new(), 0);
        self.for_pages(&rows, allowance, |space, page| {
            // Each value is held twice: in the set, and in the list that the set is made of.
            bytes += 2 * page.bytes;
            allowance.check(space.size_bytes() + bytes)?;
            values.extend(page.all.iter().map(|row| converted(op, &row[0])));
            Ok(())
        })?;
        let ((sets, others), graph) =
            (Set::divide(&Vec::from_iter(&values)), &mut self.stages.graph);
        if others.len() > COMPARED_MAX {
            let name = &self.stages.list[stage].name;
            return refuse(format!(
                "{name} has more than {COMPARED_MAX} texts that resemble numbers or times: convert both sides of IN, or join it in FROM"
            ));
        }
        self.set_bytes += sets.iter().map(Set::size_bytes).sum::<usize>();
        let mut any =
            Vec::from_iter(sets.into_iter().map(|set| graph.add(Node::Among(op, left, set))));
        for at in others {
            let right = graph.literal(values[at].clone());
            any.push(graph.call(op, &[left, right]));
        }
        Ok(graph.call(Op::Or, &any))
    }
}
