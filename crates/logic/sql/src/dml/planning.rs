//! From the text of a write to its plan.

use super::pieces::{WRITE_PARAMETERS_MAX, pieces};
use super::plan::{OnConflict, Set, Values, Verb, Work, WritePlan};
use super::scope::{Rights, Scope, Shared};
use crate::depth::on_own_stack;
use crate::error::{Result, excerpt, refuse_as};
use crate::lower::{Context, Postgres};
use crate::sample::Samples;
use crate::statement::{Planning, Statement};
use crate::write_syntax::declared;
use crate::write_syntax::{
    Action, Change, Conflict, Rows, Write, is_default, names_of, positions, targets,
};
use isotherm_pgtypes::{Description, PgError, Scalar, SqlState};
use isotherm_schema::Table;
use isotherm_types::Timestamp;
use sqlparser::ast::{ConflictTarget, Expr, SelectItem};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// A statement, and the pieces that have its further rows.
struct Parsed<'t> {
    text: &'t str,
    write: Write,
    further: &'t [Cow<'t, str>],
}

impl WritePlan {
    /// Plans a statement. That can take long.
    pub fn new(
        text: &str,
        context: &Context,
        rights: &dyn Rights,
    ) -> std::result::Result<Self, PgError> {
        let pieces = pieces(text)?;
        on_own_stack(|| -> std::result::Result<Self, PgError> {
            let write = Write::parse(&pieces[0], context)?;
            let name = &write.table_name(context)?.value;
            rights.check_table(name)?;
            let table = declared(name, context)?;
            let types = context.postgres.iter().flat_map(|own| own.types.clone()).collect();
            let mut shared = Shared { context, table, rights, types, needs_values: false };
            let parsed = Parsed { text, write, further: &pieces[1..] };
            let is_typed = shared.types.iter().all(Option::is_some);
            let (count, first) = (shared.types.len(), parsed.plan(&mut shared));
            if is_typed && shared.types.len() == count {
                return Ok(first?);
            }
            // A later use of a parameter can give it the type that an earlier one needs, so only the second round counts.
            drop(first);
            shared.types.iter_mut().for_each(|own| *own = own.or(Some(Scalar::Text.into())));
            shared.needs_values = false;
            Ok(parsed.plan(&mut shared)?)
        })
    }

    /// Plans `COPY FROM` into these `columns`, or into all.
    pub fn of_copy(
        table: &str,
        columns: &[&str],
        context: &Context,
    ) -> std::result::Result<Self, PgError> {
        let table = declared(table, context)?;
        let (targets, on_conflict) = (targets(table, columns)?, OnConflict::Fail);
        Ok(Self {
            verb: Verb::Copy,
            table: table.clone(),
            namespace: context.namespace.clone(),
            description: Description::default(),
            needs_values: false,
            work: Work::Insert { targets, values: Vec::new(), on_conflict },
            returning: None,
        })
    }
}

