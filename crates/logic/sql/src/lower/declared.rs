//! The columns and the rows of a declared table.

use super::state::{Lowering, Relation};
use crate::clock::TimeKind;
use crate::condition::Condition;
use crate::error::excerpt;
use crate::graph::{Node, NodeId, SourceId};
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use isotherm_schema::{ColumnType, Table};

impl Lowering {
    /// The columns that are parts of the key.
    pub fn key_parts(&mut self, source: SourceId, table: &Table) -> Vec<(String, NodeId)> {
        let (graph, mut columns) = (&mut self.graph, Vec::new());
        let key = graph.add(Node::Key(source));
        for (column, part) in table.columns().filter_map(|(own, part)| Some((own, part?))) {
            let mut text = graph.call(part, &[key]);
            // Only the key of a counter has such a part.
            if !column.not_null {
                let shape = graph.literal(Value::text(table.key().shape_with_null(&column.name)));
                let branch =
                    [graph.call(Op::KeyMatches, &[key, shape]), graph.literal(Value::Null), text];
                text = graph.call(Op::Case, &branch);
            }
            let mut id = column.kind.conversion().map_or(text, |op| graph.call(op, &[text]));
            if column.kind == ColumnType::Timestamptz {
                id = graph.with_clock(id, TimeKind::Instant);
            }
            columns.push((column.name.clone(), graph.with_type(id, column.kind.planned_type())));
        }
        columns
    }

    /// Gives `relation` the columns of a declared table. Returns the conditions that select the rows of that table within
    /// its span.
    pub fn declare(
        &mut self,
        source: SourceId,
        table: &Table,
        relation: &mut Relation,
    ) -> Vec<Condition> {
        let types = table.fields().map(|own| (own.field(), own.kind)).collect();
        self.graph.declared.insert(source, types);
        (relation.table, relation.is_declared) = (Some(source), true);
        relation.columns = self.key_parts(source, table);
        for column in table.fields() {
            self.scan(source).described.insert(column.field());
            let missing = column.missing.as_ref().and_then(|value| column.kind.spell(value));
            self.graph
                .missing
                .extend(missing.map(|text| ((source, column.field()), text.to_vec())));
            let id = self.graph.add(Node::Field(source, column.field()));
            relation.columns.push((column.name.clone(), id));
        }
        relation.columns.sort_by_key(|(name, _)| table.position(name));
        let graph = &mut self.graph;
        let sides = [graph.add(Node::Key(source)), graph.literal(Value::text(table.key().shape()))];
        let id = graph.call(Op::KeyMatches, &sides);
        Condition::parts(graph, id, &format!("_key fits '{}'", excerpt(table.key())))
    }
}
