//! `ALTER TABLE`. It changes no row, so it allows only what the stored values can follow.

use super::create::{
    check_new_name, check_part_name, duplicate_column, duplicate_constraint, invalid,
    second_primary_key, undefined_column,
};
use super::expressions::{default_of, rename_in};
use super::plan::{Change, Planner, Result, checked, lacking};
use super::syntax::{Action, Constraint, NewColumn, Rule};
use crate::error::excerpt;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::{Column, ColumnDefault, ColumnType, Declaration, Table};

/// A table after some actions of the statement.
struct Draft<'t> {
    old: &'t Table,
    name: String,
    declaration: Declaration,
    /// Whether a stored row may no longer fit.
    validates: bool,
}

impl Draft<'_> {
    fn position(&self, column: &str) -> Result<usize> {
        let found = self.declaration.columns.iter().position(|own| own.name == column);
        found.ok_or_else(|| undefined_column(column, &self.name))
    }

    fn is_part(&self, column: &str) -> bool {
        self.declaration.key.position(column).is_some()
    }

    fn undefined_constraint(&self, name: &str) -> PgError {
        let (name, table) = (excerpt(name), &self.name);
        let why = format!("constraint \"{name}\" of relation \"{table}\" does not exist");
        SqlState::UNDEFINED_OBJECT.error(why)
    }

    /// The field for a new column, if an earlier one has that of its name.
    fn other_field(&self, name: &str) -> Option<String> {
        let Declaration { columns, retired, .. } = &self.declaration;
        let is_taken = |field: &str| {
            retired.iter().any(|own| own == field)
                || columns.iter().any(|own| own.stored_name() == field)
        };
        let mut numbered = (2..=2 + columns.len() + retired.len()).map(|n| format!("{name}~{n}"));
        numbered.find(|field| !is_taken(field)).filter(|_| is_taken(name))
    }
}

fn is_integer(kind: ColumnType) -> bool {
    matches!(kind, ColumnType::Smallint | ColumnType::Integer | ColumnType::Bigint)
}

/// Whether some values of the type `old` may be too large for `new`. `None` if values would have to be converted.
fn narrows(old: ColumnType, new: ColumnType) -> Option<bool> {
    use ColumnType as T;
    match (old, new) {
        (T::Text | T::Varchar(_) | T::Uuid, T::Text | T::Varchar(None)) => Some(false),
        (T::Varchar(Some(before)), T::Varchar(Some(after))) => Some(after < before),
        (T::Text | T::Varchar(None), T::Varchar(_)) => Some(true),
        (_, T::Numeric) if old.scale().is_some() => Some(false),
        _ if is_integer(old) && is_integer(new) => {
            Some(new.pg_type().size() < old.pg_type().size())
        }
        (T::Decimal { precision, scale }, T::Decimal { precision: all, scale: places }) => {
            (places >= scale).then_some(all - places < precision - scale)
        }
        _ => (old.scale()? <= new.scale()?).then_some(true),
    }
}

