//! Compares a counter with its table at one snapshot, and adds the differences. That builds, checks and repairs it.
//!
//! Writers change a group together with its rows, so only a builder changes the difference between them. A builder first writes its
//! own number into the declaration. Leaders then refuse what earlier ones still send, and so each difference is added once.

use crate::catalog::{DefineError, edit_counter, taken_over};
use crate::removal::PAGE_BYTES;
use crate::writer::{Sent, TableWriter};
use isotherm_client::{Action, Entry, ScanOptions};
use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use isotherm_schema::{Counter, CounterState, Grouping, Table, Tables};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind, fault};
use isotherm_values::{Total, ValueOp, decimal_text};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// Most memory of the differences that wait to be added.
const DIFFERENCES_BYTES_MAX: usize = 8 << 20;
/// Most groups of one transaction.
const GROUPS_AT_ONCE: usize = 250;

/// What a check has found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WrongGroups {
    /// The number of groups, and of copies of bounds, that differ from their rows.
    pub count: u64,
    /// A sentence about each of the first.
    pub shown: Vec<String>,
}

/// What a stored group lacks.
struct Difference<'t> {
    grouping: &'t Grouping,
    by: Vec<Total>,
    /// Its key has a value that no tally writes.
    is_malformed: bool,
}

/// The differences of the groups whose keys are in a window.
#[derive(Default)]
struct Differences<'t> {
    by_key: BTreeMap<Key, Difference<'t>>,
    bytes: usize,
    from: Key,
    until: Option<Key>,
}

fn bytes_of(key: &Key, by: &[Total]) -> usize {
    192 + key.len() + size_of_val(by)
}

impl<'t> Differences<'t> {
    fn add(
        &mut self,
        grouping: &'t Grouping,
        key: Key,
        by: &[Total],
        is_malformed: bool,
    ) -> Result<(), PgError> {
        if key < self.from || self.until.as_ref().is_some_and(|until| key >= *until) {
            return Ok(());
        }
        let (bytes, zero) = (bytes_of(&key, by), Total::default());
        let own = self.by_key.entry(key.clone()).or_insert_with(|| {
            self.bytes += bytes;
            Difference { grouping, by: vec![zero; by.len()], is_malformed }
        });
        own.is_malformed |= is_malformed;
        for (measure, (total, more)) in own.by.iter_mut().zip(by).enumerate() {
            *total = total.plus(*more).ok_or_else(|| grouping.overflow(measure))?;
        }
        // The key of a group follows its rows, so few of a right counter are kept at a time.
        if !own.is_malformed && own.by.iter().all(|by| *by == zero) {
            self.by_key.remove(&key);
            self.bytes -= bytes;
        }
        Ok(())
    }

    /// Takes a stored row, which may belong to the `table` of the `grouping`, be one of its groups, or neither.
    fn visit(
        &mut self,
        (table, grouping): (&Table, &'t Grouping),
        key: &Key,
        row: &Entry,
    ) -> Result<(), PgError> {
        let about = |error: PgError| {
            let detail = format!("The row has the key {}.", key.escape_ascii());
            error.with(ErrorField::Detail, detail).with(ErrorField::Table, table.name())
        };
        if table.has_key(key) {
            if row.expires_at.is_some() {
                let why = format!(
                    "a row of {} has a time to live, which a counter cannot follow: remove it with `isotherm persist`",
                    table.name()
                );
                return Err(about(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE.error(why)));
            }
            let row = table.decode_lossy(key, &row.value, row.kind);
            if let Some((group, by)) = grouping.share_of(table, &row, true).map_err(about)? {
                self.add(grouping, group, &by, false)?;
            }
        } else if grouping.has_key(key) && !fault!(BuildIgnoresWriters) {
            let form = grouping.tally(&[]);
            let totals = form.totals(Some(&row.value)).filter(|_| row.kind == ValueKind::String);
            let written = totals.as_ref().and_then(|totals| form.value(totals));
            let is_malformed = written.is_none_or(|text| text.as_bytes() != row.value);
            let totals = totals.unwrap_or_else(|| vec![Total::default(); form.0.len()]);
            let by: Option<Vec<_>> = totals.into_iter().map(Total::negated).collect();
            let by = by.ok_or_else(|| grouping.damaged(key))?;
            self.add(grouping, Key::copy_from_slice(key), &by, is_malformed)?;
        }
        Ok(())
    }

    /// Leaves the upper half of the groups to a later pass.
    fn narrow(&mut self) {
        let Some(middle) = self.by_key.keys().nth(self.by_key.len() / 2).cloned() else { return };
        let dropped = self.by_key.split_off(&middle);
        self.bytes -= dropped.iter().map(|(key, own)| bytes_of(key, &own.by)).sum::<usize>();
        self.until = Some(middle);
    }
}

/// What becomes of the differences.
enum Use<'a> {
    Report {
        found: &'a mut WrongGroups,
        shown_max: usize,
    },
    /// `in_parts`: nothing depends on the groups yet, so a part of a difference may be added before the rest is known.
    Add {
        counter: &'a str,
        builder: u64,
        in_parts: bool,
        tables: Tables,
        added: &'a mut u64,
    },
}

