//! A statement whose spans are known.

use crate::bind::{Binder, spans};
use crate::declared;
use crate::depth::on_own_stack;
use crate::error::{Result, SqlError, refuse, refuse_as};
use crate::execute::Cursor;
use crate::lower::{Context, Lowering, Postgres};
use crate::parse::{Mode, Parsed, parse};
use crate::sample::{Sample, Samples};
use crate::span::Keys;
use crate::syntax::Syntax;
use crate::table_name::prefix_of;
use crate::table_search::TableSearch;
use crate::unknown::Undeclared;
use crate::warning::Warning;
use crate::write_syntax::Source;
use indexmap::IndexSet;
use isotherm_pgtypes::{Datum, Scalar, SqlState, Type};
use isotherm_plan::value::Value;
use isotherm_schema::Column;
use isotherm_types::limits::{SQL_PARAMETERS_BYTES_MAX, SQL_PARAMETERS_MAX};
use isotherm_types::{KeyRange, Timestamp};
use sqlparser::ast::Query;

/// A parsed statement.
pub struct Statement {
    parsed: Parsed,
    context: Context,
    /// One for each mention of a table.
    tables: Vec<Keys>,
    search: Option<Box<TableSearch>>,
    /// For the source of a write, the column that each of its columns is assigned to.
    targets: Vec<Option<Column>>,
}

/// The outcome of [`Statement::plan`].
pub enum Planning {
    /// The statement can run.
    Ready(Box<Cursor>),
    /// The statement has to be planned again, with the samples of these spans too.
    NeedsSamples(Vec<KeyRange>),
}

impl Statement {
    /// Parses a statement. That can take some milliseconds.
    pub fn parse(text: &str, context: Context) -> Result<Self> {
        on_own_stack(|| Self::of_text(text, context))
    }

    fn of_text(text: &str, mut context: Context) -> Result<Self> {
        let parameters = &context.parameters;
        check_parameters(parameters.len(), parameters.iter().map(Value::heap_bytes).sum())?;
        let is_postgres = context.postgres.is_some();
        let given = (!is_postgres).then_some(parameters.len());
        let ((parsed, used), targets) = match &context.postgres {
            Some(Postgres { is_source: true, .. }) => {
                let Source { query, targets, parameters } = Source::parse(text, &context)?;
                ((Parsed::Query(Mode::Rows, query), parameters), targets)
            }
            _ => (parse(text, given, is_postgres, context.checkpoint)?, Vec::new()),
        };
        if let Some(Postgres { types, values, .. }) = &mut context.postgres {
            let count = used.max(types.len());
            check_parameters(count, values.iter().flatten().map(value_bytes).sum())?;
            if values.as_ref().is_some_and(|all| all.len() < used) {
                return refuse_as(
                    SqlState::UNDEFINED_PARAMETER,
                    format!("there is no parameter ${used}: pass a value for it"),
                );
            }
            types.resize(count, None);
        }
        let tables = match &parsed {
            Parsed::Query(_, query) => {
                let mut syntax = Syntax::new(is_postgres, context.namespace.clone());
                syntax.query(query)?;
                let tables = spans(&syntax, &context)?;
                // A statement that is only described has no timestamp.
                let at = if context.at == Timestamp::ZERO { Timestamp::MAX } else { context.at };
                for (name, _) in tables.iter().filter_map(|keys| keys.declared.as_ref()) {
                    context.tables.check_readable(name, at)?;
                }
                tables
            }
            Parsed::Describe(table) => {
                let keys = Keys::of(table, &context.namespace, &context.tables)?;
                vec![Keys { span: keys.span.clone().filter(|_| keys.declared.is_none()), ..keys }]
            }
            Parsed::ShowTables(parent) => {
                vec![Keys::of_prefix(prefix_of(parent), &context.namespace)?]
            }
        };
        let search = match &parsed {
            Parsed::ShowTables(parent) => {
                let search = TableSearch::new(&context.namespace, &prefix_of(parent));
                let search = search.with_declared(&context.tables, &context.namespace);
                Some(if is_postgres { search.only_declared() } else { search }.into())
            }
            _ => None,
        };
        Ok(Self { parsed, context, tables, search, targets })
    }

