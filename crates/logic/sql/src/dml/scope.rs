//! Lowers the expressions that a write evaluates itself, over the rows that it has in hand.

use super::row_program::RowProgram;
use crate::bind::output_name;
use crate::condition::Condition;
use crate::error::{Result, excerpt, refuse_as, unsupported};
use crate::graph::{Node, NodeId, Origin};
use crate::kinds::{self, is_integer, is_text};
use crate::lower::{Context, Lowering, Relation};
use crate::stages::Stages;
use crate::statement::Statement;
use crate::write_syntax::{Change, is_default};
use isotherm_pgtypes::{Column, PgError, SqlState, Type};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_schema::Table;
use isotherm_types::limits::{SQL_COLUMNS_MAX, SQL_NAME_BYTES_MAX, cut_to};
use sqlparser::ast::{
    Expr, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use std::collections::HashMap;
use std::mem::take;

/// Refuses the tables that a sender may not know of, before an error could tell of their columns.
pub trait Rights {
    /// Checks the table that is written, which need not exist.
    fn check_table(&self, name: &str) -> std::result::Result<(), PgError>;
    /// Checks the tables that are read.
    fn check_source(&self, source: &Statement) -> std::result::Result<(), PgError>;
}

/// What all expressions of a statement share.
pub(super) struct Shared<'a> {
    pub context: &'a Context,
    pub table: &'a Table,
    pub rights: &'a dyn Rights,
    /// The types of the parameters, as far as they are known.
    pub types: Vec<Option<Type>>,
    /// Whether an expression needs the values of its parameters to be planned.
    pub needs_values: bool,
}

/// The tables whose columns expressions can use. Each is one row of a [`RowProgram`].
pub(super) struct Scope<'s, 'a> {
    shared: &'s mut Shared<'a>,
    lowering: Lowering,
}

/// What `SET` does to a row.
pub(super) struct Assignments {
    /// Gives the values of the columns that are not set to their defaults, if the row meets `WHERE`.
    pub program: RowProgram,
    /// Gives the values of the primary key, if `WHERE` leaves only one.
    pub key: Option<RowProgram>,
}

impl<'s, 'a> Scope<'s, 'a> {
    /// A scope with one row of the table for each of the `names`.
    pub fn new(shared: &'s mut Shared<'a>, names: &[&str]) -> Self {
        let mut context = shared.context.clone();
        context.postgres.iter_mut().for_each(|own| own.types.clone_from(&shared.types));
        let awaits_now = context.postgres.as_ref().is_some_and(|own| own.values.is_none());
        let mut lowering = Lowering { awaits_now, reads_declared: true, ..Lowering::new(context) };
        for (row, name) in names.iter().enumerate() {
            let mut columns = Vec::new();
            for (at, (column, _)) in shared.table.columns().enumerate() {
                let kind = column.kind.planned_type();
                let id = lowering.graph.add(Node::Column(row, at, Origin::of_type(kind)));
                let id = lowering.graph.with_type(id, kind);
                columns.push((column.name.clone(), lowering.label(id, &column.name)));
            }
            let name = Some((*name).to_owned());
            let relation = Relation { name, columns, is_declared: true, ..Relation::default() };
            lowering.names.relations.push(relation.into());
        }
        Self { shared, lowering }
    }

    fn program(&mut self, outputs: &[NodeId], conditions: Vec<Condition>) -> Result<RowProgram> {
        self.lowering.graph.steps.check()?;
        let mut stages = Stages { graph: take(&mut self.lowering.graph), ..Stages::default() };
        let program = RowProgram::new(&mut stages, outputs, conditions);
        self.lowering.graph = stages.graph;
        program
    }

    /// Lowers the values for the columns at these positions, apart from `DEFAULT`.
    fn assigned<'e>(
        &mut self,
        all: impl Iterator<Item = (usize, &'e Expr)>,
    ) -> Result<Vec<NodeId>> {
        let columns = &self.shared.table.declaration().columns;
        let lower = |(at, expr): (usize, &Expr)| {
            let id = self.lowering.labelled(expr)?;
            self.lowering.assigned(id, &columns[at])
        };
        all.filter(|(_, expr)| !is_default(expr)).map(lower).collect()
    }