fn describe(key: &Key, Difference { grouping, by, is_malformed }: &Difference<'_>) -> String {
    let lacks =
        grouping.tally(by).0.into_iter().enumerate().filter(|(_, own)| own.by != Total::default());
    let lacks = lacks.map(|(measure, own)| {
        let amount = decimal_text(own.by.sum, own.scale.unwrap_or(0));
        format!("{} lacks {amount}", grouping.measure_name(measure))
    });
    let all = is_malformed.then(|| "its value is malformed".to_owned()).into_iter().chain(lacks);
    format!("{}: {}", key.escape_ascii(), Vec::from_iter(all).join(", "))
}

/// The spans with the rows and the groups of these groupings.
fn spans(counted: &Table, groupings: &[(&Table, &Grouping)]) -> Vec<KeyRange> {
    let tables = groupings.iter().map(|(table, _)| *table).chain([counted]);
    let mut prefixes =
        Vec::from_iter(BTreeSet::from_iter(tables.map(|table| table.key().prefix())));
    prefixes.dedup_by(|later, first| later.starts_with(first));
    prefixes.iter().map(|prefix| KeyRange::prefix(prefix)).collect()
}

impl TableWriter {
    /// Compares the counter, and the copies of its bounds, with the rows as of now.
    pub async fn wrong_groups(
        &self,
        name: &str,
        shown_max: usize,
    ) -> Result<WrongGroups, DefineError> {
        let tables = self.tables().await?;
        let (counted, counter) = tables.counter(name).ok_or_else(|| Counter::undefined(name))?;
        let at = self.client.timestamp().await?;
        counter.check_readable(at)?;
        if self.tables().await?.counter(name).is_none_or(|(_, now)| now != counter) {
            return Err(taken_over(name));
        }
        let groupings =
            Vec::from_iter(tables.groupings_of_counter(name).filter(|(_, own)| own.is_in_force));
        let mut found = WrongGroups::default();
        self.compare(counted, &groupings, at, Use::Report { found: &mut found, shown_max }).await?;
        Ok(found)
    }

    /// Makes a counter right, and returns the number of changes. One that is ready keeps its bounds and can be read meanwhile.
    pub async fn repair(&self, name: &str) -> Result<u64, DefineError> {
        self.build(name, true).await
    }

    /// Builds what a counter lacks, and puts its next bounds in force. `repairs`: it also corrects what is in force already.
    pub(crate) async fn build(&self, name: &str, repairs: bool) -> Result<u64, DefineError> {
        let builder = self.client.timestamp().await?.get();
        self.change_catalog(&mut |tables| {
            edit_counter(tables, name, |counter| {
                match counter.state {
                    _ if !repairs && !counter.needs_build() => return Err(taken_over(name)),
                    CounterState::Stale if repairs => counter.state = CounterState::Building,
                    CounterState::Building | CounterState::Ready => {}
                    _ => counter.check_readable(Timestamp::MAX)?,
                }
                counter.builder = builder;
                Ok(())
            })
        })
        .await?;
        let tables = self.tables_of_builder(name, builder).await?;
        let (counted, _) = tables.counter(name).ok_or_else(|| taken_over(name))?;
        let (mut groupings, mut added) = (Vec::from_iter(tables.groupings_of_counter(name)), 0);
        groupings.retain(|(_, own)| repairs || !own.is_in_force);
        let in_parts = groupings.iter().all(|(_, own)| !own.is_in_force);
        let adding = Use::Add {
            counter: name,
            builder,
            in_parts,
            tables: tables.clone(),
            added: &mut added,
        };
        let at = self.client.timestamp().await?;
        self.compare(counted, &groupings, at, adding).await?;
        let built_at = self.client.timestamp().await?;
        self.change_catalog(&mut |tables| {
            edit_counter(tables, name, |counter| match counter.is_built_by(builder) {
                true => {
                    counter.finish_build(built_at);
                    Ok(())
                }
                false => Err(taken_over(name)),
            })
        })
        .await?;
        Ok(added)
    }

