//! Statements in PostgreSQL's dialect are described first, and then get their values, as on the port.

use super::table::Table;
use crate::error::Result;
use crate::{Context, Postgres, Statement};
use isotherm_pgtypes::{Datum, Description, Type};
use isotherm_schema::Tables;

/// A session in PostgreSQL's dialect, in which the keys `t/…` are the table `t` with these `columns`.
pub(crate) fn postgres_with(columns: &str) -> Context {
    let columns = columns.split(' ').map(|own| own.parse().expect(own)).collect();
    let table = isotherm_schema::Table::new("t/{part}".parse().expect("a pattern"), columns);
    let setting = ("table.t".to_owned(), table.expect("a table").to_string());
    Context {
        postgres: Some(Postgres { values: Some(Vec::new()), ..Postgres::default() }),
        tables: Tables::of_settings([(&setting.0, &setting.1)]).into(),
        ..Context::default()
    }
}

impl Table {
    /// The description without values, and the context with those that `value` gives for each position and type.
    pub fn bind(
        &self,
        sql: &str,
        mut context: Context,
        value: impl Fn(usize, Type) -> Result<Datum>,
    ) -> Result<(Description, Context)> {
        let describe = |context: &Context| -> Result<Description> {
            Ok(self.plan(&Statement::parse(sql, context.clone())?)?.description().clone())
        };
        context.postgres.get_or_insert_default().values = None;
        let description = describe(&context)?;
        let (types, postgres) =
            (description.parameters.iter().copied(), context.postgres.get_or_insert_default());
        postgres.types = types.clone().map(Some).collect();
        postgres.values =
            Some(types.enumerate().map(|(at, kind)| value(at, kind)).collect::<Result<_>>()?);
        assert_eq!(describe(&context)?, description, "values have changed the types of {sql}");
        Ok((description, context))
    }
}