impl Planner<'_> {
    pub fn alter(&mut self, name: &str, if_exists: bool, actions: Vec<Action>) -> Result<()> {
        let Some(old) = self.table(name, if_exists)? else { return Ok(()) };
        let declaration = old.declaration().clone();
        let mut draft = Draft { old, name: name.to_owned(), declaration, validates: false };
        for action in actions {
            self.apply(&mut draft, action)?;
        }
        let (new, validates) = (checked(&draft.name, draft.declaration)?, draft.validates);
        if new != *old || new.name() != name {
            self.plan.changes.push(Change::Alter { old: old.clone(), new, validates });
        }
        Ok(())
    }

    fn apply(&mut self, draft: &mut Draft<'_>, action: Action) -> Result<()> {
        match action {
            Action::AddColumn { column, if_not_exists, .. }
                if draft.position(&column.name).is_ok() =>
            {
                self.skip_if(if_not_exists, duplicate_column(&column.name, &draft.name))
            }
            Action::AddColumn { column, constraints, .. } => {
                self.add_column(draft, &column)?;
                constraints.into_iter().try_for_each(|own| self.add_constraint(draft, own))
            }
            Action::DropColumn { name, if_exists } => match draft.position(&name) {
                Ok(at) => self.drop_column(draft, at),
                Err(error) => self.skip_if(if_exists, error),
            },
            Action::RenameColumn { old, new } => self.rename_column(draft, &old, new),
            Action::RenameTable(new) => {
                self.is_free(&new, false)?;
                if let Some((_, counter)) = self.bounded_by(&draft.name).first() {
                    return lacking(format!(
                        "the counter {} takes a bound from this table: remove that with ALTER COUNTER first",
                        counter.name
                    ));
                }
                draft.declaration.primary_key_name = Some(draft.old.primary_key_name());
                draft.name = new;
                Ok(())
            }
            Action::RenameConstraint { old, new } => rename_constraint(draft, &old, new),
            Action::SetDefault { column, default } => {
                let at = draft.position(&column)?;
                let column = &mut draft.declaration.columns[at];
                let default = default.map(|expr| default_of(&expr, column, self.zone));
                column.default = default.transpose()?.flatten();
                Ok(())
            }
            Action::SetNotNull { column, not_null: false } if draft.is_part(&column) => {
                Err(invalid(format!("column \"{column}\" is in a primary key")))
            }
            Action::SetNotNull { column, not_null } => {
                let at = draft.position(&column)?;
                let before =
                    std::mem::replace(&mut draft.declaration.columns[at].not_null, not_null);
                draft.validates |= not_null && !before;
                Ok(())
            }
            Action::SetType { column, kind } => self.set_type(draft, &column, kind),
            Action::AddConstraint(constraint) => self.add_constraint(draft, constraint),
            Action::DropConstraint { name, .. } if name == draft.old.primary_key_name() => {
                lacking(FIXED_KEY)
            }
            Action::DropConstraint { name, if_exists } => {
                let Some(at) = draft.declaration.checks.iter().position(|own| own.name == name)
                else {
                    return self.skip_if(if_exists, draft.undefined_constraint(&name));
                };
                draft.declaration.checks.remove(at);
                Ok(())
            }
        }
    }

    fn add_column(&self, draft: &mut Draft<'_>, new: &NewColumn) -> Result<()> {
        check_new_name(&new.name, &draft.name, &draft.declaration.columns)?;
        let mut column = Column { stored_as: draft.other_field(&new.name), ..self.column(new)? };
        if column.default == Some(ColumnDefault::RandomUuid) {
            return lacking(
                "older rows cannot get a random value: add the column without a default, then SET DEFAULT, and UPDATE the older rows",
            );
        }
        let value = column.default_value(self.now, self.zone, u128::default)?;
        column.missing = Some(value).filter(|value| !value.is_null());
        // A put may have written a field of this name, with any value.
        draft.validates = true;
        draft.declaration.columns.push(column);
        Ok(())
    }

    fn add_constraint(&self, draft: &mut Draft<'_>, constraint: Constraint) -> Result<()> {
        let Rule::Check(condition) = constraint.rule else {
            return Err(second_primary_key(&draft.name));
        };
        draft.validates = true;
        self.add_check(&draft.name, &mut draft.declaration, constraint.name, &condition)
    }

    /// Refuses to change a column that a counter depends on.
    fn check_uncounted(&self, draft: &Draft<'_>, column: &str, state: SqlState) -> Result<()> {
        let own = draft.declaration.counters.iter().find(|own| own.uses_column(column));
        let mut bounded = self.bounded_by(&draft.name).into_iter().map(|(_, counter)| counter);
        let wanted = (draft.name.as_str(), column);
        let bounded = bounded
            .find(|own| draft.is_part(column) || own.bound_columns().any(|one| one == wanted));
        match own.or(bounded) {
            Some(counter) => Err(state.error(format!(
                "the counter {} depends on column \"{column}\": drop it first, and create it again afterwards",
                counter.name
            ))),
            None => Ok(()),
        }
    }

    fn drop_column(&self, draft: &mut Draft<'_>, at: usize) -> Result<()> {
        let name = draft.declaration.columns[at].name.clone();
        if draft.is_part(&name) {
            return lacking(FIXED_KEY);
        }
        self.check_uncounted(draft, &name, SqlState::DEPENDENT_OBJECTS_STILL_EXIST)?;
        let Declaration { columns, checks, retired, .. } = &mut draft.declaration;
        retired.push(columns.remove(at).stored_name().to_owned());
        checks.retain(|own| !own.predicate.columns.contains(&name));
        Ok(())
    }

    fn rename_column(&self, draft: &mut Draft<'_>, old: &str, new: String) -> Result<()> {
        let (at, is_part) = (draft.position(old)?, draft.is_part(old));
        let others = draft.declaration.columns.iter().filter(|own| own.name != old || old == new);
        check_new_name(&new, &draft.name, others)?;
        if is_part {
            check_part_name(&new)?;
        } else if new == Column::VALUE {
            return lacking("_value is the whole value of a row: use another name");
        }
        self.check_uncounted(draft, old, SqlState::FEATURE_NOT_SUPPORTED)?;
        let Declaration { key, columns, checks, .. } = &mut draft.declaration;
        *key = key.with_renamed(old, &new).to_string().parse().map_err(invalid)?;
        checks.iter_mut().for_each(|own| rename_in(&mut own.predicate, old, &new));
        let field = columns[at].stored_name().to_owned();
        columns[at].stored_as = (!is_part && field != new).then_some(field);
        columns[at].name = new;
        Ok(())
    }

    fn set_type(&self, draft: &mut Draft<'_>, name: &str, new: ColumnType) -> Result<()> {
        let at = draft.position(name)?;
        let old = draft.declaration.columns[at].kind;
        if old == new {
            return Ok(());
        }
        let respells = draft.is_part(name) && old.scale().unwrap_or(0) != new.scale().unwrap_or(0);
        let Some(is_narrower) = narrows(old, new).filter(|_| !respells) else {
            return lacking(format!(
                "a change from {old} to {new} would have to rewrite the rows: add a column, fill it with UPDATE, and drop the old one"
            ));
        };
        self.check_uncounted(draft, name, SqlState::FEATURE_NOT_SUPPORTED)?;
        // A compiled condition divides integers without a fraction, and pads decimals in text.
        let is_alike = (is_integer(old) == is_integer(new) && old.scale() == new.scale())
            && old.is_text() == new.is_text();
        let mut checks = draft.declaration.checks.iter().filter(|_| !is_alike);
        if let Some(check) = checks.find(|own| own.predicate.columns.iter().any(|one| one == name))
        {
            return lacking(format!(
                "the constraint {} reads \"{name}\" as {old}: drop it before this change, and add it after, all in one statement",
                check.name
            ));
        }
        let column = &mut draft.declaration.columns[at];
        column.kind = new;
        if let Some(ColumnDefault::Constant(value)) = &column.default {
            column.default = Some(ColumnDefault::Constant(column.assign(value, self.zone)?));
        }
        if let Some(value) = &column.missing {
            column.missing = Some(column.assign(value, self.zone)?);
        }
        draft.validates |= is_narrower;
        Ok(())
    }
}

const FIXED_KEY: &str = "the primary key gives each row its key, and cannot change: create another table, and copy the rows with INSERT … SELECT";

fn rename_constraint(draft: &mut Draft<'_>, old: &str, new: String) -> Result<()> {
    let key_name = draft.old.primary_key_name();
    let at = draft.declaration.checks.iter().position(|own| own.name == old);
    if at.is_none() && old != key_name {
        return Err(draft.undefined_constraint(old));
    }
    if new == key_name || draft.declaration.checks.iter().any(|own| own.name == new) {
        return Err(duplicate_constraint(&new, &draft.name));
    }
    match at {
        Some(at) => draft.declaration.checks[at].name = new,
        None => draft.declaration.primary_key_name = Some(new),
    }
    Ok(())
}
