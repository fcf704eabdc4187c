//! Declared tables: their names, the types of their columns, and the keys that conditions on their parts leave.

use crate::condition::Condition;
use crate::graph::{Graph, Node, NodeId};
use crate::kinds::{self, scalar_of};
use isotherm_pgtypes::{Column, Scalar};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::Value;
use isotherm_schema::{ColumnType, Table};
use isotherm_types::{Key, KeyRange};

/// The columns of a declared table in PostgreSQL's catalog.
pub fn declared_columns(table: &Table) -> Vec<Column> {
    let all = table.columns().map(|(own, _)| (own.name.clone(), scalar_of(own.kind).into()));
    all.map(|(name, kind)| Column { name, kind }).collect()
}

/// The rows of `DESCRIBE`, which reads none of the table's.
pub(crate) fn description(table: &Table) -> Vec<Vec<Value>> {
    let texts = table.columns().map(|(own, _)| [&own.name, own.kind.name()].map(Value::text));
    texts.map(|[name, kind]| vec![name, kind, Value::Null, Value::Null]).collect()
}

/// The texts of which a condition demands one of a `part` of the key.
fn demanded(graph: &Graph, condition: NodeId, part: Op) -> Option<Vec<Key>> {
    match graph.node(condition) {
        Node::Call(Op::Or, any) => {
            let each: Option<Vec<_>> = any.iter().map(|id| demanded(graph, *id, part)).collect();
            Some(each?.concat())
        }
        Node::Call(Op::Compare(Comparison::Equal), sides)
            if matches!(graph.node(sides[0]), Node::Call(op, _) if *op == part)
                && let Some(Value::Text(text)) = graph.constant(sides[1]) =>
        {
            Some(vec![text.clone()])
        }
        _ => None,
    }
}

/// Spans with all rows that meet the `conditions` on the table.
pub(crate) fn spans(
    table: &Table,
    graph: &Graph,
    conditions: &[Condition],
    namespace: &[u8],
) -> Vec<KeyRange> {
    table.key().spans(namespace, |part| {
        conditions.iter().filter_map(|own| demanded(graph, own.id, part)).min_by_key(Vec::len)
    })
}

/// Whether a condition demands a value of a part that all these `keys` have, which begin with the `namespace`.
pub(crate) fn is_true_in(
    keys: &KeyRange,
    graph: &Graph,
    condition: NodeId,
    namespace: &[u8],
) -> bool {
    let Node::Call(Op::Compare(Comparison::Equal), sides) = graph.node(condition) else {
        return false;
    };
    let (Node::Call(part @ Op::KeyPart { segment, .. }, _), Some(first)) =
        (graph.node(sides[0]), keys.start().strip_prefix(namespace))
    else {
        return false;
    };
    let mut slashes = (0..first.len()).filter(|at| first[*at] == b'/');
    let shared = slashes.nth((*segment).into()).map(|at| &keys.start()[..=namespace.len() + at]);
    shared.is_some_and(|shared| KeyRange::prefix(shared).covers(keys))
        && graph.constant(sides[1]) == Some(&part.apply(&[Value::text(first)]))
}

impl Graph {
    /// That of a field which is a declared column.
    pub fn declared_type(&self, node: &Node) -> Option<ColumnType> {
        let Node::Field(table, field) = node else { return None };
        self.declared.get(table)?.get(field).copied()
    }

    /// The type in which a field is read; `None` if each value keeps its own.
    pub fn stored_type(&self, id: NodeId) -> Option<Scalar> {
        match (self.scalar(id), self.declared_type(self.node(id)).map(scalar_of)) {
            // A whole number is checked even where a wider type is needed.
            (Some(own), Some(declared)) if [own, declared].into_iter().all(kinds::is_number) => {
                Some(declared)
            }
            (own, declared) => own.or(declared),
        }
    }

    /// What gives the cells of a field that type; `None` for text.
    pub fn conversion_of(&self, id: NodeId) -> Option<Op> {
        let scalar = self.stored_type(id)?;
        match self.declared_type(self.node(id)) {
            Some(declared) if scalar_of(declared) == scalar => declared.conversion(),
            _ => kinds::conversion(scalar),
        }
    }
}
