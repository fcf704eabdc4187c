//! The statements that change declarations (ADR 0077). A [`Ddl`] and the current tables give the new declarations, and what has to
//! be done about the rows. The caller does that.
//!
//! The grammar is written out here, and the library only parses types and expressions. So no clause is ever ignored.

mod alter;
mod counters;
mod create;
mod expressions;
mod grammar;
mod plan;
mod reader;
mod syntax;
#[cfg(test)]
mod tests;

pub use plan::{Change, DdlPlan};

use crate::depth::on_own_stack;
use isotherm_pgtypes::{PgError, Zone};
use isotherm_plan::value::Time;
use isotherm_schema::Tables;

/// A statement without a syntax error.
#[derive(Debug, Clone)]
pub struct Ddl {
    /// It is parsed again for each plan, because a syntax tree can only be dropped on a large stack.
    text: String,
    tag: &'static str,
}

impl Ddl {
    /// Parses one statement in PostgreSQL's dialect.
    pub fn parse(text: &str) -> Result<Self, PgError> {
        let tag = on_own_stack(|| grammar::statement(text).map(|statement| statement.tag()))?;
        Ok(Self { text: text.to_owned(), tag })
    }

    /// What PostgreSQL reports when it is complete, such as `CREATE TABLE`.
    pub fn tag(&self) -> &'static str {
        self.tag
    }

    /// What it does to these `tables`. Its constants are read in `zone`. `now` is what older rows get in a new column with the
    /// default `now()`.
    pub fn plan(&self, tables: &Tables, now: Time, zone: &Zone) -> Result<DdlPlan, PgError> {
        let mut planner = plan::Planner { tables, now, zone, plan: DdlPlan::default() };
        on_own_stack(|| {
            let statement = grammar::statement(&self.text)?;
            match statement {
                syntax::Statement::CreateTable(table) => planner.create(table),
                syntax::Statement::AlterTable { name, if_exists, actions } => {
                    planner.alter(&name, if_exists, actions)
                }
                syntax::Statement::DropTables(names) => planner.drop_tables(&names),
                syntax::Statement::Truncate(names) => planner.truncate(&names),
                syntax::Statement::CreateCounter(counter) => planner.create_counter(*counter),
                syntax::Statement::AlterCounter { name, measures } => {
                    planner.alter_counter(&name, &measures)
                }
                syntax::Statement::DropCounters(names) => planner.drop_counters(&names),
            }
        })?;
        Ok(planner.plan)
    }
}
