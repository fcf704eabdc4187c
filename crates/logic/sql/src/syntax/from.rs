//! The tables of `FROM`, and their joins.

use super::tree::{FromItem, Syntax, TableRef};
use crate::error::{
    Result, excerpt, refuse, refuse_as, refuse_feature, refuse_present, unsupported,
};
use isotherm_pgtypes::SqlState;
use sqlparser::ast::{
    FunctionArg, FunctionArgExpr, Ident, Join, JoinConstraint, JoinOperator, ObjectName,
    ObjectNamePart, TableAlias, TableFactor, TableFunctionArgs, TableWithJoins,
};

/// Most stored tables in a statement. Each can need a sample, and a watch for a live total.
const TABLES_MAX: usize = 64;

fn single(name: &ObjectName) -> Option<&Ident> {
    if let [ObjectNamePart::Identifier(name)] = &name.0[..] { Some(name) } else { None }
}

impl<'a> FromItem<'a> {
    pub(super) fn renamed(mut self, alias: Option<&'a TableAlias>) -> Result<Self> {
        let Some(TableAlias { explicit: _, name, columns, at }) = alias else { return Ok(self) };
        refuse_present(&[
            (at.is_some(), "AT after an alias"),
            (columns.iter().any(|column| column.data_type.is_some()), "a type in an alias"),
            (
                !columns.is_empty() && matches!(self.table, TableRef::Stored(_)),
                "renaming columns of a stored table in FROM",
            ),
        ])?;
        let replaced = ..columns.len().min(self.columns.len());
        self.columns.splice(replaced, columns.iter().map(|column| &column.name));
        let has_alias = self.name.is_none_or(|own| own.value != name.value);
        Ok(Self { name: Some(name), has_alias, ..self })
    }
}

