//! What a statement changes, the rules that all statements share, and `DROP TABLE` and `TRUNCATE`.

use super::syntax::Names;
use crate::error::excerpt;
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_plan::value::Time;
use isotherm_schema::{Counter, Declaration, Table, Tables};

pub(super) type Result<T> = std::result::Result<T, PgError>;

/// One step of a statement. Each table has its [name](Table::name).
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, clippy::large_enum_variant)]
pub enum Change {
    /// Only if it `adopts` them may keys of its pattern exist already, and then their rows have to fit.
    Create { table: Table, adopts: bool },
    /// A rename, if the names differ. If it `validates`, the stored rows have to fit the new declaration.
    Alter { old: Table, new: Table, validates: bool },
    /// Its rows and its counters go too.
    Drop { table: Table },
    /// Only its rows go.
    Truncate { table: Table },
    /// The counter has to be built.
    CreateCounter { old: Table, new: Table, counter: String },
    /// Only its bounds differ.
    AlterCounter { old: Table, new: Table, counter: String },
    /// The keys of the counter have to be deleted.
    DropCounter { old: Table, new: Table, counter: String },
}

/// What a statement does.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DdlPlan {
    /// Empty if `IF EXISTS` or `IF NOT EXISTS` skips the statement.
    pub changes: Vec<Change>,
    /// Sentences for the user.
    pub notices: Vec<String>,
}

pub(super) struct Planner<'a> {
    pub tables: &'a Tables,
    pub now: Time,
    pub zone: &'a Zone,
    pub plan: DdlPlan,
}

pub(super) fn lacking<T>(why: impl Into<String>) -> Result<T> {
    Err(SqlState::FEATURE_NOT_SUPPORTED.error(why))
}

/// The table of a new declaration.
pub(super) fn checked(name: &str, declaration: Declaration) -> Result<Table> {
    let table = Table::of(declaration).map_err(|why| SqlState::INVALID_TABLE_DEFINITION.error(why));
    table.map(|table| table.named(name))
}

impl<'a> Planner<'a> {
    /// Fails with `error`, or only notes it if the statement has `IF EXISTS` or `IF NOT EXISTS`.
    pub fn skip_if(&mut self, may_skip: bool, error: PgError) -> Result<()> {
        if !may_skip {
            return Err(error);
        }
        self.plan.notices.push(format!("{}, skipping", error.message));
        Ok(())
    }

    /// The table with this name. `None` if there is none, and the statement has `IF EXISTS`.
    pub fn table(&mut self, name: &str, if_exists: bool) -> Result<Option<&'a Table>> {
        if self.tables.counter(name).is_some() {
            let why = format!("\"{name}\" is a counter, and not a table");
            return Err(SqlState::WRONG_OBJECT_TYPE.error(why));
        }
        let table = self.tables.get(name);
        if table.is_none() {
            let why = format!("relation \"{}\" does not exist", excerpt(name));
            self.skip_if(if_exists, SqlState::UNDEFINED_TABLE.error(why))?;
        }
        Ok(table)
    }

    /// Whether a new table or counter can have this name. False if it is taken, and the statement has `IF NOT EXISTS`.
    pub fn is_free(&mut self, name: &str, if_not_exists: bool) -> Result<bool> {
        Table::check_name(name).or_else(lacking)?;
        if self.tables.get(name).is_none() && self.tables.counter(name).is_none() {
            return Ok(true);
        }
        let why = format!("relation \"{name}\" already exists");
        self.skip_if(if_not_exists, SqlState::DUPLICATE_TABLE.error(why)).map(|()| false)
    }

    /// The counters that take a bound from the table with this name, each with its own table.
    pub fn bounded_by(&self, name: &str) -> Vec<(&'a Table, &'a Counter)> {
        let tables: &'a Tables = self.tables;
        let mut all = Vec::from_iter(tables.counters());
        all.retain(|(_, counter)| counter.bound_columns().any(|(table, _)| table == name));
        all
    }

    /// The tables whose rows a statement deletes. No other table may have them too.
    fn emptied(&mut self, names: &Names) -> Result<Vec<&'a Table>> {
        let mut all = Vec::new();
        for name in &names.all {
            let Some(table) = self.table(name, names.if_exists)? else { continue };
            let is_other = |other: &&Table| !names.all.iter().any(|own| own == other.name());
            if let Some(other) = self.tables.overlapping(table.key()).find(is_other) {
                return Err(SqlState::DEPENDENT_OBJECTS_STILL_EXIST.error(format!(
                    "the rows of \"{name}\" can also be rows of \"{}\": name both tables, or remove only a declaration with `isotherm table drop`",
                    other.name()
                )));
            }
            all.push(table);
        }
        Ok(all)
    }

    pub fn drop_tables(&mut self, names: &Names) -> Result<()> {
        for table in self.emptied(names)? {
            let stays = |own: &Table| !names.all.iter().any(|name| name == own.name());
            let dependents = self.bounded_by(table.name());
            if let Some((_, counter)) = dependents.into_iter().find(|own| stays(own.0)) {
                let state = match names.cascades {
                    true => SqlState::FEATURE_NOT_SUPPORTED,
                    false => SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                };
                return Err(state.error(format!(
                    "cannot drop table {} because the counter {} takes a bound from it: alter or drop that counter first",
                    table.name(),
                    counter.name
                )));
            }
            self.plan.changes.push(Change::Drop { table: table.clone() });
        }
        Ok(())
    }

    pub fn truncate(&mut self, names: &Names) -> Result<()> {
        let all = self.emptied(names)?.into_iter();
        self.plan.changes.extend(all.map(|table| Change::Truncate { table: table.clone() }));
        Ok(())
    }
}
