//! Keeps counters right or unreadable through a restore (ADR 0078).
//!
//! Rows arrive in any order, and the settings of a backup are not of its timestamp. So every counter that a restore can affect is
//! stale from before the first change, and is built anew at the end.

use super::error::RestoreError;
use super::event::RestoreWarning;
use super::settings::Settings;
use crate::tables::{client_error, within};
use isotherm_client::Client;
use isotherm_schema::{CounterState, Declaration, Table, Tables};
use isotherm_table_writer::{DefineError, Edits, TableWriter};
use isotherm_types::KeyRange;
use std::collections::BTreeSet;

fn make_stale(declaration: &mut Declaration, is_affected: impl Fn(&str) -> bool) {
    for counter in &mut declaration.counters {
        if counter.is_maintained() && is_affected(&counter.name) {
            counter.state = CounterState::Stale;
        }
    }
}

/// The edits that make the counters with these `names` stale.
fn stale(tables: &Tables, names: &BTreeSet<String>) -> Edits {
    let edit = |table: &Table| {
        let mut declaration = table.declaration().clone();
        make_stale(&mut declaration, |name| names.contains(name));
        (declaration != *table.declaration()).then(|| (table.name().to_owned(), Some(declaration)))
    };
    tables.iter().filter_map(edit).collect()
}

/// The names of the counters that depend on these tables.
fn fed_by<'a>(tables: &'a Tables, names: impl IntoIterator<Item = &'a str>) -> BTreeSet<String> {
    let counters = names.into_iter().flat_map(|name| tables.counters_fed_by(name));
    counters.map(|(_, counter)| counter.name.clone()).collect()
}

/// Whether two declarations differ at most in how far their counters are built.
pub fn declare_the_same(one: &str, other: &str) -> bool {
    let defined = |text: &str| {
        let mut declaration = text.parse::<Table>().ok()?.declaration().clone();
        make_stale(&mut declaration, |_| true);
        for counter in &mut declaration.counters {
            counter.bounds = counter.next_bounds.take().unwrap_or_else(|| counter.bounds.clone());
            (counter.statement, counter.builder, counter.built_at) = (None, 0, 0);
        }
        Some(declaration)
    };
    one == other || defined(one).is_some_and(|one| Some(one) == defined(other))
}

/// Makes the counters stale that depend on keys in `span`, and returns their names.
pub async fn suspend(client: &Client, span: &KeyRange) -> Result<BTreeSet<String>, RestoreError> {
    let mut names = BTreeSet::new();
    let mut edit = |tables: &Tables| -> Result<Edits, DefineError> {
        names = fed_by(tables, within(tables, span).map(Table::name));
        Ok(stale(tables, &names))
    };
    TableWriter::new(client.clone()).change_catalog(&mut edit).await.map_err(client_error)?;
    Ok(names)
}

/// Declares those of the `saved` tables that have a counter, or on which one depends, and takes them out of `saved`. Returns the
/// names of their counters, which are stale.
pub async fn declare(
    client: &Client,
    saved: &mut Settings,
) -> Result<BTreeSet<String>, RestoreError> {
    let (backup, mut names, mut declared) =
        (Tables::of_settings(&*saved), BTreeSet::new(), Vec::new());
    let mut edit = |tables: &Tables| -> Result<Edits, DefineError> {
        let is_counted = |table: &&Table| {
            [&backup, tables].iter().any(|all| all.counters_fed_by(table.name()).next().is_some())
        };
        declared = Vec::from_iter(backup.iter().filter(is_counted));
        let tables_of = || declared.iter().map(|table| table.name());
        names = fed_by(tables, tables_of());
        let mut edits = stale(tables, &names);
        names.extend(fed_by(&backup, tables_of()));
        for table in &declared {
            let mut declaration = table.declaration().clone();
            make_stale(&mut declaration, |_| true);
            edits.insert(table.name().to_owned(), Some(declaration));
        }
        Ok(edits)
    };
    TableWriter::new(client.clone()).change_catalog(&mut edit).await.map_err(client_error)?;
    for table in declared {
        saved.remove(&format!("{}{}", Table::SETTING, table.name()));
    }
    Ok(names)
}

/// Builds the counters with these `names`. One that its rows do not allow stays unreadable.
pub async fn build(
    client: &Client,
    names: &BTreeSet<String>,
    mut warn: impl FnMut(RestoreWarning),
) -> Result<(), RestoreError> {
    let writer = TableWriter::new(client.clone());
    for name in names {
        let tables = writer.tables().await?;
        if tables.counter(name).is_none_or(|(_, counter)| counter.state == CounterState::Dropping) {
            continue;
        }
        match writer.repair(name).await {
            Ok(_) => {}
            Err(DefineError::Statement(error)) => {
                warn(RestoreWarning::CounterNotBuilt(name.clone(), error.message))
            }
            Err(DefineError::Failed(error)) => return Err(error.into()),
        }
    }
    Ok(())
}
