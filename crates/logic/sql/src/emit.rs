//! Translates the expression graph into two programs: one over rows, and one over groups.

use crate::error::{Result, refuse_as};
use crate::graph::{Graph, Node, NodeId, SourceId};
use indexmap::{IndexMap, IndexSet};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::PlanError;
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Checks, Comparison, Expr, ExprId, Op, Program, Set, TextOrder};
use isotherm_plan::sink::Function;
use isotherm_plan::value::Value;
use std::collections::HashMap;

/// The text that each expression of a program has in the statement.
pub(crate) type Labels = HashMap<ExprId, String>;

/// Where a program over rows finds a node that it does not compute.
#[derive(Clone, Copy)]
pub(crate) enum NodeLocation {
    /// In this column of computed rows.
    Column(usize),
    /// In the table of this join.
    Joined(usize),
}

/// Copies the nodes that a program needs.
pub(crate) struct Emitter<'g> {
    graph: &'g Graph,
    /// The keys of the groups, if this is the program over groups.
    keys: Option<&'g [NodeId]>,
    namespace_bytes: usize,
    emitted: HashMap<NodeId, ExprId>,
    pub program: Program,
    pub checks: Checks,
    pub labels: Labels,
    /// The columns of the program over rows, each with its spelling if the statement names it.
    pub fields: IndexMap<Field, Option<String>>,
    /// The fields that each table is expected to have, as positions in `fields`.
    pub expected: Vec<(SourceId, usize)>,
    /// Like `expected`, for the fields whose type is not text. Their empty text is always null.
    pub converted: Vec<(SourceId, usize)>,
    /// For each typed field, the expression that reads its unconverted cells.
    cells: HashMap<usize, ExprId>,
    pub places: HashMap<NodeId, NodeLocation>,
    /// The columns that are needed of the table of each join.
    pub joined: Vec<IndexSet<NodeId>>,
    /// The columns of a union, each with its expression for every table.
    pub branches: Vec<(ExprId, Vec<ExprId>)>,
    /// The columns of the program over groups, after the keys.
    pub aggregates: IndexSet<(Function, NodeId)>,
}

impl<'g> Emitter<'g> {
    pub fn over_rows(graph: &'g Graph, namespace_bytes: usize) -> Self {
        let (emitted, program, checks, labels, fields, aggregates) = Default::default();
        let (expected, places, joined, branches) = Default::default();
        Self {
            graph,
            keys: None,
            namespace_bytes,
            emitted,
            program,
            checks,
            labels,
            fields,
            expected,
            places,
            joined,
            branches,
            converted: Vec::new(),
            cells: HashMap::new(),
            aggregates,
        }
    }

    pub fn over_groups(graph: &'g Graph, keys: &'g [NodeId]) -> Self {
        Self { keys: Some(keys), ..Self::over_rows(graph, 0) }
    }

    pub fn field(&mut self, field: Field, name: Option<&String>) -> usize {
        self.fields
            .get_index_of(&field)
            .unwrap_or_else(|| self.fields.insert_full(field, name.cloned()).0)
    }

    pub fn joined(&mut self, join: usize, id: NodeId) -> usize {
        self.joined[join].insert_full(id).0
    }

    pub fn all(&mut self, ids: &[NodeId]) -> Result<Vec<ExprId>> {
        ids.iter().map(|id| self.emit(*id)).collect()
    }

    pub fn emit(&mut self, id: NodeId) -> Result<ExprId> {
        self.graph.steps.take(1);
        self.graph.steps.check()?;
        if let Some(known) = self.emitted.get(&id) {
            return Ok(*known);
        }
        let emitted = match self.graph.node(id) {
            Node::Clocked(inner, _) if !self.places.contains_key(&id) => self.emit(*inner)?,
            _ => self.translate(id).map(|expr| self.program.push(expr))?,
        };
        self.emitted.insert(id, emitted);
        self.labels.extend(self.graph.labels.get(&id).map(|label| (emitted, label.clone())));
        Ok(emitted)
    }

    /// Emits an expression whose values are put in order, and has that order checked.
    pub fn sorted(&mut self, id: NodeId) -> Result<ExprId> {
        let emitted = self.emit(id)?;
        self.checks.sorted.extend(self.graph.text_order(id).map(|order| (emitted, order)));
        Ok(emitted)
    }

