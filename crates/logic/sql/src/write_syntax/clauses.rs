//! The clauses of a write that are executed. All others are refused here.

use crate::error::{Result, excerpt, refuse_as, refuse_feature, refuse_present, unsupported};
use crate::lower::Context;
use crate::parse::parse_write;
use crate::syntax::Syntax;
use isotherm_pgtypes::SqlState;
use isotherm_schema::Table;
use sqlparser::ast::{
    self, Assignment, AssignmentTarget, ConflictTarget, Expr, FromTable, Ident, ObjectName,
    ObjectNamePart, OnConflict, OnConflictAction, OnInsert, Query, SelectItem, SetExpr,
    TableFactor, TableObject, TableWithJoins, UpdateTableFromKind, With,
};

/// A statement that writes.
pub(crate) struct Write {
    pub with: Option<With>,
    pub table: ObjectName,
    pub alias: Option<Ident>,
    pub action: Action,
    pub returning: Vec<SelectItem>,
    /// The highest number of a parameter.
    pub parameters: usize,
}

pub(crate) enum Action {
    Insert {
        columns: Vec<Ident>,
        rows: Rows,
        on_conflict: Option<Box<Conflict>>,
    },
    /// `DELETE` has no assignments.
    Change {
        change: Box<Change>,
        from: Vec<TableWithJoins>,
    },
}

pub(crate) enum Rows {
    /// `DEFAULT VALUES` is one row without values.
    Values(Vec<Vec<Expr>>),
    Query(Box<Query>),
}

/// `SET` and `WHERE`.
pub(crate) struct Change {
    pub assignments: Vec<(Ident, Expr)>,
    pub condition: Option<Expr>,
}

pub(crate) struct Conflict {
    pub target: Option<ConflictTarget>,
    /// `None` for `DO NOTHING`.
    pub update: Option<Change>,
}

pub(crate) fn is_default(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(name) if name.quote_style.is_none() && name.value == "default")
}

fn column_name(name: ObjectName) -> Result<Ident> {
    match &name.0[..] {
        [ObjectNamePart::Identifier(only)] => Ok(only.clone()),
        _ => refuse_as(
            SqlState::UNDEFINED_COLUMN,
            format!("{} is no column: write its name without that of the table", excerpt(&name)),
        ),
    }
}

fn change(written: Vec<Assignment>, condition: Option<Expr>) -> Result<Change> {
    let mut assignments = Vec::new();
    for Assignment { target, value } in written {
        let (names, values) = match (target, value) {
            (AssignmentTarget::ColumnName(name), value) => (vec![name], vec![value]),
            (AssignmentTarget::Tuple(names), Expr::Tuple(values)) => (names, values),
            (AssignmentTarget::Tuple(_), _) => {
                return refuse_feature(
                    "this assignment to several columns is not supported: assign each by itself",
                );
            }
        };
        if names.len() != values.len() {
            let why = "number of columns does not match number of values";
            return refuse_as(SqlState::SYNTAX_ERROR, why);
        }
        for (name, value) in names.into_iter().zip(values) {
            assignments.push((column_name(name)?, value));
        }
    }
    Ok(Change { assignments, condition })
}

fn conflict(on: OnInsert) -> Result<Box<Conflict>> {
    let OnInsert::OnConflict(OnConflict { conflict_target: target, action }) = on else {
        return refuse_as(SqlState::SYNTAX_ERROR, "write ON CONFLICT instead of ON DUPLICATE KEY");
    };
    let update = match action {
        OnConflictAction::DoNothing => None,
        OnConflictAction::DoUpdate(_) if target.is_none() => {
            return refuse_as(
                SqlState::SYNTAX_ERROR,
                "ON CONFLICT DO UPDATE needs the columns of the primary key, as in ON CONFLICT (id)",
            );
        }
        OnConflictAction::DoUpdate(own) => Some(change(own.assignments, own.selection)?),
    };
    Ok(Conflict { target, update }.into())
}

