//! `CREATE TABLE`, and the new columns and constraints that `ALTER TABLE` has too.

use super::expressions::{default_of, predicate};
use super::plan::{Change, Planner, Result, checked, lacking};
use super::syntax::{Constraint, NewColumn, NewTable, Rule};
use crate::error::excerpt;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::{Check, Column, Declaration, KeyPattern};
use isotherm_types::limits::cut_to;
use sqlparser::ast::Expr;

/// Longest name of a constraint, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 63;

pub(super) fn invalid(why: impl Into<String>) -> PgError {
    SqlState::INVALID_TABLE_DEFINITION.error(why)
}

pub(super) fn undefined_column(name: &str, table: &str) -> PgError {
    let why = format!("column \"{}\" of relation \"{table}\" does not exist", excerpt(name));
    SqlState::UNDEFINED_COLUMN.error(why)
}

pub(super) fn duplicate_column(name: &str, table: &str) -> PgError {
    let why = format!("column \"{}\" of relation \"{table}\" already exists", excerpt(name));
    SqlState::DUPLICATE_COLUMN.error(why)
}

pub(super) fn duplicate_constraint(name: &str, table: &str) -> PgError {
    let why = format!("constraint \"{}\" for relation \"{table}\" already exists", excerpt(name));
    SqlState::DUPLICATE_OBJECT.error(why)
}

pub(super) fn second_primary_key(table: &str) -> PgError {
    invalid(format!("multiple primary keys for table \"{table}\" are not allowed"))
}

/// Refuses a name that a column cannot get beside the `others`.
pub(super) fn check_new_name<'c>(
    name: &str,
    table: &str,
    others: impl IntoIterator<Item = &'c Column>,
) -> Result<()> {
    Column::check_name(name).or_else(lacking)?;
    if name.contains('.') {
        return lacking(format!(
            "the name \"{name}\" would be a path into JSON: write it without a point"
        ));
    }
    if name.eq_ignore_ascii_case("_written_at") {
        return lacking("every table has _written_at already: leave it out");
    }
    match others.into_iter().find(|own| own.name.to_lowercase() == name.to_lowercase()) {
        Some(twin) if twin.name == name => Err(duplicate_column(name, table)),
        Some(twin) => lacking(format!(
            "the columns \"{name}\" and \"{}\" differ only in letter case: rename one",
            twin.name
        )),
        None => Ok(()),
    }
}

/// Refuses a name that a pattern cannot have in braces.
pub(super) fn check_part_name(name: &str) -> Result<()> {
    if name.contains(['{', '}', '/']) || name == Column::VALUE {
        return lacking(format!("a column of the primary key cannot be called \"{name}\""));
    }
    Ok(())
}

/// `TABLE_COLUMN_LABEL`, in which the longer name is cut first.
fn generated_name(table: &str, column: Option<&str>, label: &str) -> String {
    let mut names = Vec::from_iter([Some(table), column].into_iter().flatten().map(str::to_owned));
    while names.iter().map(|own| own.len() + 1).sum::<usize>() + label.len() > NAME_BYTES_MAX {
        names.iter_mut().max_by_key(|own| own.len()).and_then(String::pop);
    }
    format!("{}_{label}", names.join("_"))
}