impl Shared<'_> {
    fn expect_parameters(&mut self, count: usize) -> Result<()> {
        if count > WRITE_PARAMETERS_MAX {
            return refuse_as(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("a statement takes at most {WRITE_PARAMETERS_MAX} parameters: divide it"),
            );
        }
        self.types.resize(count.max(self.types.len()), None);
        Ok(())
    }

    fn values(&mut self, targets: &[usize], rows: &[Vec<Expr>]) -> Result<Values> {
        if rows.iter().any(|row| row.len() != targets.len()) {
            return refuse_as(SqlState::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let program = Scope::new(self, &[]).values(targets, rows)?;
        let is_given = rows.iter().flatten().map(|own| !is_default(own)).collect();
        Ok(Values { program, rows: rows.len(), is_given })
    }
}

/// Keeps the `targets` for which rows of this `width` have values. A list of columns has to be filled.
fn fit(targets: &mut Vec<usize>, is_listed: bool, width: usize) -> Result<()> {
    let why = if width > targets.len() {
        "INSERT has more expressions than target columns"
    } else if is_listed && width < targets.len() {
        "INSERT has more target columns than expressions"
    } else {
        targets.truncate(width);
        return Ok(());
    };
    refuse_as(SqlState::SYNTAX_ERROR, why)
}

fn set_of(change: &Change, table: &Table) -> Result<Set> {
    let mut set = Set::default();
    for (at, (_, value)) in change.positions(table)?.into_iter().zip(&change.assignments) {
        let list = if is_default(value) { &mut set.defaults } else { &mut set.given };
        list.push(at);
    }
    Ok(set)
}

/// Refuses a target of `ON CONFLICT` other than the primary key, which is the only unique one.
fn check_target(target: &ConflictTarget, table: &Table) -> Result<()> {
    match target {
        // The primary key holds for all rows, and so for those of any predicate.
        ConflictTarget::Columns { columns, predicate: _ } => {
            let names = BTreeSet::from_iter(names_of(columns));
            let named = positions(table, names, SqlState::DUPLICATE_COLUMN)?;
            if BTreeSet::from_iter(&named) == BTreeSet::from_iter(table.primary_key()) {
                return Ok(());
            }
            let all = &table.declaration().columns;
            let key = Vec::from_iter(table.primary_key().iter().map(|at| all[*at].name.as_str()));
            refuse_as(
                SqlState::INVALID_COLUMN_REFERENCE,
                format!(
                    "there is no unique constraint matching the ON CONFLICT specification: name the primary key, which is ({})",
                    key.join(", ")
                ),
            )
        }
        ConflictTarget::OnConstraint(name) => {
            let own = table.primary_key_name();
            if matches!(&name.0[..], [only] if only.as_ident().is_some_and(|it| it.value == own)) {
                return Ok(());
            }
            let why =
                format!("constraint {} is not the primary key, which is {own}", excerpt(name));
            refuse_as(SqlState::UNDEFINED_OBJECT, why)
        }
    }
}

impl Parsed<'_> {
    fn plan(&self, shared: &mut Shared<'_>) -> Result<WritePlan> {
        let Write { alias, action, returning, parameters, .. } = &self.write;
        shared.expect_parameters(*parameters)?;
        let table = shared.table;
        let called = alias.as_ref().map_or(table.name(), |own| &own.value);
        // In the first round, a clause that fails must not keep the others from inferring their types.
        let (verb, work) = match action {
            Action::Insert { columns, rows, on_conflict } => {
                let rows = self.rows(&names_of(columns), rows, shared);
                let on_conflict = Self::on_conflict(on_conflict.as_deref(), called, shared);
                let work = rows.and_then(|(targets, values)| {
                    Ok(Work::Insert { targets, values, on_conflict: on_conflict? })
                });
                (Verb::Insert, work)
            }
            Action::Change { change, from } => {
                let verb = if change.assignments.is_empty() { Verb::Delete } else { Verb::Update };
                let is_alone = from.is_empty() && self.write.with.is_none();
                (verb, self.change(change, is_alone.then_some(called), shared))
            }
        };
        let returned = Scope::new(shared, &[called]).returning(returning);
        let work = work?;
        let (program, columns) = match (returned, action) {
            (Err(error), Action::Change { from, .. }) if !from.is_empty() => {
                let why = format!("{error}; RETURNING can only use the table that is changed");
                return refuse_as(SqlState::FEATURE_NOT_SUPPORTED, why);
            }
            (_, Action::Change { from, .. })
                if !from.is_empty()
                    && returning.iter().any(|own| matches!(own, SelectItem::Wildcard(_))) =>
            {
                let why =
                    format!("RETURNING can only use the table that is changed: write {called}.*");
                return refuse_as(SqlState::FEATURE_NOT_SUPPORTED, why);
            }
            (returned, _) => returned?,
        };
        let parameters = shared.types.iter().flatten().copied().collect();
        Ok(WritePlan {
            verb,
            table: table.clone(),
            namespace: shared.context.namespace.clone(),
            returning: (!columns.is_empty()).then_some(program),
            description: Description { parameters, columns },
            needs_values: shared.needs_values,
            work,
        })
    }

    /// Checks the source, infers the types of its parameters, and returns its number of columns.
    fn describe_source(&self, shared: &mut Shared<'_>) -> Result<usize> {
        let mut context = Context { at: Timestamp::ZERO, ..shared.context.clone() };
        let (own, types) = (context.postgres.take().unwrap_or_default(), shared.types.clone());
        context.postgres = Some(Postgres { types, is_source: true, ..own });
        let statement = Statement::parse(self.text, context)?;
        shared.rights.check_source(&statement)?;
        if let Some((_, refusal)) = statement.undeclared() {
            return Err(refusal);
        }
        match statement.plan_with(&Samples::default(), &mut shared.types)? {
            Planning::Ready(cursor) => Ok(cursor.columns().len()),
            Planning::NeedsSamples(_) => unreachable!("declared tables need no samples"),
        }
    }

    /// The targets of `INSERT`, and its rows unless the source gives them.
    fn rows(
        &self,
        names: &[&str],
        rows: &Rows,
        shared: &mut Shared<'_>,
    ) -> Result<(Vec<usize>, Vec<Values>)> {
        let mut targets = targets(shared.table, names)?;
        let Rows::Values(rows) = rows else {
            fit(&mut targets, !names.is_empty(), self.describe_source(shared)?)?;
            return Ok((targets, Vec::new()));
        };
        fit(&mut targets, !names.is_empty(), rows[0].len())?;
        let first = shared.values(&targets, rows);
        // Only the source can run a subquery.
        if self.write.with.is_some() || first.is_err() && rows.len() == 1 && self.further.is_empty()
        {
            self.describe_source(shared)?;
            let given = targets.into_iter().zip(&rows[0]).filter(|(_, own)| !is_default(own));
            return Ok((given.map(|(at, _)| at).collect(), Vec::new()));
        }
        let mut all = vec![first?];
        for piece in self.further {
            let write = Write::parse(piece, shared.context)?;
            shared.expect_parameters(write.parameters)?;
            let Action::Insert { rows: Rows::Values(rows), .. } = write.action else {
                return refuse_as(SqlState::SYNTAX_ERROR, "expected rows of VALUES");
            };
            all.push(shared.values(&targets, &rows)?);
        }
        Ok((targets, all))
    }

    fn on_conflict(
        conflict: Option<&Conflict>,
        called: &str,
        shared: &mut Shared<'_>,
    ) -> Result<OnConflict> {
        let Some(Conflict { target, update }) = conflict else { return Ok(OnConflict::Fail) };
        target.iter().try_for_each(|own| check_target(own, shared.table))?;
        let Some(change) = update else { return Ok(OnConflict::Skip) };
        let set = set_of(change, shared.table)?;
        let own = Scope::new(shared, &[called, "excluded"]).assignments(change)?;
        Ok(OnConflict::Update(set, own.program))
    }

    /// `called` is the name of the table, if it is the only one.
    fn change(
        &self,
        change: &Change,
        called: Option<&str>,
        shared: &mut Shared<'_>,
    ) -> Result<Work> {
        let set = set_of(change, shared.table)?;
        // The source can do more, and has the last word on mistakes.
        let own = called.and_then(|name| Scope::new(shared, &[name]).assignments(change).ok());
        if own.is_none() {
            self.describe_source(shared)?;
        }
        Ok(Work::Change { set, own })
    }
}
