//! The parts of `WHERE` and `ON`, which can be tested in different places.

use crate::error::excerpt;
use crate::graph::{Graph, Node, NodeId};
use indexmap::IndexSet;
use isotherm_plan::expr::Op;
use std::sync::Arc;

/// Something that every row has to meet.
#[derive(Clone)]
pub(crate) struct Condition {
    pub id: NodeId,
    /// The text of this condition in the statement, or of the whole condition that it is a part of.
    label: Arc<str>,
}

fn conjuncts(graph: &Graph, id: NodeId) -> Vec<NodeId> {
    graph.find(&[id], |id| !matches!(graph.node(id), Node::Call(Op::And, _)))
}

impl Condition {
    /// The parts of a node that `AND` connects.
    pub fn parts(graph: &Graph, id: NodeId, label: &str) -> Vec<Self> {
        let label = Arc::<str>::from(label);
        conjuncts(graph, id).into_iter().map(|id| Self { id, label: label.clone() }).collect()
    }

    /// The conditions that every alternative of an `OR` contains. One of them can be the key of a join.
    pub fn implied(&self, graph: &Graph) -> Vec<Self> {
        let Node::Call(Op::Or, any) = graph.node(self.id) else { return Vec::new() };
        let each = any.iter().map(|id| IndexSet::<NodeId>::from_iter(conjuncts(graph, *id)));
        let common = each.reduce(|common, own| &common & &own).unwrap_or_default();
        common.into_iter().map(|id| Self { id, ..self.clone() }).collect()
    }

    /// Connects all `parts` with `AND`.
    pub fn all(parts: &[Self], graph: &mut Graph) -> Option<NodeId> {
        let id = match parts {
            [] => return None,
            [only] => only.id,
            _ => graph.call(Op::And, &Vec::from_iter(parts.iter().map(|part| part.id))),
        };
        graph.labels.entry(id).or_insert_with(|| excerpt(Self::spelled(parts)));
        Some(id)
    }

    pub fn spelled(parts: &[Self]) -> String {
        let labels = IndexSet::<&str>::from_iter(parts.iter().map(|part| &*part.label));
        Vec::from_iter(labels).join(" AND ")
    }
}