    /// What `ORDER BY` sorts by for an expression.
    pub fn sort_keys(&mut self, id: NodeId) -> Result<Vec<ExprId>> {
        let emitted = self.sorted(id)?;
        Ok(match self.graph.text_order(id) {
            Some(TextOrder::Typed) => [Op::Ordinal, Op::Nanoseconds]
                .map(|op| self.program.push(Expr::Call(op, vec![emitted])))
                .into(),
            _ => vec![emitted],
        })
    }

    /// Emits `OR`. Equalities of one expression with several constants become a lookup in a set.
    fn any_of(&mut self, any: &[NodeId]) -> Result<Expr> {
        let (graph, mut lists, mut rest) =
            (self.graph, IndexMap::<_, (Vec<_>, Vec<_>)>::new(), Vec::new());
        for (at, id) in IndexSet::<&NodeId>::from_iter(any).into_iter().enumerate() {
            match graph.node(*id) {
                Node::Call(op, sides)
                    if op.comparison() == Some(Comparison::Equal)
                        && self.keys.is_none_or(|keys| graph.position(keys, *id).is_none())
                        && !self.places.contains_key(id)
                        && let Some(constant) = graph.constant(sides[1]) =>
                {
                    lists.entry((*op, sides[0])).or_default().extend([((at, *id), constant)]);
                }
                _ => rest.push((at, *id)),
            }
        }
        let mut arguments = Vec::new();
        for ((op, left), (comparisons, constants)) in lists {
            let (sets, others) = Set::divide(&constants);
            rest.extend(others.into_iter().map(|at| comparisons[at]));
            for set in sets {
                let left = self.emit(left)?;
                arguments.push(self.program.push(Expr::In(op, left, set)));
            }
        }
        rest.sort_unstable();
        for (_, id) in rest {
            arguments.push(self.emit(id)?);
        }
        Ok(Expr::Call(Op::Or, arguments))
    }

    /// Registers the next expression of the program as a column of a union. `each` has its form for every table.
    fn branch(&mut self, each: Vec<ExprId>) -> Expr {
        let first = self.program.0[each[0]].clone();
        self.branches.push((self.program.0.len(), each));
        first
    }

    /// The position of a field with a type, if this program reads it from stored rows.
    fn typed_field(&mut self, id: NodeId) -> Option<usize> {
        let (graph, is_stored) =
            (self.graph, self.keys.is_none() && !self.places.contains_key(&id));
        let (Node::Field(table, field), Some(_), true) =
            (graph.node(id), graph.stored_type(id), is_stored)
        else {
            return None;
        };
        let column = self.field(field.clone(), graph.labels.get(&id));
        self.expected.push((*table, column));
        self.converted.extend(graph.conversion_of(id).map(|_| (*table, column)));
        Some(column)
    }

    /// Emits a stored field that has another source in the rows that lack it. That is the default with which its column was
    /// added, or the path that a declared name with dots spells.
    fn with_fallback(&mut self, id: NodeId, wants_spelling: bool) -> Option<Expr> {
        let (graph, is_stored) =
            (self.graph, self.keys.is_none() && !self.places.contains_key(&id));
        let (Node::Field(table, own), true) = (graph.node(id), is_stored) else { return None };
        let missing = graph.missing_cell(*table, own);
        let nested = if missing.is_some() { None } else { Some(graph.nested_field(*table, own)?) };
        let conversion = graph.conversion_of(id).filter(|_| !wants_spelling);
        let is_text = wants_spelling || graph.stored_type(id).is_some();
        let mut read = |field: Field| {
            let column = self.field(field, None);
            self.converted.extend(graph.conversion_of(id).map(|_| (*table, column)));
            let cells = self.cells(column, id);
            let value = match conversion {
                Some(op) => Expr::Call(op, vec![cells]),
                None if is_text => Expr::Spelling(column),
                None => Expr::Column(column),
            };
            (cells, self.program.push(value))
        };
        let ((cells, value), nested) = (read(own.clone()), nested.map(read));
        let (lacks, fallback) = match missing {
            Some((column, cell)) => {
                let constant = match conversion {
                    Some(op) => op.apply(&[cell.value()]),
                    None if cell.is_empty_text() => Value::text(""),
                    None if is_text => cell.spelling(),
                    None => cell.value(),
                };
                let lacks = Expr::IsMissing(self.field(column, None));
                (lacks, self.program.push(Expr::Constant(constant)))
            }
            None => (Expr::Call(Op::IsNull, vec![cells]), nested?.1),
        };
        Some(Expr::Call(Op::Case, vec![self.program.push(lacks), fallback, value]))
    }

