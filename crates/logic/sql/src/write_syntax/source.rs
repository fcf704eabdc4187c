//! The source of a write: the query that gives its rows.
//!
//! For `INSERT` it returns the values of new rows. For `UPDATE` and `DELETE` it returns the key of each row in their order,
//! and then the values of `SET`.

use super::clauses::{Action, Rows, Write, is_default, names_of, targets};
use crate::declared::missing_declaration;
use crate::dialect::BoundedDialect;
use crate::error::{Result, SqlError, refuse_as, refuse_feature};
use crate::lower::Context;
use isotherm_pgtypes::SqlState;
use isotherm_schema::{Column, Table};
use isotherm_types::limits::SQL_BYTES_MAX;
use sqlparser::ast::{
    Expr, Ident, ObjectName, Query, SelectItem, SetExpr, TableAlias, TableFactor, TableWithJoins,
};
use sqlparser::parser::Parser;

/// The source of a write.
pub(crate) struct Source {
    pub query: Box<Query>,
    /// For each column of the query, the column of the table that it is assigned to.
    pub targets: Vec<Option<Column>>,
    /// The highest number of a parameter in the whole statement.
    pub parameters: usize,
}

/// The declared table with this name, if the namespace has it. Its keys include the namespace.
pub(crate) fn declared<'c>(name: &str, context: &'c Context) -> Result<&'c Table> {
    let is_within = |own: &&Table| own.key().within(&context.namespace).is_some();
    if context.tables.readable(name).filter(is_within).is_none() {
        return Err(missing_declaration(
            name,
            &[&context.namespace, name.as_bytes(), b"/"].concat(),
        ));
    }
    Ok(context.tables.writable(name)?)
}

/// A query with these columns and tables. Parsing its outline spares a value for each of the many other clauses.
fn select(
    outline: &str,
    outputs: Vec<Expr>,
    from: Vec<TableWithJoins>,
    condition: Option<Expr>,
) -> Result<Box<Query>> {
    let dialect = BoundedDialect::default();
    let parsed = Parser::new(&dialect).try_with_sql(outline).and_then(|mut own| own.parse_query());
    let mut query = parsed.map_err(|error| SqlError::new(error.to_string()))?;
    if let SetExpr::Select(select) = &mut *query.body {
        select.projection = outputs.into_iter().map(SelectItem::UnnamedExpr).collect();
        select.from.extend(from);
        select.selection = condition;
    }
    Ok(query)
}

/// Makes the first table of a query the one that is written. With its schema, no query of `WITH` can hide it.
fn name_first_table(query: &mut Query, table: Ident, called: Ident) {
    if let SetExpr::Select(select) = &mut *query.body
        && let TableFactor::Table { name, alias, .. } = &mut select.from[0].relation
    {
        *name = ObjectName::from(vec![Ident::new("public"), table]);
        *alias = Some(TableAlias { explicit: true, name: called, columns: Vec::new(), at: None });
    }
}

impl Source {
    pub fn parse(text: &str, context: &Context) -> Result<Self> {
        if text.len() > SQL_BYTES_MAX {
            return refuse_as(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("a statement with a scan has at most {SQL_BYTES_MAX} bytes: shorten it"),
            );
        }
        let write = Write::parse(text, context)?;
        let name = write.table_name(context)?.clone();
        let table = declared(&name.value, context)?;
        let column = |at: usize| Some(table.declaration().columns[at].clone());
        let given = |positions: Vec<usize>, values: Vec<Expr>| -> (Vec<_>, Vec<_>) {
            let all = positions.into_iter().map(column).zip(values);
            all.filter(|(_, value)| !is_default(value)).unzip()
        };
        let (mut query, targets) = match write.action {
            Action::Insert { columns, rows, on_conflict: _ } => {
                let positions = targets(table, &names_of(&columns))?;
                match rows {
                    Rows::Query(query) => (query, positions.into_iter().map(column).collect()),
                    Rows::Values(mut rows) if rows.len() == 1 => {
                        let (targets, values) = given(positions, rows.swap_remove(0));
                        (select("SELECT 1", values, Vec::new(), None)?, targets)
                    }
                    Rows::Values(_) => {
                        return refuse_feature(
                            "WITH is not supported before several rows of VALUES: write SELECT",
                        );
                    }
                }
            }
            Action::Change { change, from } => {
                let positions = change.positions(table)?;
                let values = change.assignments.into_iter().map(|own| own.1).collect();
                let (mut targets, mut values) = given(positions, values);
                let called = write.alias.unwrap_or_else(|| name.clone());
                targets.insert(0, None);
                values.insert(0, Expr::CompoundIdentifier(vec![called.clone(), "_key".into()]));
                // A row that has several partners has to come several times in a row.
                let outline =
                    if from.is_empty() { "SELECT 1 FROM t" } else { "SELECT 1 FROM t ORDER BY 1" };
                let mut query = select(outline, values, from, change.condition)?;
                name_first_table(&mut query, name, called);
                (query, targets)
            }
        };
        if write.with.is_some() && query.with.is_some() {
            return refuse_feature("WITH is not supported both before INSERT and in its query");
        }
        query.with = query.with.take().or(write.with);
        Ok(Self { query, targets, parameters: write.parameters })
    }
}
