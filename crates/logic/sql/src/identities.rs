//! Finds the fields for which it matters whether `1.10` is a version or the number 1.1.

use crate::graph::{Graph, Node, NodeId, Origin};
use crate::stages::{Source, StageKind, Stages, origins};
use indexmap::IndexSet;
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::sink::Function;
use isotherm_plan::value::Value;

/// The stored fields whose unconverted values some stage groups, counts as distinct, or tests for equality.
pub(crate) fn identities(stages: &Stages) -> IndexSet<Field> {
    let Stages { graph, sources, list, .. } = stages;
    let (mut all, mut fields, mut at) = (told_apart(stages), IndexSet::new(), 0);
    while let Some(&id) = all.get_index(at) {
        at += 1;
        match graph.node(id) {
            Node::Call(Op::Pair, pair) => all.extend(pair.last().copied()),
            _ if graph.origin(id) != Origin::Field => {}
            Node::Field(_, field) => {
                fields.insert(field.clone());
            }
            Node::Scalar(stage, _) => all.extend(origins(list, *stage, 0)),
            Node::Column(source, column, _) => {
                if let Source::Stage(stage) = sources[*source] {
                    all.extend(origins(list, stage, *column));
                }
            }
            other => all.extend(other.arguments().iter().copied()),
        }
    }
    fields
}

fn is_number(graph: &Graph, id: NodeId) -> bool {
    matches!(graph.constant(id), Some(Value::Number(_)))
}

fn told_apart(Stages { graph, list, .. }: &Stages) -> IndexSet<NodeId> {
    let mut all: Vec<NodeId> = Vec::new();
    for stage in list {
        if let StageKind::Select(block) = &stage.work {
            all.extend(block.keys.iter().flatten().chain(&block.distinct_on));
            all.extend(block.outputs.iter().filter(|_| block.is_distinct));
        }
    }
    for node in graph.nodes() {
        match node {
            Node::Call(op, sides)
                if op.comparison().is_some_and(Comparison::is_equality)
                    && !sides.iter().any(|id| is_number(graph, *id)) =>
            {
                all.extend(sides);
            }
            Node::Aggregate(
                Function::CountSet | Function::CountDistinct | Function::ApproxCountDistinct,
                id,
            )
            | Node::Among(_, id, _) => all.push(*id),
            Node::In(_, id, stage) => all.extend(origins(list, *stage, 0).into_iter().chain([*id])),
            Node::Window(window, operands) => all.extend(window.split(operands)[1]),
            _ => {}
        }
    }
    all.into_iter().collect()
}