impl Planner<'_> {
    pub fn column(&self, new: &NewColumn) -> Result<Column> {
        let mut column = Column { not_null: new.not_null, ..Column::new(&new.name, new.kind) };
        if let Some(expr) = &new.default {
            column.default = default_of(expr, &column, self.zone)?;
        }
        Ok(column)
    }

    pub fn add_check(
        &self,
        table: &str,
        declaration: &mut Declaration,
        name: Option<String>,
        condition: &Expr,
    ) -> Result<()> {
        let predicate = predicate(condition, table, &declaration.columns, self.zone)?;
        let key_name = declaration.primary_key_name.clone();
        let key_name = key_name.unwrap_or_else(|| generated_name(table, None, "pkey"));
        let is_taken =
            |name: &str| name == key_name || declaration.checks.iter().any(|own| own.name == name);
        let only = predicate.columns.first().filter(|_| predicate.columns.len() == 1);
        let numbered = |number: usize| {
            let label = if number == 0 { "check".to_owned() } else { format!("check{number}") };
            generated_name(table, only.map(String::as_str), &label)
        };
        let free = || (0..=declaration.checks.len() + 1).map(numbered).find(|own| !is_taken(own));
        let mut name = name.or_else(free).unwrap_or_default();
        cut_to(&mut name, NAME_BYTES_MAX);
        if is_taken(&name) {
            return Err(duplicate_constraint(&name, table));
        }
        declaration.checks.push(Check { name, predicate });
        Ok(())
    }

    /// The pattern that was written. Its parts have to be the `primary_key`, if there is one.
    fn written_pattern(&self, text: &str, primary_key: Option<&[String]>) -> Result<KeyPattern> {
        let pattern: KeyPattern = text.parse().map_err(invalid)?;
        let differs = |names: &[String]| {
            names.len() != pattern.parts().count()
                || names.iter().any(|name| pattern.position(name).is_none())
        };
        if primary_key.is_some_and(differs) {
            return Err(invalid("the names in the braces of the key must be the primary key"));
        }
        let other = self.tables.overlapping(&pattern).next().cloned();
        match other {
            Some(other) => Err(invalid(format!(
                "a key of '{pattern}' can also belong to the table {}, which has the keys '{}': give it another prefix",
                other.name(),
                other.key()
            ))),
            None => Ok(pattern),
        }
    }

    /// `TABLE/{COLUMN}/…`. A renamed table keeps its keys, so a new one with its old name needs another prefix.
    fn default_pattern(&mut self, table: &str, primary_key: &[String]) -> Result<KeyPattern> {
        let parts = String::from_iter(primary_key.iter().map(|name| format!("/{{{name}}}")));
        for number in 1..=self.tables.iter().count() + 1 {
            let suffix = if number == 1 { String::new() } else { format!("~{number}") };
            let pattern: KeyPattern = format!("{table}{suffix}{parts}").parse().map_err(invalid)?;
            if self.tables.overlapping(&pattern).next().is_none() {
                self.plan.notices.extend((number > 1).then(|| {
                    format!("another table has the keys of {table}/, so this one gets '{pattern}'")
                }));
                return Ok(pattern);
            }
        }
        Err(invalid("another table can have these keys: choose others with WITH (key = '…')"))
    }

    pub fn create(&mut self, new: NewTable) -> Result<()> {
        let name = new.name.as_str();
        if !self.is_free(name, new.if_not_exists)? {
            return Ok(());
        }
        let (mut keys, mut checks) = (Vec::new(), Vec::new());
        for Constraint { name, rule } in new.constraints {
            match rule {
                Rule::PrimaryKey(columns) => keys.push((name, columns)),
                Rule::Check(condition) => checks.push((name, condition)),
            }
        }
        if keys.len() > 1 {
            return Err(second_primary_key(name));
        }
        let (primary_key_name, primary_key) = keys.pop().unzip();
        let mut columns: Vec<Column> = Vec::new();
        for column in &new.columns {
            check_new_name(&column.name, name, &columns)?;
            columns.push(self.column(column)?);
        }
        let key = match (&new.key, primary_key.as_deref()) {
            (Some(text), names) => self.written_pattern(text, names)?,
            (None, Some(names)) => {
                names.iter().try_for_each(|own| check_part_name(own))?;
                self.default_pattern(name, names)?
            }
            (None, None) => {
                return lacking(
                    "a table needs a primary key, which gives each row its key: add PRIMARY KEY, for example on a column id uuid DEFAULT gen_random_uuid()",
                );
            }
        };
        check_parts(name, &key, &columns)?;
        let mut declaration = Declaration {
            columns,
            is_strict: true,
            primary_key_name: primary_key_name.flatten(),
            ..Declaration::new(key, Vec::new())
        };
        for (own, condition) in checks {
            self.add_check(name, &mut declaration, own, &condition)?;
        }
        self.plan
            .changes
            .push(Change::Create { table: checked(name, declaration)?, adopts: new.key.is_some() });
        Ok(())
    }
}

fn check_parts(table: &str, key: &KeyPattern, columns: &[Column]) -> Result<()> {
    for (at, (name, _)) in key.parts().enumerate() {
        let column = columns.iter().find(|own| own.name == name);
        if column.ok_or_else(|| undefined_column(name, table))?.kind.is_json() {
            return lacking(format!(
                "the primary key cannot have JSON, as \"{name}\" does: use text"
            ));
        }
        if key.parts().take(at).any(|(earlier, _)| earlier == name) {
            let why = format!("column \"{name}\" appears twice in primary key constraint");
            return Err(SqlState::DUPLICATE_COLUMN.error(why));
        }
    }
    Ok(())
}
