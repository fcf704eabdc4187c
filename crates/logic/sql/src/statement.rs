//! A statement whose spans are known.

use crate::bind::{Binder, spans};
use crate::depth::on_own_stack;
use crate::error::{Result, refuse};
use crate::execute::Cursor;
use crate::lower::{Context, Lowering};
use crate::parse::{Mode, Parsed, parse};
use crate::sample::{Sample, Samples};
use crate::span::Keys;
use crate::syntax::Syntax;
use crate::table_name::prefix_of;
use crate::table_search::TableSearch;
use crate::warning::Warning;
use indexmap::IndexSet;
use isotherm_plan::value::Value;
use isotherm_types::KeyRange;
use isotherm_types::limits::{SQL_PARAMETERS_BYTES_MAX, SQL_PARAMETERS_MAX};
use sqlparser::ast::Query;

/// A parsed statement.
pub struct Statement {
    parsed: Parsed,
    context: Context,
    /// One for each mention of a table.
    tables: Vec<Keys>,
    search: Option<Box<TableSearch>>,
}

/// How far [`Statement::plan`] has come.
pub enum Planning {
    /// It can run.
    Ready(Box<Cursor>),
    /// It has to be planned again, with the samples of these spans too.
    NeedsSamples(Vec<KeyRange>),
}

impl Statement {
    /// Parses a statement. That can take some milliseconds.
    pub fn parse(text: &str, context: Context) -> Result<Self> {
        on_own_stack(|| Self::of_text(text, context))
    }

    fn of_text(text: &str, context: Context) -> Result<Self> {
        let parameters = &context.parameters;
        if parameters.len() > SQL_PARAMETERS_MAX
            || parameters.iter().map(Value::heap_bytes).sum::<usize>() > SQL_PARAMETERS_BYTES_MAX
        {
            return refuse(format!(
                "a statement takes at most {SQL_PARAMETERS_MAX} parameters with {SQL_PARAMETERS_BYTES_MAX} bytes together"
            ));
        }
        let parsed = parse(text, parameters.len())?;
        let tables = match &parsed {
            Parsed::Query(_, query) => {
                let mut syntax = Syntax::default();
                syntax.query(query)?;
                spans(&syntax, &context)?
            }
            Parsed::Describe(table) | Parsed::ShowTables(table) => {
                vec![Keys::of(table, &context.namespace)?]
            }
        };
        let search = match &parsed {
            Parsed::ShowTables(parent) => {
                Some(TableSearch::new(&context.namespace, &prefix_of(parent)).into())
            }
            _ => None,
        };
        Ok(Self { parsed, context, tables, search })
    }

    /// The search of `SHOW TABLES`, which the caller completes before [`Self::plan`].
    pub fn table_search(&mut self) -> Option<&mut TableSearch> {
        self.search.as_deref_mut()
    }

    /// What is asked.
    pub fn mode(&self) -> Mode {
        if let Parsed::Query(mode, _) = self.parsed { mode } else { Mode::Rows }
    }

    /// All keys that are read for it, samples included. The spans differ, but can overlap.
    pub fn spans(&self) -> Vec<KeyRange> {
        if let Some(search) = &self.search {
            return search.spans();
        }
        Vec::from_iter(IndexSet::<KeyRange>::from_iter(
            self.tables.iter().filter_map(|keys| keys.span.clone()),
        ))
    }

    /// Plans the statement. Most need no sample.
    pub fn plan(&self, samples: &Samples) -> Result<Planning> {
        match &self.parsed {
            Parsed::Query(_, query) => on_own_stack(|| self.plan_query(query, samples)),
            Parsed::Describe(_) => Ok(describe(&self.tables[0], samples)),
            Parsed::ShowTables(_) => match &self.search {
                Some(search) if search.next_read().is_none() => {
                    let warnings = Vec::from_iter(search.warning());
                    let cursor = Cursor::of_list(&TableSearch::COLUMNS, search.rows(), warnings);
                    Ok(Planning::Ready(cursor.into()))
                }
                _ => refuse("the search for tables has not ended"),
            },
        }
    }

    fn plan_query(&self, query: &Query, samples: &Samples) -> Result<Planning> {
        let mut syntax = Syntax::default();
        let (select, empty_is_value) = (syntax.query(query)?, syntax.empty_is_value);
        let (context, samples) = (self.context.clone(), samples.clone());
        let mut binder = Binder::new(
            Lowering { context, samples, empty_is_value, ..Lowering::default() },
            &self.tables,
        );
        let stages = binder.statement(&select);
        match Vec::from_iter(binder.lowering.missed) {
            missed if missed.is_empty() => Ok(Planning::Ready(Cursor::of_stages(stages?)?.into())),
            missed => Ok(Planning::NeedsSamples(missed)),
        }
    }
}

fn describe(keys: &Keys, samples: &Samples) -> Planning {
    let Some(sample) = keys.span.as_ref().and_then(|span| samples.get(span)) else {
        return Planning::NeedsSamples(Vec::from_iter(keys.span.clone()));
    };
    let mut warnings = Vec::from_iter(Warning::empty(keys).filter(|_| sample.rows() == 0));
    warnings.extend(sample.is_partial().then(|| Warning::sampled(sample.rows())));
    let rows = sample.describe().map(Vec::from).collect();
    Planning::Ready(Cursor::of_list(&Sample::DESCRIPTION, rows, warnings).into())
}