    fn cells(&mut self, column: usize, field: NodeId) -> ExprId {
        let id =
            *self.cells.entry(column).or_insert_with(|| self.program.push(Expr::Column(column)));
        self.labels.extend(self.graph.labels.get(&field).map(|label| (id, label.clone())));
        id
    }

    /// Emits a call. An operation that converts its arguments itself, and reports those that do not fit, gets a field
    /// unconverted. Only then can it skip a chunk by its bounds, or be answered from an index.
    fn call(&mut self, mut op: Op, arguments: &[NodeId]) -> Result<Expr> {
        let converts = match op {
            Op::Compare(_) => {
                matches!(self.graph.constant(arguments[1]), Some(Value::Number(_) | Value::Time(_)))
            }
            Op::ToNumber | Op::CastNumber | Op::Multiply | Op::Divide | Op::IsNull => true,
            _ => matches!(op, Op::CastDate | Op::CastTimestamp | Op::Extract(_) | Op::Truncate(_)),
        };
        let mut all = Vec::new();
        for id in arguments {
            let scalar = self.graph.stored_type(*id);
            let is_declared = self.graph.declared_type(self.graph.node(*id)).is_some();
            let is_strict = match scalar {
                // Other operations would convert a time with an offset to UTC.
                _ if self.graph.conversion_of(*id) == Some(Op::OnlyLocalTime) => op == Op::IsNull,
                // An equality would take a value of another type for unequal.
                Some(Scalar::Timestamp | Scalar::TimestampTz) => {
                    !op.comparison().is_some_and(Comparison::is_equality)
                }
                Some(Scalar::Int8 | Scalar::Json | Scalar::Jsonb) => op == Op::IsNull,
                Some(Scalar::Int2 | Scalar::Int4) if is_declared => op == Op::IsNull,
                Some(Scalar::Text | Scalar::Varchar | Scalar::Uuid) if is_declared => false,
                Some(Scalar::Float8) if is_declared => op.comparison().is_none(),
                // Other operations would take a timestamp for a date, or any number for a boolean.
                Some(Scalar::Date | Scalar::Bool) => op == Op::IsNull,
                // A comparison takes true for 1.
                Some(Scalar::Numeric) => op.comparison().is_none(),
                _ => true,
            };
            if let Some(either) = self.with_fallback(*id, op == Op::IsNull) {
                let either = self.program.push(either);
                self.labels.extend(self.graph.labels.get(id).map(|label| (either, label.clone())));
                all.push(either);
                continue;
            }
            all.push(match self.typed_field(*id).filter(|_| converts && is_strict) {
                Some(column) => {
                    op = match (op, scalar) {
                        (Op::CastNumber, Some(Scalar::Numeric)) => Op::ToNumber,
                        _ => op.comparison().map_or(op, Op::CompareTyped),
                    };
                    self.cells(column, *id)
                }
                None => self.emit(*id)?,
            });
        }
        Ok(Expr::Call(op, all))
    }