    /// The search of `SHOW TABLES`, which the caller completes before [`Self::plan`].
    pub fn table_search(&mut self) -> Option<&mut TableSearch> {
        self.search.as_deref_mut()
    }

    /// Whether the statement asks for rows or for a plan.
    pub fn mode(&self) -> Mode {
        if let Parsed::Query(mode, _) = self.parsed { mode } else { Mode::Rows }
    }

    /// All keys that the statement reads, including the samples of the native dialect. The spans are distinct, but can
    /// overlap.
    pub fn spans(&self) -> Vec<KeyRange> {
        if let Some(search) = &self.search {
            return search.spans();
        }
        Vec::from_iter(IndexSet::<KeyRange>::from_iter(
            self.tables.iter().filter_map(|keys| keys.span.clone()),
        ))
    }

    /// For each declared table in the statement, all keys of that table, and the keys that its name would mean without the
    /// declaration.
    pub fn declared_spans(&self) -> impl Iterator<Item = (KeyRange, KeyRange)> {
        self.tables.iter().filter_map(|keys| {
            let (name, _) = keys.declared.as_ref()?;
            let prefix = [&self.context.namespace, name.as_bytes(), b"/"].concat();
            Some((keys.whole.clone()?, KeyRange::prefix(&prefix)))
        })
    }

    /// The names of the declared tables in the statement.
    pub fn declared_names(&self) -> Vec<String> {
        self.tables.iter().filter_map(|keys| Some(keys.declared.as_ref()?.0.clone())).collect()
    }

    /// Whether one of the statement's tables can have a key of `span`, even if the statement does not read that key.
    pub fn touches(&self, span: &KeyRange) -> bool {
        let tables = self.tables.iter().flat_map(|keys| [&keys.whole, &keys.table_span]);
        tables.flatten().any(|table| table.overlaps(span))
    }

    /// The first table that PostgreSQL's dialect refuses because it is not declared: all its keys, and the error.
    pub fn undeclared(&self) -> Option<(KeyRange, SqlError)> {
        if self.context.postgres.is_none() || self.search.is_some() {
            return None;
        }
        let keys = self.tables.iter().find(|keys| keys.declared.is_none())?;
        let (prefix, whole) = (keys.table.as_deref()?, keys.whole.clone()?);
        let is_free = |name: &&str| self.context.tables.get(name).is_none();
        let name = prefix.strip_suffix('/').filter(is_free).unwrap_or(prefix);
        let refusal = declared::missing_declaration(name, whole.start());
        Some((whole, refusal))
    }

    /// Plans the statement. Most need no sample, and none does in PostgreSQL's dialect.
    pub fn plan(&self, samples: &Samples) -> Result<Planning> {
        let Some(postgres) = &self.context.postgres else {
            return self.plan_with(samples, &mut []);
        };
        if let Some((_, refusal)) = self.undeclared() {
            return Err(refusal);
        }
        let mut types = postgres.types.clone();
        if types.contains(&None) {
            // A later use of a parameter can give it the type that an earlier one needs, so only the second round counts.
            self.plan_with(samples, &mut types).ok();
            types.iter_mut().for_each(|kind| *kind = kind.or(Some(Scalar::Text.into())));
        }
        let mut planning = self.plan_with(samples, &mut types)?;
        if let Planning::Ready(cursor) = &mut planning {
            cursor.describe_parameters(types.into_iter().flatten().collect());
        }
        Ok(planning)
    }

