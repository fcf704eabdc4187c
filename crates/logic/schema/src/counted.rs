//! The counters of all tables: which rows feed them, which keys they have, and what a declaration needs to have one.

use crate::counter::{Counter, CounterState, Limit};
use crate::declaration::TableState;
use crate::grouping::Grouping;
use crate::pattern::GROUPS_MARK;
use crate::table::Table;
use crate::tables::{Counters, Tables};
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_plan::expr::key_shape;
use isotherm_types::Timestamp;
use isotherm_values::Tally;
use std::collections::BTreeSet;

/// Most counters and copies of bounds that the rows of one table feed.
const GROUPINGS_MAX: usize = 16;

fn is_dropping(table: &Table) -> bool {
    matches!(table.declaration().state, TableState::Dropping { .. })
}

fn being_dropped(name: &str) -> PgError {
    let why =
        format!("table \"{name}\" is being dropped: if that was interrupted, repeat DROP TABLE");
    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE.error(why)
}

/// The grouping of a counter, and then those of the copies of its bounds, each with the table of its rows.
fn groupings<'t>(
    tables: &'t Tables,
    table: &'t Table,
    counter: &Counter,
) -> Result<Vec<(&'t Table, Grouping)>, PgError> {
    let (mut own, mut all, mut numbers) =
        (Grouping::of_counter(table, counter)?, Vec::new(), BTreeSet::new());
    // A restore may bring a stale counter without the tables of its bounds. Only its next build needs them.
    for (at, bound) in counter.all_bounds().filter(|_| counter.is_maintained()).enumerate() {
        let source = match &bound.limit {
            Limit::Column { table, .. } => tables.get(table),
            Limit::Constant(_) => None,
        };
        let is_in_force = own.is_in_force && at < counter.bounds.len();
        let (compiled, copies) = own.bound(table, bound, source)?;
        own.bounds.extend(is_in_force.then_some(compiled));
        if let Some((source, mut copies)) = source.zip(copies)
            && numbers.insert(bound.copy)
        {
            copies.is_in_force = is_in_force;
            all.push((source, copies));
        }
    }
    all.insert(0, (table, own));
    Ok(all)
}

impl Counters {
    /// It leaves out a counter that does not fit the tables, which [`Tables::check_counters`] keeps from being stored.
    pub fn of(tables: &Tables) -> Self {
        let mut counters = Self::default();
        for (table, counter) in tables.counters() {
            let Ok(all) = groupings(tables, table, counter) else { continue };
            let Ok(declaration) = all[0].1.declaration(table, &counter.group_by) else { continue };
            let read_as = Table::prepared(counter.name.clone(), declaration);
            counters.by_name.insert(counter.name.clone(), read_as);
            for (source, grouping) in
                all.into_iter().filter(|_| counter.is_maintained() && !is_dropping(table))
            {
                counters.by_source.entry(source.name().to_owned()).or_default().push(grouping);
            }
        }
        counters
    }
}

impl Tables {
    /// All counters, each with its table.
    pub fn counters(&self) -> impl Iterator<Item = (&Table, &Counter)> {
        self.iter()
            .flat_map(|table| table.declaration().counters.iter().map(move |own| (table, own)))
    }

    /// The counter with this name, and its table.
    pub fn counter(&self, name: &str) -> Option<(&Table, &Counter)> {
        self.counters().find(|(_, own)| own.name == name)
    }