    async fn tables_of_builder(&self, name: &str, builder: u64) -> Result<Tables, DefineError> {
        let tables = self.tables().await?;
        let is_own = tables.counter(name).is_some_and(|(_, counter)| counter.is_built_by(builder));
        if is_own { Ok(tables) } else { Err(taken_over(name)) }
    }

    /// Reads the rows once, or once more for each window of groups whose differences fill the memory.
    async fn compare(
        &self,
        counted: &Table,
        groupings: &[(&Table, &Grouping)],
        at: Timestamp,
        mut purpose: Use<'_>,
    ) -> Result<(), DefineError> {
        if groupings.is_empty() {
            return Ok(());
        }
        let _hold = self.client.hold(at).await?;
        let mut differences = Differences::default();
        loop {
            for span in spans(counted, groupings) {
                let options = ScanOptions {
                    span,
                    at: Some(at),
                    page_bytes_max: PAGE_BYTES,
                    ..ScanOptions::default()
                };
                let mut scan = self.client.scan(options);
                while let Some(page) = scan.next_entries().await? {
                    for (key, row) in &page.entries {
                        groupings.iter().try_for_each(|own| differences.visit(*own, key, row))?;
                    }
                    while differences.bytes > DIFFERENCES_BYTES_MAX {
                        match purpose {
                            Use::Add { in_parts: true, .. } => {
                                self.pass_on(&mut differences, &mut purpose).await?
                            }
                            _ => differences.narrow(),
                        }
                    }
                }
            }
            self.pass_on(&mut differences, &mut purpose).await?;
            let Some(next) = differences.until.take() else { return Ok(()) };
            differences.from = next;
        }
    }

    async fn pass_on(
        &self,
        differences: &mut Differences<'_>,
        purpose: &mut Use<'_>,
    ) -> Result<(), DefineError> {
        let all = Vec::from_iter(take(&mut differences.by_key));
        differences.bytes = 0;
        match purpose {
            Use::Report { found, shown_max } => {
                let room = shown_max.saturating_sub(found.shown.len());
                found.shown.extend(all.iter().take(room).map(|(key, own)| describe(key, own)));
                found.count += all.len() as u64;
            }
            Use::Add { counter, builder, tables, added, .. } => {
                for groups in all.chunks(GROUPS_AT_ONCE) {
                    self.add_differences(groups, (*counter, *builder), tables).await?;
                    **added += groups.len() as u64;
                }
            }
        }
        Ok(())
    }

    /// After an unknown outcome it must not be called again, because only a new builder finds out what was added.
    async fn add_differences(
        &self,
        groups: &[(Key, Difference<'_>)],
        (counter, builder): (&str, u64),
        tables: &mut Tables,
    ) -> Result<(), DefineError> {
        let mut replaced = BTreeSet::<Key>::new();
        loop {
            let mut actions = Vec::with_capacity(groups.len());
            for (key, own) in groups {
                actions.extend(replaced.contains(key).then(|| Action::delete(key.clone())));
                actions.push(Action::value_op(
                    key.clone(),
                    ValueOp::Tally(own.grouping.tally(&own.by)),
                ));
            }
            let key = match self.send(tables, actions).await? {
                Sent::Committed(_) => return Ok(()),
                Sent::Outdated => {
                    *tables = self.tables_of_builder(counter, builder).await?;
                    continue;
                }
                Sent::Failed(key) => key,
            };
            let Some((_, own)) = groups.iter().find(|(own, _)| *own == key) else {
                return Err(taken_over(counter));
            };
            // No writer can change a value that is no group, so it is still what the snapshot has counted as nothing.
            let (tally, row) =
                (own.grouping.tally(&own.by), self.client.get_entry(key.clone(), None).await?);
            let is_string = row.as_ref().is_none_or(|row| row.kind == ValueKind::String);
            let totals = tally.totals(row.as_ref().map(|row| &row.value[..])).filter(|_| is_string);
            if totals.is_some() || !replaced.insert(key) {
                let failure =
                    tally.tried_on(totals.unwrap_or_else(|| vec![Total::default(); own.by.len()]));
                return Err(own
                    .grouping
                    .overflow(failure.err().map_or(0, |(measure, _)| measure))
                    .into());
            }
        }
    }
}