    /// One program for all `rows` of `VALUES`, whose values are for the columns at `positions`.
    pub fn values(&mut self, positions: &[usize], rows: &[Vec<Expr>]) -> Result<RowProgram> {
        let outputs =
            self.assigned(rows.iter().flat_map(|row| positions.iter().copied().zip(row)))?;
        self.program(&outputs, Vec::new())
    }

    pub fn assignments(&mut self, change: &Change) -> Result<Assignments> {
        let mut conditions = Vec::new();
        if let Some(expr) = &change.condition {
            let id = self.lowering.condition(expr)?;
            conditions = Condition::parts(&self.lowering.graph, id, &excerpt(expr));
        }
        let positions = change.positions(self.shared.table)?.into_iter();
        let outputs = self.assigned(positions.zip(change.assignments.iter().map(|own| &own.1)))?;
        let key = self.whole_key(&conditions).map(|key| self.program(&key, Vec::new()));
        Ok(Assignments { key: key.transpose()?, program: self.program(&outputs, conditions)? })
    }

    /// The values that the `conditions` demand of the columns of the primary key, if they do of all.
    fn whole_key(&self, conditions: &[Condition]) -> Option<Vec<NodeId>> {
        let graph = &self.lowering.graph;
        let demanded = |column: NodeId, condition: &Condition| {
            let Node::Call(Op::Compare(Comparison::Equal), sides) = graph.node(condition.id) else {
                return None;
            };
            let other = sides[1 - sides.iter().position(|side| *side == column)?];
            let (a, b) = (graph.scalar(column)?, graph.scalar(other)?);
            // The assignment of a value to the column has to give the value that equals it.
            let is_alike = a == b || [is_integer, is_text].iter().any(|is| is(a) && is(b));
            (is_alike && graph.sources(other) == 0).then_some(other)
        };
        let columns = &self.lowering.names.relations[0].columns;
        let of_part = |at: &usize| conditions.iter().find_map(|own| demanded(columns[*at].1, own));
        self.shared.table.primary_key().iter().map(of_part).collect()
    }

    pub fn returning(&mut self, items: &[SelectItem]) -> Result<(RowProgram, Vec<Column>)> {
        let (relation, mut all) = (self.lowering.names.relations[0].clone(), Vec::new());
        let plain = WildcardAdditionalOptions::default();
        for item in items {
            match item {
                SelectItem::UnnamedExpr(expr) => {
                    all.push((output_name(expr, &HashMap::new()), self.lowering.labelled(expr)?));
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    all.push((alias.value.clone(), self.lowering.labelled(expr)?));
                }
                SelectItem::Wildcard(options) if *options == plain => {
                    all.extend(relation.columns.iter().cloned());
                }
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(name),
                    options,
                ) if *options == plain
                    && name.0.last().and_then(|own| own.as_ident()).map(|own| &own.value)
                        == relation.name.as_ref() =>
                {
                    all.extend(relation.columns.iter().cloned());
                }
                other => return unsupported(format_args!("{other} in RETURNING")),
            }
            if all.len() >= SQL_COLUMNS_MAX {
                let why = "RETURNING has too many columns: name fewer";
                return refuse_as(SqlState::PROGRAM_LIMIT_EXCEEDED, why);
            }
        }
        let program = self.program(&Vec::from_iter(all.iter().map(|own| own.1)), Vec::new())?;
        let column = |(mut name, id): (String, NodeId)| {
            cut_to(&mut name, SQL_NAME_BYTES_MAX);
            kinds::column(name, self.lowering.graph.column_type(&[id]))
        };
        Ok((program, all.into_iter().map(column).collect()))
    }
}

/// What was learned about the parameters counts also if an expression has failed.
impl Drop for Scope<'_, '_> {
    fn drop(&mut self) {
        for (at, kind) in self.lowering.graph.typing.iter().flat_map(|own| &own.inferred) {
            if let Some(known) = self.shared.types.get_mut(*at) {
                known.get_or_insert(*kind);
            }
        }
        self.shared.needs_values |= self.lowering.has_stand_ins.get();
    }
}