    /// Plans the statement, and adds the inferred types of parameters to `types`.
    pub(crate) fn plan_with(
        &self,
        samples: &Samples,
        types: &mut [Option<Type>],
    ) -> Result<Planning> {
        match &self.parsed {
            Parsed::Query(_, query) => on_own_stack(|| self.plan_query(query, samples, types)),
            Parsed::Describe(_) => Ok(describe(&self.tables[0], samples, &self.context)),
            Parsed::ShowTables(_) => match &self.search {
                Some(search) if search.next_read().is_none() => {
                    let warnings = Vec::from_iter(search.warning());
                    let cursor = Cursor::of_list(
                        &TableSearch::COLUMNS.map(|name| (name, Scalar::Text)),
                        search.rows(),
                        warnings,
                    );
                    Ok(Planning::Ready(cursor.into()))
                }
                _ => refuse("the search for tables has not ended"),
            },
        }
    }

    fn plan_query(
        &self,
        query: &Query,
        samples: &Samples,
        types: &mut [Option<Type>],
    ) -> Result<Planning> {
        let mut syntax =
            Syntax::new(self.context.postgres.is_some(), self.context.namespace.clone());
        let select = syntax.query(query)?;
        let reads_declared = self.tables.iter().any(|keys| keys.declared.is_some());
        let empty_is_null = syntax.empty_is_null;
        let (mut context, samples) = (self.context.clone(), samples.clone());
        context.postgres.iter_mut().for_each(|own| own.types = types.into());
        let mut binder = Binder::new(
            Lowering { samples, empty_is_null, reads_declared, ..Lowering::new(context) },
            &self.tables,
        );
        let stages = binder.statement(&select, &self.targets);
        let graph = stages.as_ref().map_or(&binder.lowering.graph, |stages| &stages.graph);
        graph.steps.check()?;
        for (at, kind) in types.iter_mut().enumerate() {
            *kind = kind.or(graph.inferred(at));
        }
        match Vec::from_iter(binder.lowering.missed) {
            missed if missed.is_empty() => Ok(Planning::Ready(Cursor::of_stages(stages?)?.into())),
            missed => Ok(Planning::NeedsSamples(missed)),
        }
    }
}

/// Checks the limits of `count` parameters that have `bytes` together.
pub fn check_parameters(count: usize, bytes: usize) -> Result<()> {
    if count > SQL_PARAMETERS_MAX || bytes > SQL_PARAMETERS_BYTES_MAX {
        return refuse_as(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!(
                "a statement takes at most {SQL_PARAMETERS_MAX} parameters with {SQL_PARAMETERS_BYTES_MAX} bytes together"
            ),
        );
    }
    Ok(())
}

/// The size of a parameter. An element of an array counts at least as much as a `bigint`.
fn value_bytes(value: &Datum) -> usize {
    match value {
        Datum::Scalar(value) => value.heap_bytes(),
        Datum::Array(all) => all.iter().map(|own| own.heap_bytes().max(size_of::<i64>())).sum(),
    }
}

fn describe(keys: &Keys, samples: &Samples, context: &Context) -> Planning {
    if let Some((_, table)) = &keys.declared {
        let rows = declared::description(table);
        return Planning::Ready(Cursor::of_list(&Sample::DESCRIPTION, rows, Vec::new()).into());
    }
    let Some(sample) = keys.span.as_ref().and_then(|span| samples.get(span)) else {
        return Planning::NeedsSamples(Vec::from_iter(keys.span.clone()));
    };
    let empty = (sample.rows() == 0).then_some(keys);
    let mut warnings = Vec::from_iter(empty.and_then(Warning::empty));
    warnings.extend(sample.is_partial().then(|| Warning::sampled(sample.rows())));
    let rows = sample.describe().map(Vec::from).collect();
    let mut cursor = Cursor::of_list(&Sample::DESCRIPTION, rows, warnings);
    cursor.described =
        empty.and_then(|keys| Undeclared::of(keys, &context.namespace, &context.tables));
    Planning::Ready(cursor.into())
}