    /// The counters of the table with this name, and those that take a bound from it.
    pub fn counters_fed_by<'t>(
        &'t self,
        name: &'t str,
    ) -> impl Iterator<Item = (&'t Table, &'t Counter)> {
        self.counters().filter(move |(table, own)| {
            table.name() == name || own.bound_columns().any(|(source, _)| source == name)
        })
    }

    /// The table with this name, or the counter as a table.
    pub fn readable(&self, name: &str) -> Option<&Table> {
        self.get(name).or_else(|| self.counters.by_name.get(name))
    }

    /// Refuses to read a table or a counter as of `at` if a part of it would be missing.
    pub fn check_readable(&self, name: &str, at: Timestamp) -> Result<(), PgError> {
        let counter = self.counter(name);
        match self.get(name).or(counter.map(|(table, _)| table)) {
            Some(table) if is_dropping(table) => Err(being_dropped(table.name())),
            _ => counter.map_or(Ok(()), |(_, counter)| counter.check_readable(at)),
        }
    }

    /// The table with this name, if it takes writes.
    pub fn writable(&self, name: &str) -> Result<&Table, PgError> {
        match (self.get(name), self.counter(name)) {
            (Some(table), _) if is_dropping(table) => Err(being_dropped(name)),
            (Some(table), _) => Ok(table),
            (None, Some((table, _))) => Err(SqlState::WRONG_OBJECT_TYPE.error(format!(
                "\"{name}\" is a counter, which follows its table: change the rows of {}",
                table.name()
            ))),
            (None, None) => {
                Err(SqlState::UNDEFINED_TABLE.error(format!("relation \"{name}\" does not exist")))
            }
        }
    }

    /// The groupings that a write of the table with this name has to change.
    pub fn groupings(&self, name: &str) -> &[Grouping] {
        self.counters.by_source.get(name).map_or(&[], Vec::as_slice)
    }

    /// The groupings that writes change for the counter with this name, each with the table of its rows.
    pub fn groupings_of_counter<'t>(
        &'t self,
        name: &'t str,
    ) -> impl Iterator<Item = (&'t Table, &'t Grouping)> {
        let all = self
            .iter()
            .flat_map(|table| self.groupings(table.name()).iter().map(move |own| (table, own)));
        all.filter(move |(_, grouping)| grouping.counter == name)
    }

    /// The counter whose name a key has in the place of its groups and of the copies of its bounds, and its table.
    pub fn counter_of_key(&self, key: &[u8]) -> Option<(&Table, &Counter)> {
        if self.counters.by_name.is_empty() {
            return None;
        }
        let mark = GROUPS_MARK.as_bytes();
        let rest = &key[key.windows(mark.len()).position(|own| own == mark)? + mark.len()..];
        let name = rest.split(|byte| matches!(byte, b'/' | b'.')).next()?;
        let (table, counter) = self.counter(str::from_utf8(name).ok()?)?;
        key.starts_with(&table.key().prefix()).then_some((table, counter))
    }

    /// Whether a key belongs to a counter.
    pub fn is_counter_key(&self, key: &[u8]) -> bool {
        self.counter_of_key(key).is_some()
    }

    /// Whether only a write by table may change this key: it belongs to a counter that writers keep, or its row feeds one.
    pub fn is_counted(&self, key: &[u8]) -> bool {
        // A restore writes the keys of a stale counter as they are in its backup.
        let is_kept = |(table, counter): (&Table, &Counter)| {
            self.groupings(table.name()).iter().any(|own| own.counter == counter.name)
        };
        !self.counters.by_name.is_empty()
            && (self.of_key(key).any(|table| !self.groupings(table.name()).is_empty())
                || self.counter_of_key(key).is_some_and(is_kept))
    }

    /// Whether a key belongs to a counter that is being dropped, or to a bound that it no longer has.
    pub fn is_abandoned_group(&self, key: &[u8]) -> bool {
        self.counter_of_key(key).is_some_and(|(table, counter)| {
            (counter.state != CounterState::Stale || is_dropping(table))
                && !self.groupings_of_counter(&counter.name).any(|(_, own)| own.has_key(key))
                && self.of_key(key).next().is_none()
        })
    }

    /// For each prefix that rows share with their groups: how its keys start, and its number of slashes. Shorter ones come first.
    pub fn shared_prefixes(&self) -> BTreeSet<(Vec<u8>, usize)> {
        self.counters
            .by_source
            .values()
            .flatten()
            .filter_map(|own| own.keys.shared_prefix())
            .collect()
    }

    /// Refuses these declarations if one of their counters could not be kept.
    pub fn check_counters(&self) -> Result<(), PgError> {
        let mut names = BTreeSet::from_iter(self.iter().map(Table::name));
        for (table, counter) in self.counters() {
            if !names.insert(&counter.name) {
                return Err(SqlState::DUPLICATE_TABLE
                    .error(format!("relation \"{}\" already exists", counter.name)));
            }
            if counter.is_maintained() {
                self.check_counter(table, counter)?;
            }
        }
        match self.counters.by_source.iter().find(|(_, all)| all.len() > GROUPINGS_MAX) {
            Some((name, _)) => Err(SqlState::PROGRAM_LIMIT_EXCEEDED.error(format!(
                "a table feeds at most {GROUPINGS_MAX} counters and bounds: drop one of {name}"
            ))),
            None => Ok(()),
        }
    }

    /// Refuses a `counter` that does not fit its `table`, or the tables of its bounds.
    pub fn check_counter(&self, table: &Table, counter: &Counter) -> Result<(), PgError> {
        let invalid = |why: String| {
            SqlState::INVALID_TABLE_DEFINITION.error(format!("counter \"{}\": {why}", counter.name))
        };
        Table::check_name(&counter.name).map_err(invalid)?;
        if counter.sums.len() > Tally::SUMS_MAX {
            return Err(invalid(format!("it may have {} sums", Tally::SUMS_MAX)));
        }
        if let Some(name) = counter
            .filter
            .iter()
            .flat_map(|own| &own.columns)
            .find(|own| table.position(own).is_none())
        {
            return Err(invalid(format!("its condition needs a column {name}")));
        }
        let all = groupings(self, table, counter)?;
        Table::of(all[0].1.declaration(table, &counter.group_by)?).map_err(invalid)?;
        for (source, grouping) in &all {
            let others =
                self.overlapping(source.key()).filter(|other| other.name() != source.name());
            if let Some(other) = others.chain(self.overlapping(grouping.pattern())).next() {
                return Err(invalid(format!(
                    "the table {} shares keys with it or with {}: drop that declaration",
                    other.name(),
                    source.name()
                )));
            }
            if is_dropping(source) && !is_dropping(table) {
                return Err(being_dropped(source.name()));
            }
            if grouping.pattern().shape().len() > key_shape::BYTES_MAX
                || table.key().to_string().contains(GROUPS_MARK)
            {
                return Err(invalid(format!(
                    "the key of its table is too long, or contains {GROUPS_MARK}"
                )));
            }
        }
        Ok(())
    }
}
