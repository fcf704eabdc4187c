//! Declared tables: their names, the types of their columns, and the spans that conditions on key parts select.

use crate::condition::Condition;
use crate::error::{SqlError, excerpt};
use crate::graph::{Graph, Node, NodeId, SourceId};
use crate::kinds::{self, scalar_of};
use isotherm_pgtypes::{Column, Scalar, SqlState};
use isotherm_plan::batch::{Cell, Extractor, Field, Places};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::Value;
use isotherm_schema::{ColumnType, Table, nested_path};
use isotherm_types::{Key, KeyRange, ValueKind};

/// The columns of a declared table in PostgreSQL's catalog.
pub fn declared_columns(table: &Table) -> Vec<Column> {
    let all = table.columns().map(|(own, _)| (own.name.clone(), own.kind.pg_type()));
    all.map(|(name, kind)| Column { name, kind }).collect()
}

/// The error for a table that is not declared, with the command that declares the keys with `prefix`.
pub(crate) fn missing_declaration(name: &str, prefix: &[u8]) -> SqlError {
    /// With its quotes, a longer prefix might not fit into the message.
    const PREFIX_BYTES_MAX: usize = 100;
    let is_pasteable = |text: &&str| {
        (1..=PREFIX_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
    };
    let word = str::from_utf8(prefix).ok().filter(is_pasteable).and_then(|text| {
        // The command would take a leading hyphen for a flag.
        let end_of_flags = if text.starts_with('-') { "-- " } else { "" };
        Some(format!("{end_of_flags}{}", shlex::try_quote(text).ok()?))
    });
    let why = format!(
        "relation \"{}\" does not exist: the PostgreSQL port serves only declared tables, which SHOW TABLES lists; to declare the keys of a prefix, begin with: isotherm table suggest {}",
        excerpt(name),
        word.as_deref().unwrap_or("PREFIX")
    );
    SqlState::UNDEFINED_TABLE.error(why).into()
}

/// The result of `DESCRIBE` for a declared table. It reads no stored rows.
pub(crate) fn description(table: &Table) -> Vec<Vec<Value>> {
    let texts = table.columns().map(|(own, _)| [&own.name, &own.kind.to_string()].map(Value::text));
    texts.map(|[name, kind]| vec![name, kind, Value::Null, Value::Null]).collect()
}

/// Whether a node is a `part` of the key after its `conversion`.
fn reads_part(graph: &Graph, id: NodeId, part: Op, conversion: Option<Op>) -> bool {
    match (graph.node(id), conversion) {
        (Node::Clocked(inner, _), _) => reads_part(graph, *inner, part, conversion),
        // The part of a counter, which can be null.
        (Node::Call(Op::Case, all), None)
            if matches!(graph.node(all[0]), Node::Call(Op::KeyMatches, _)) =>
        {
            reads_part(graph, all[2], part, None)
        }
        (Node::Call(op, _), None) => *op == part,
        (Node::Call(op, all), Some(wanted)) => {
            *op == wanted && all.len() == 1 && reads_part(graph, all[0], part, None)
        }
        _ => false,
    }
}

/// The values to which a condition restricts a `part` of the key, as in `part = 'a' OR part = 'b'`. `None` for any other
/// condition.
fn demanded(graph: &Graph, condition: NodeId, part: Op, kind: ColumnType) -> Option<Vec<Key>> {
    let alternatives =
        graph.find(&[condition], |id| !matches!(graph.node(id), Node::Call(Op::Or, _)));
    let text_of = |id: NodeId| {
        let Node::Call(op, sides) = graph.node(id) else { return None };
        let is_equality = match kind.conversion() {
            None => *op == Op::Compare(Comparison::Equal),
            Some(_) => op.comparison() == Some(Comparison::Equal),
        };
        (is_equality && reads_part(graph, sides[0], part, kind.conversion())).then_some(())?;
        kind.spell(&match graph.constant(sides[1])? {
            Value::Text(text) if kind.conversion().is_some() => kind.read(Cell::Plain(text)),
            value => kind.equivalent(value)?,
        })
    };
    alternatives.into_iter().map(text_of).collect()
}

/// Spans that contain all rows that meet the `conditions` on the table.
pub(crate) fn spans(
    table: &Table,
    graph: &Graph,
    conditions: &[Condition],
    namespace: &[u8],
) -> Vec<KeyRange> {
    let is_strict = table.declaration().is_strict;
    table.key().spans(namespace, is_strict, |part| {
        let kind = table.columns().find(|(_, own)| *own == Some(part))?.0.kind;
        // Unless the table is strict, a key can spell 7 as 007. Its text can still be compared.
        let kinds = [ColumnType::Text, kind].into_iter().take(1 + usize::from(is_strict));
        let all = kinds.flat_map(|kind| {
            conditions.iter().filter_map(move |own| demanded(graph, own.id, part, kind))
        });
        all.min_by_key(Vec::len)
    })
}

/// Whether a condition such as `part = 'a'` holds for all `keys`, because they share that part. The keys begin with
/// `namespace`.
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
    /// The declared type of a node, if it is a column of a declared table.
    pub fn declared_type(&self, node: &Node) -> Option<ColumnType> {
        let Node::Field(table, field) = node else { return None };
        if *field == Field::WrittenAt {
            return Some(ColumnType::Bigint);
        }
        self.declared.get(table)?.get(field).copied()
    }

    /// Reads a `field` that begins with a declared name such as `tags.region` as a nested path instead of one flat name.
    pub fn nested_field(&self, table: SourceId, field: &Field) -> Option<Field> {
        let Field::Path(steps, records) = field else { return None };
        let (first, rest) = steps.split_first()?;
        let path = nested_path(first.name()?)?;
        let is_declared =
            self.declared.get(&table)?.contains_key(&Field::Path(vec![first.clone()], *records));
        is_declared.then(|| Field::Path([&path[..], rest].concat(), *records))
    }

    /// If `field` is a column that was added with a default, or a path into one: that column, and the cell that the field has
    /// in the rows that lack the column.
    pub fn missing_cell(&self, table: SourceId, field: &Field) -> Option<(Field, Cell<'_>)> {
        let Field::Path(steps, records) = field else { return None };
        let (first, rest) = steps.split_first().filter(|_| !self.missing.is_empty())?;
        let column = Field::Path(vec![first.clone()], *records);
        let text = self.missing.get(&(table, column.clone()))?;
        if rest.is_empty() {
            return Some((column, Cell::Plain(text)));
        }
        let (mut extractor, mut places) = (Extractor::default(), Places::default());
        let slot = extractor.add(rest, *records);
        extractor.find(text, ValueKind::String, &mut places);
        Some((column, extractor.cell(slot, text, ValueKind::String, &places)))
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

    /// The operation that converts the cells of a field to its [stored type](Self::stored_type); `None` for text.
    pub fn conversion_of(&self, id: NodeId) -> Option<Op> {
        let scalar = self.stored_type(id)?;
        match self.declared_type(self.node(id)) {
            Some(declared) if scalar_of(declared) == scalar => declared.conversion(),
            // In UTC, a conversion to an instant changes only the type of the field.
            Some(declared @ ColumnType::Timestamp) if scalar == Scalar::TimestampTz => {
                declared.conversion()
            }
            _ => kinds::conversion(scalar),
        }
    }
}