fn rows(source: Option<Box<Query>>) -> Rows {
    let Some(query) = source else { return Rows::Values(vec![Vec::new()]) };
    match *query {
        Query {
            with: None,
            body,
            order_by: None,
            limit_clause: None,
            fetch: None,
            locks,
            for_clause: None,
            settings: None,
            format_clause: None,
            pipe_operators,
        } if locks.is_empty()
            && pipe_operators.is_empty()
            && matches!(*body, SetExpr::Values(_)) =>
        {
            let SetExpr::Values(values) = *body else { unreachable!("the guard has tested it") };
            Rows::Values(values.rows.into_iter().map(|row| row.content).collect())
        }
        other => Rows::Query(other.into()),
    }
}

/// The name and the alias of the table that `UPDATE` or `DELETE` changes.
fn target(
    TableWithJoins { relation, joins }: TableWithJoins,
) -> Result<(ObjectName, Option<Ident>)> {
    match relation {
        TableFactor::Table {
            name,
            alias,
            args: None,
            with_hints,
            version: None,
            with_ordinality: false,
            partitions,
            json_path: None,
            sample: None,
            index_directives,
            inheritance: None,
        } if joins.is_empty()
            && with_hints.is_empty()
            && partitions.is_empty()
            && index_directives.is_empty()
            && alias.as_ref().is_none_or(|own| own.columns.is_empty() && own.at.is_none()) =>
        {
            Ok((name, alias.map(|own| own.name)))
        }
        _ => refuse_as(
            SqlState::SYNTAX_ERROR,
            "a statement changes one table: name others after FROM in UPDATE, or after USING in DELETE",
        ),
    }
}

impl Write {
    /// Parses a statement whose length the caller has checked.
    pub fn parse(text: &str, context: &Context) -> Result<Self> {
        let (query, parameters) = parse_write(text, context.checkpoint)?;
        // The parser gives a write none of the other clauses of a query.
        let Query { with, body, .. } = *query;
        let write = match *body {
            SetExpr::Insert(ast::Statement::Insert(insert)) => Self::insert(insert)?,
            SetExpr::Update(ast::Statement::Update(update)) => Self::update(update)?,
            SetExpr::Delete(ast::Statement::Delete(delete)) => Self::delete(delete)?,
            SetExpr::Merge(_) => return unsupported("MERGE, unlike INSERT with ON CONFLICT,"),
            _ => return refuse_as(SqlState::SYNTAX_ERROR, "expected INSERT, UPDATE or DELETE"),
        };
        Ok(Self { with, parameters, ..write })
    }

    fn of(
        (table, alias): (ObjectName, Option<Ident>),
        action: Action,
        returning: Option<Vec<SelectItem>>,
    ) -> Self {
        let returning = returning.unwrap_or_default();
        Self { with: None, table, alias, action, returning, parameters: 0 }
    }

    fn insert(insert: ast::Insert) -> Result<Self> {
        let ast::Insert {
            insert_token: _,
            optimizer_hints: _,
            or: None,
            ignore: false,
            into: true,
            table: TableObject::TableName(table),
            table_alias,
            columns,
            by_name: false,
            overwrite: false,
            source,
            assignments,
            partitioned: None,
            after_columns,
            overriding,
            has_table_keyword: false,
            on,
            returning,
            output: None,
            replace_into: false,
            priority: None,
            insert_alias: None,
            settings: None,
            format_clause: None,
            multi_table_insert_type: None,
            multi_table_into_clauses: _,
            multi_table_when_clauses: _,
            multi_table_else_clause: None,
        } = insert
        else {
            let why = "write INSERT INTO, the table, its columns, and then VALUES or a query";
            return refuse_as(SqlState::SYNTAX_ERROR, why);
        };
        refuse_present(&[
            (overriding.is_some(), "OVERRIDING"),
            (!assignments.is_empty() || !after_columns.is_empty(), "this form of INSERT"),
        ])?;
        let action = Action::Insert {
            columns: columns.into_iter().map(column_name).collect::<Result<_>>()?,
            rows: rows(source),
            on_conflict: on.map(conflict).transpose()?,
        };
        Ok(Self::of((table, table_alias.map(|own| own.alias)), action, returning))
    }