    fn translate(&mut self, id: NodeId) -> Result<Expr> {
        let (graph, label) = (self.graph, self.graph.labels.get(&id));
        if let Some(key) = self.keys.and_then(|keys| graph.position(keys, id)) {
            return Ok(Expr::Column(key));
        }
        match self.places.get(&id) {
            Some(&NodeLocation::Column(column)) => return Ok(Expr::Column(column)),
            Some(&NodeLocation::Joined(join)) => {
                return Ok(Expr::Joined { join, column: self.joined(join, id) });
            }
            None => {}
        }
        Ok(match (graph.node(id), self.keys) {
            (Node::Constant(value), _) => Expr::Constant(value.clone()),
            (Node::Parameter(_), _) => Expr::Constant(Value::Null),
            (Node::Field(..), _) if let Some(either) = self.with_fallback(id, false) => either,
            (Node::Spelling(field), _) if let Some(either) = self.with_fallback(*field, true) => {
                either
            }
            (Node::Field(..), _) if let Some(column) = self.typed_field(id) => {
                match graph.conversion_of(id) {
                    Some(op) => Expr::Call(op, vec![self.cells(column, id)]),
                    None => Expr::Spelling(column),
                }
            }
            (Node::Spelling(field), _) if let Some(column) = self.typed_field(*field) => {
                Expr::Spelling(column)
            }
            (Node::Clocked(inner, _), _) => self.translate(*inner)?,
            (Node::Call(Op::Subtract, sides), _) if graph.is_timestamp(sides[1]) => {
                return refuse_as(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    "a difference of timestamps is an interval, which can only be compared: write extract(epoch FROM b - a) for its seconds",
                );
            }
            (Node::Call(Op::Or, any), _) => self.any_of(any)?,
            (Node::Call(op, arguments), keys)
                if keys.is_none() || !matches!(op, Op::KeyPart { .. }) =>
            {
                self.call(*op, arguments)?
            }
            (Node::Among(op, left, set), _) => Expr::In(*op, self.emit(*left)?, set.clone()),
            (Node::Branch(_, each), None) => {
                let each = self.all(each)?;
                self.branch(each)
            }
            (Node::Spelling(column), None) if let Node::Branch(_, each) = graph.node(*column) => {
                let mut each = self.all(each)?;
                for own in &mut each {
                    if let Expr::Column(field) = self.program.0[*own] {
                        *own = self.program.push(Expr::Spelling(field));
                    }
                }
                self.branch(each)
            }
            (Node::Scalar(..) | Node::In(..), _) | (Node::Column(..) | Node::Position(_), None) => {
                return Err(PlanError::Malformed("a stage has not run".to_owned()).into());
            }
            (Node::Window(..), _) => {
                return refuse_as(
                    SqlState("42P20"),
                    "a window function cannot be in WHERE, ON, GROUP BY, HAVING, VALUES, an aggregate or another window: use QUALIFY for a condition on it, or compute it in a subquery",
                );
            }
            (Node::Key(_), None) => {
                Expr::Key { column: self.field(Field::Key, None), skipped: self.namespace_bytes }
            }
            (Node::Field(table, field), None) => {
                let column = self.field(field.clone(), label);
                self.expected.push((*table, column));
                Expr::Column(column)
            }
            (Node::Spelling(field), _) => match (self.translate(*field)?, self.keys) {
                (Expr::Column(column), None) => Expr::Spelling(column),
                _ => {
                    graph.check_places(*field)?;
                    Expr::Call(Op::CastText, vec![self.emit(*field)?])
                }
            },
            (Node::Aggregate(function, argument), Some(keys)) => {
                Expr::Column(keys.len() + self.aggregates.insert_full((*function, *argument)).0)
            }
            (Node::Grouping(key), Some(keys)) if graph.position(keys, *key).is_some() => {
                Expr::Constant(0.into())
            }
            (Node::Grouping(_), _) => {
                return refuse_as(
                    SqlState::GROUPING_ERROR,
                    "GROUPING takes expressions of GROUP BY, and cannot be in WHERE, ON or GROUP BY",
                );
            }
            (Node::Aggregate(..), None) => {
                return refuse_as(
                    SqlState::GROUPING_ERROR,
                    "an aggregate cannot be in WHERE or GROUP BY, nor in ON: use HAVING for a condition on it",
                );
            }
            (
                Node::Key(_)
                | Node::Call(..)
                | Node::Field(..)
                | Node::Column(..)
                | Node::Position(_)
                | Node::Branch(..),
                _,
            ) => {
                let name = label.map_or("a column", String::as_str);
                return refuse_as(
                    SqlState::GROUPING_ERROR,
                    format!(
                        "{name} can differ within a group: add it to GROUP BY, or use an aggregate such as min({name})"
                    ),
                );
            }
        })
    }
}