impl<'a> Syntax<'a> {
    pub(super) fn tables_of(&mut self, from: &'a [TableWithJoins]) -> Result<Vec<FromItem<'a>>> {
        let mut items = Vec::new();
        for TableWithJoins { relation, joins } in from {
            match relation {
                // Joins associate to the left anyway, so these parentheses change nothing.
                TableFactor::NestedJoin { table_with_joins, alias: None } => {
                    items.extend(self.tables_of(std::slice::from_ref(table_with_joins))?)
                }
                _ => items.push(self.table(relation)?),
            }
            for join in joins {
                items.push(self.join(join)?);
            }
        }
        let names = Vec::from_iter(items.iter().filter_map(|item| item.name));
        for (at, name) in names.iter().enumerate() {
            // The parser takes the word for an alias, and the join would keep all partners.
            if items.len() > 1
                && name.quote_style.is_none()
                && name.value.eq_ignore_ascii_case("any")
            {
                return refuse_feature(
                    "ANY JOIN is not supported: group the table by its key in a subquery, and join that",
                );
            }
            if names[..at].iter().any(|other| self.are_same(other, name)) {
                return refuse_as(
                    SqlState("42712"),
                    format!(
                        "FROM has two tables called {}: give each its own name with AS",
                        excerpt(name)
                    ),
                );
            }
        }
        Ok(items)
    }

    fn join(&mut self, Join { relation, global, join_operator }: &'a Join) -> Result<FromItem<'a>> {
        use JoinOperator as J;
        refuse_present(&[(*global, "GLOBAL")])?;
        let mut item = self.table(relation)?;
        item.is_joined = true;
        item.is_left = matches!(join_operator, J::Left(_) | J::LeftOuter(_));
        let constraint = match join_operator {
            J::CrossJoin(JoinConstraint::None) => return Ok(item),
            J::Join(own) | J::Inner(own) | J::Left(own) | J::LeftOuter(own) => own,
            J::Right(_) | J::RightOuter(_) => {
                return refuse_feature(
                    "RIGHT JOIN is not supported: exchange the tables, and write LEFT JOIN",
                );
            }
            J::FullOuter(_) => {
                return refuse_feature(
                    "FULL JOIN is not supported: take the UNION of the keys of both tables, and LEFT JOIN each table to that",
                );
            }
            _ => {
                return refuse_feature(
                    "this kind of JOIN is not supported: there are JOIN, LEFT JOIN and CROSS JOIN",
                );
            }
        };
        match constraint {
            JoinConstraint::On(condition) => item.on = Some(condition),
            JoinConstraint::Using(names)
                if let Some(names) = names.iter().map(single).collect() =>
            {
                item.using = names
            }
            _ => {
                return refuse(
                    "a JOIN needs ON with a condition, or USING with names of columns; CROSS JOIN gives all pairs of rows",
                );
            }
        }
        Ok(item)
    }

    fn table(&mut self, relation: &'a TableFactor) -> Result<FromItem<'a>> {
        match relation {
            TableFactor::Derived { lateral: false, subquery, alias, sample: None } => {
                FromItem::of(TableRef::Query(self.query(subquery)?)).renamed(alias.as_ref())
            }
            TableFactor::Derived { lateral: true, .. }
            | TableFactor::Function { lateral: true, .. } => refuse_feature(
                "LATERAL is not supported: group the subquery by the columns that it compares, and join it",
            ),
            TableFactor::NestedJoin { .. } => refuse_feature(
                "this join in parentheses is not supported: make it a subquery with SELECT",
            ),
            _ => self.named_table(relation),
        }
    }

    fn named_table(&mut self, relation: &'a TableFactor) -> Result<FromItem<'a>> {
        let TableFactor::Table {
            name,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path,
            sample,
            index_directives,
            inheritance,
        } = relation
        else {
            return unsupported(format_args!("FROM {relation}"));
        };
        refuse_present(&[
            (!with_hints.is_empty() || !index_directives.is_empty(), "a hint for a table"),
            (version.is_some(), "AS OF"),
            (*with_ordinality, "WITH ORDINALITY"),
            (!partitions.is_empty(), "PARTITION"),
            (json_path.is_some(), "a path in FROM"),
            (sample.is_some(), "TABLESAMPLE"),
            (inheritance.is_some(), "inheritance of tables"),
        ])?;
        let (has_schema, name) = (name.0.len() > 1, self.without_schema(name)?);

        // Keys are case-sensitive, so a quoted name finds a stored table even if a query of `WITH` has that name in another
        // case.
        let is_meant = |own: &Ident| {
            !has_schema
                && (own.value == name.value
                    || (name.quote_style.is_none() && self.are_same(own, name)))
        };
        let item = match (args, self.common.iter().rfind(|item| item.name.is_some_and(is_meant))) {
            (Some(arguments), _) => FromItem::of(self.series(name, arguments)?),
            (None, Some(common)) => common.clone(),
            (None, None) if self.tables.len() == TABLES_MAX => {
                return refuse(format!(
                    "the statement names more than {TABLES_MAX} tables: divide it"
                ));
            }
            (None, None) => {
                self.tables.push(name);
                FromItem::of(TableRef::Stored(self.tables.len() - 1))
            }
        };
        FromItem { name: Some(name), ..item }.renamed(alias.as_ref())
    }

    /// In PostgreSQL's dialect, all tables are in the schema `public`.
    pub fn without_schema(&self, name: &'a ObjectName) -> Result<&'a Ident> {
        match Vec::from_iter(name.0.iter().map(ObjectNamePart::as_ident))[..] {
            [Some(table)] => Ok(table),
            _ if !self.is_postgres => refuse(
                r#"there are no schemas: a table is a prefix of keys, as in FROM orders or FROM "shop/orders/""#,
            ),
            [Some(database), _, _] if !self.is_connected_to(&database.value) => {
                unsupported(format_args!("{name}, which is in another database,"))
            }
            [Some(schema), Some(table)] | [_, Some(schema), Some(table)]
                if schema.value == "public" =>
            {
                Ok(table)
            }
            _ => refuse_as(
                SqlState::UNDEFINED_TABLE,
                format!(
                    r#"the table {} does not exist: all stored tables are in the schema public, and a longer prefix needs double quotes, as in "shop/eu""#,
                    excerpt(name)
                ),
            ),
        }
    }

    /// Whether `database` names the session's database. All names mean the same one, apart from those that name a prefix.
    fn is_connected_to(&self, database: &str) -> bool {
        self.namespace == database.as_bytes()
            || (self.namespace.is_empty() && !database.ends_with(['/', ':']))
    }

    fn series(
        &mut self,
        name: &Ident,
        TableFunctionArgs { args, settings }: &'a TableFunctionArgs,
    ) -> Result<TableRef<'a>> {
        let expr = |argument: &'a FunctionArg| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
            _ => None,
        };
        match (args.iter().map(expr).collect::<Option<Vec<_>>>(), args.len(), settings) {
            (Some(all), 2 | 3, None) if name.value.eq_ignore_ascii_case("generate_series") => {
                Ok(TableRef::Series(all.clone(), self.subqueries(all)?))
            }
            _ => {
                refuse_feature("the only function in FROM is generate_series(first, last [, step])")
            }
        }
    }
}