    fn update(update: ast::Update) -> Result<Self> {
        let ast::Update {
            update_token: _,
            optimizer_hints: _,
            table,
            on_cluster,
            assignments,
            from,
            selection,
            returning,
            output,
            or,
            order_by,
            limit,
            settings,
        } = update;
        refuse_limit(limit.is_some() || !order_by.is_empty())?;
        let is_foreign = on_cluster.is_some() || output.is_some() || or.is_some();
        refuse_present(&[(is_foreign || settings.is_some(), "this form of UPDATE")])?;
        let from = match from {
            None => Vec::new(),
            Some(UpdateTableFromKind::AfterSet(from)) => from,
            Some(UpdateTableFromKind::BeforeSet(_)) => return unsupported("FROM before SET"),
        };
        let action = Action::Change { change: change(assignments, selection)?.into(), from };
        Ok(Self::of(target(table)?, action, returning))
    }

    fn delete(delete: ast::Delete) -> Result<Self> {
        let ast::Delete {
            delete_token: _,
            optimizer_hints: _,
            tables,
            from: FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from),
            on_cluster,
            using,
            selection,
            returning,
            output,
            order_by,
            limit,
            settings,
        } = delete;
        refuse_limit(limit.is_some() || !order_by.is_empty())?;
        let is_foreign = on_cluster.is_some() || output.is_some() || settings.is_some();
        refuse_present(&[(is_foreign, "this form of DELETE")])?;
        let (Ok([table]), true) = (<[TableWithJoins; 1]>::try_from(from), tables.is_empty()) else {
            let why = "write DELETE FROM and one table: name others after USING";
            return refuse_as(SqlState::SYNTAX_ERROR, why);
        };
        let change = change(Vec::new(), selection)?.into();
        let action = Action::Change { change, from: using.unwrap_or_default() };
        Ok(Self::of(target(table)?, action, returning))
    }

    /// The name of the table without its schema.
    pub fn table_name(&self, context: &Context) -> Result<&Ident> {
        Syntax::new(true, context.namespace.clone()).without_schema(&self.table)
    }
}

fn refuse_limit(is_present: bool) -> Result<()> {
    if is_present {
        return refuse_as(
            SqlState::SYNTAX_ERROR,
            "UPDATE and DELETE have no ORDER BY or LIMIT: choose the rows with IN and a subquery",
        );
    }
    Ok(())
}

/// The positions of the columns with these names. `twice` is the code for a name that is repeated.
pub(crate) fn positions<'n>(
    table: &Table,
    names: impl IntoIterator<Item = &'n str>,
    twice: SqlState,
) -> Result<Vec<usize>> {
    let mut all = Vec::new();
    for name in names {
        let Some(position) = table.position(name) else {
            let known = Vec::from_iter(table.columns().map(|(own, _)| own.name.as_str()));
            let advice = isotherm_plan::similar::advice(name, &known, |own| own);
            let (name, table) = (excerpt(name), table.name());
            let why = format!("column \"{name}\" of relation \"{table}\" does not exist; {advice}");
            return refuse_as(SqlState::UNDEFINED_COLUMN, why);
        };
        if all.contains(&position) {
            let why = format!("column \"{name}\" is named more than once: leave one out");
            return refuse_as(twice, why);
        }
        all.push(position);
    }
    Ok(all)
}

impl Change {
    /// The position of the column of each assignment.
    pub fn positions(&self, table: &Table) -> Result<Vec<usize>> {
        let names = self.assignments.iter().map(|(name, _)| name.value.as_str());
        positions(table, names, SqlState::SYNTAX_ERROR)
    }
}

/// The positions of the columns that `INSERT` or `COPY` names, or else of all.
pub(crate) fn targets(table: &Table, names: &[&str]) -> Result<Vec<usize>> {
    match names {
        [] => Ok((0..table.columns().count()).collect()),
        _ => positions(table, names.iter().copied(), SqlState::DUPLICATE_COLUMN),
    }
}

pub(crate) fn names_of(columns: &[Ident]) -> Vec<&str> {
    columns.iter().map(|own| own.value.as_str()).collect()
}
