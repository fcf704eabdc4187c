//! `CREATE`, `ALTER` and `DROP COUNTER`.

use super::expressions::predicate;
use super::plan::{Change, Planner, Result, checked};
use super::syntax::{Names, NewCounter};
use isotherm_pgtypes::SqlState;
use isotherm_schema::{Counter, Measure, Table};

impl<'a> Planner<'a> {
    /// The counter with this name, and its table. `None` if there is none, and the statement has `IF EXISTS`.
    fn counter(&mut self, name: &str, if_exists: bool) -> Result<Option<(&'a Table, &'a Counter)>> {
        let found = self.tables.counter(name);
        if found.is_none() && self.tables.get(name).is_some() {
            let why = format!("\"{name}\" is a table, and not a counter");
            return Err(SqlState::WRONG_OBJECT_TYPE.error(why));
        }
        if found.is_none() {
            self.skip_if(if_exists, Counter::undefined(name))?;
        }
        Ok(found)
    }

    pub fn create_counter(&mut self, new: NewCounter) -> Result<()> {
        let NewCounter { name, if_not_exists, table, group_by, measures, filter } = new;
        let Some(old) = self.table(&table, false)? else { return Ok(()) };
        if !self.is_free(&name, if_not_exists)? {
            return Ok(());
        }
        let mut declaration = old.declaration().clone();
        let filter = filter.map(|own| predicate(&own, &table, &declaration.columns, self.zone));
        let counter = Counter::new(name.clone(), group_by, &measures, filter.transpose()?)?;
        self.tables.check_counter(old, &counter)?;
        declaration.counters.push(counter);
        let new = checked(&table, declaration)?;
        self.plan.changes.push(Change::CreateCounter { old: old.clone(), new, counter: name });
        Ok(())
    }

    pub fn alter_counter(&mut self, name: &str, measures: &[Measure]) -> Result<()> {
        let Some((old, _)) = self.counter(name, false)? else { return Ok(()) };
        let mut declaration = old.declaration().clone();
        for counter in declaration.counters.iter_mut().filter(|own| own.name == name) {
            counter.set_bounds(measures)?;
            self.tables.check_counter(old, counter)?;
        }
        let (new, counter) = (checked(old.name(), declaration)?, name.to_owned());
        self.plan.changes.push(Change::AlterCounter { old: old.clone(), new, counter });
        Ok(())
    }

    pub fn drop_counters(&mut self, names: &Names) -> Result<()> {
        for name in &names.all {
            let Some((old, _)) = self.counter(name, names.if_exists)? else { continue };
            let mut declaration = old.declaration().clone();
            declaration.counters.retain(|own| !names.all.contains(&own.name));
            let (new, counter) = (checked(old.name(), declaration)?, name.clone());
            self.plan.changes.push(Change::DropCounter { old: old.clone(), new, counter });
        }
        Ok(())
    }
}
