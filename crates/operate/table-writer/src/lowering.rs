//! Turns changes of rows into the operations of one transaction, and tells from stored rows why it fails. No I/O.

use crate::bounds::{NoRow, limit_of};
use crate::change::{Commit, OverLimit, Refusal};
use bytes::Bytes;
use foldhash::HashMap;
use isotherm_client::Action;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_plan::value::Value;
use isotherm_schema::{GroupBound, GroupLimit, Grouping, Table, Tables};
use isotherm_types::{Key, Timestamp, ValueKind, fault};
use isotherm_values::ops::attempt::GuardReason;
use isotherm_values::{Stored, Tally, Total, ValueOp, decimal_text};
use std::collections::BTreeSet;

/// Rows as of one timestamp. A key that it lacks is absent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// The rows of tables.
    pub written_at: HashMap<Key, Timestamp>,
    /// The groups of counters, and the copies of bounds.
    pub groups: HashMap<Key, Bytes>,
}

impl Snapshot {
    fn totals(&self, form: &Tally, key: &Key) -> Option<Vec<Total>> {
        form.totals(self.groups.get(key).map(|value| &value[..]))
    }
}

/// What is guarded and written at one key of a table.
#[derive(Debug, Clone)]
pub(crate) struct RowStep {
    pub key: Key,
    /// `None`: the key must be absent.
    pub written_at: Option<Timestamp>,
    pub write: RowWrite,
    /// Its position among the changes, or among the guards if it writes nothing.
    pub position: usize,
}

#[derive(Debug, Clone)]
pub(crate) enum RowWrite {
    None,
    Delete,
    Put(Stored),
}

impl RowStep {
    fn refusal(&self) -> Refusal {
        match (&self.write, self.written_at) {
            (RowWrite::None, _) => Refusal::GuardChanged(self.position),
            (RowWrite::Put(_), None) => Refusal::Duplicate(self.position),
            _ => Refusal::Changed(self.position),
        }
    }

    fn push_actions(&self, actions: &mut Vec<Action>) {
        let key = || self.key.clone();
        actions.push(match self.written_at {
            Some(ts) => Action::check_written_at(key(), ts),
            None => Action::check_absent(key()),
        });
        actions.extend(match &self.write {
            RowWrite::None => None,
            RowWrite::Delete => Some(Action::delete(key())),
            RowWrite::Put(Stored { value, kind: ValueKind::String, expires_at: None }) => {
                Some(Action::put(key(), value.clone()))
            }
            RowWrite::Put(row) => Some(Action::value_op(key(), ValueOp::Replace(row.clone()))),
        });
    }
}

/// The change of one group.
#[derive(Debug, Clone)]
struct Group<'t> {
    grouping: &'t Grouping,
    key: Key,
    by: Vec<Total>,
    /// The key of the copy for each bound that has one.
    copies: Vec<Option<Key>>,
    change: usize,
}

impl Group<'_> {
    /// The group that the most rows share comes first, because the range of the first key holds no intent. Copies come last.
    fn order(&self) -> (usize, &Key) {
        (if self.grouping.is_copy { usize::MAX } else { self.grouping.shared_parts() }, &self.key)
    }

    fn invalid(&self, error: PgError) -> Refusal {
        Refusal::Invalid(self.change, error)
    }

    fn overflow(&self, measure: usize) -> Refusal {
        self.invalid(self.grouping.overflow(measure))
    }

    /// The bounds that the change does not lead away from, each with the key of its copy.
    fn bounds_ahead(&self) -> impl Iterator<Item = (&GroupBound, Option<&Key>)> {
        let all = self.grouping.bounds.iter().zip(self.copies.iter().map(Option::as_ref));
        all.filter(|(bound, _)| match self.by[bound.measure].sum {
            0 => self.by[0].sum > 0,
            by => (by > 0) == bound.is_max,
        })
    }

    fn over_limit(&self, remaining: Option<String>, why: String) -> Refusal {
        let (counter, group) = (self.grouping.counter.clone(), self.grouping.describe(&self.key));
        let message = format!("counter \"{counter}\" refuses the write{group}: {why}");
        let (change, group) = (self.change, self.key.clone());
        Refusal::OverLimit(OverLimit { counter, remaining, message, change, group })
    }

    /// Why the `measure` of its `tally` cannot be added to the `totals` of the group.
    fn refusal(
        &self,
        tally: &Tally,
        totals: &[Total],
        measure: usize,
        reason: GuardReason,
    ) -> Refusal {
        let (addend, sum) = (&tally.0[measure], totals[measure].sum);
        let (word, bound, left) = match (reason, addend.min, addend.max) {
            (GuardReason::AboveMax, _, Some(max)) => ("of", max, max.saturating_sub(sum)),
            (GuardReason::BelowMin, Some(min), _) => {
                ("above the minimum of", min, sum.saturating_sub(min))
            }
            _ => return self.overflow(measure),
        };
        let text = |units: i128| decimal_text(units, addend.scale.unwrap_or(0));
        let (left, needed) = (text(left.max(0)), text(addend.by.sum.saturating_abs()));
        let name = self.grouping.measure_name(measure);
        let why = format!("{left} {word} {} remain for {name}, and it needs {needed}", text(bound));
        self.over_limit(Some(left), why)
    }
}

/// Changes of rows, with what they add to each group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lowering<'t> {
    rows: Vec<RowStep>,
    /// In their order, and each key once.
    groups: Vec<Group<'t>>,
    ignores_bounds: bool,
    /// A guard is on a group, and has to be tested before a tally changes that.
    guards_group: bool,
}

impl<'t> Lowering<'t> {
    pub fn of_commit(tables: &'t Tables, commit: &Commit) -> Result<Self, Refusal> {
        let mut all = Self { ignores_bounds: commit.ignores_bounds, ..Self::default() };
        for (position, change) in commit.changes.iter().enumerate() {
            let invalid = |error| Refusal::Invalid(position, error);
            let table = tables.writable(&change.table).map_err(invalid)?;
            if !table.has_key(&change.key) {
                let why = format!("the key of a row does not fit the table {}", table.name());
                return Err(invalid(SqlState::INTERNAL_ERROR.error(why)));
            }
            let groupings = tables.groupings(&change.table);
            let old = change.old.as_ref().map(|old| (&old.value, old.kind, false));
            let new = change.new.as_ref().map(|(value, kind)| (value, *kind, true));
            for (value, kind, adds) in old.into_iter().chain(new).filter(|_| !groupings.is_empty())
            {
                let row = table.decode_lossy(&change.key, value, kind);
                all.count(groupings, table, &row, adds, position)?;
            }
            let expires_at = change.old.as_ref().and_then(|old| old.expires_at);
            let put = |(value, kind)| RowWrite::Put(Stored { value, kind, expires_at });
            all.rows.push(RowStep {
                key: change.key.clone(),
                written_at: change.old.as_ref().map(|old| old.written_at),
                write: change.new.clone().map_or(RowWrite::Delete, put),
                position,
            });
        }
        all.guards_group = commit.guards.iter().any(|guard| tables.is_counter_key(&guard.key));
        all.rows.extend(commit.guards.iter().enumerate().map(|(position, guard)| RowStep {
            key: guard.key.clone(),
            written_at: guard.written_at,
            write: RowWrite::None,
            position,
        }));
        all.merged()
    }

    /// The insert of one `row`, which `step` writes.
    pub fn of_insert(
        tables: &'t Tables,
        table: &Table,
        row: &[Value],
        step: RowStep,
    ) -> Result<Self, Refusal> {
        let mut one = Self::default();
        one.count(tables.groupings(table.name()), table, row, true, step.position)?;
        one.rows = vec![step];
        one.merged()
    }

    /// All `parts` as one transaction.
    pub fn of_parts<'p>(parts: impl IntoIterator<Item = &'p Self>) -> Result<Self, Refusal>
    where
        't: 'p,
    {
        let mut all = Self::default();
        for part in parts {
            all.rows.extend_from_slice(&part.rows);
            all.groups.extend_from_slice(&part.groups);
        }
        all.merged()
    }

    fn count(
        &mut self,
        groupings: &'t [Grouping],
        table: &Table,
        row: &[Value],
        adds: bool,
        change: usize,
    ) -> Result<(), Refusal> {
        for grouping in groupings {
            let (key, by) = match grouping.share_of(table, row, adds) {
                Ok(Some(share)) => share,
                Err(error) if adds => return Err(Refusal::Invalid(change, error)),
                // No build succeeds beside a row that cannot be counted, so none has counted this one.
                Ok(None) | Err(_) => continue,
            };
            let copies = grouping.bounds.iter().map(|bound| bound.key_of_copy(row)).collect();
            self.groups.push(Group { grouping, key, by, copies, change });
        }
        Ok(())
    }

    fn merged(mut self) -> Result<Self, Refusal> {
        let mut overflow = None;
        self.groups.sort_by(|a, b| a.order().cmp(&b.order()));
        self.groups.dedup_by(|later, first| {
            if later.key != first.key {
                return false;
            }
            for (measure, (total, more)) in first.by.iter_mut().zip(&later.by).enumerate() {
                match total.plus(*more) {
                    Some(sum) => *total = sum,
                    None => overflow = Some(later.overflow(measure)),
                }
            }
            true
        });
        self.groups.retain(|group| group.by.iter().any(|by| *by != Total::default()));
        overflow.map_or(Ok(self), Err)
    }

    /// The key of the group that leads its transaction.
    pub fn first_group(&self) -> Option<&Key> {
        self.groups.first().map(|group| &group.key)
    }

    /// Whether it lowers any sum.
    pub fn takes_back(&self) -> bool {
        self.groups.iter().flat_map(|group| &group.by).any(|by| by.sum < 0)
    }

    pub fn row_keys(&self) -> impl Iterator<Item = &Key> {
        self.rows.iter().map(|row| &row.key)
    }

    pub fn group_keys(&self) -> impl Iterator<Item = &Key> {
        self.groups.iter().map(|group| &group.key)
    }

    /// The copies of bounds that [`Self::actions`] has to know. A key can occur several times.
    pub fn needed_copies(&self) -> impl Iterator<Item = &Key> {
        let bounded = self.groups.iter().filter(|_| !self.ignores_bounds);
        bounded.flat_map(|group| group.bounds_ahead().filter_map(|(_, copy)| copy))
    }

    /// The copies that it changes.
    pub fn changed_copies(&self) -> impl Iterator<Item = &Key> {
        self.groups.iter().filter(|group| group.grouping.is_copy).map(|group| &group.key)
    }

    /// The totals of a copy after this transaction, so that a quota holds for the rows that are written together with it.
    fn totals_of_copy(&self, form: &Tally, key: &Key, known: &Snapshot) -> Option<Vec<Total>> {
        let totals = known.totals(form, key)?;
        match self.groups.binary_search_by(|group| group.order().cmp(&(usize::MAX, key))) {
            Ok(at) => {
                totals.iter().zip(&self.groups[at].by).map(|(old, by)| old.plus(*by)).collect()
            }
            Err(_) => Some(totals),
        }
    }

    fn tally(&self, group: &Group<'_>, known: &Snapshot) -> Result<Tally, Refusal> {
        let mut tally = group.grouping.tally(&group.by);
        for (bound, copy) in group.bounds_ahead().filter(|_| !self.ignores_bounds) {
            let addend = &mut tally.0[bound.measure];
            let limit = match &bound.limit {
                GroupLimit::Constant(units) => Some(*units),
                GroupLimit::Copy { form, table, .. } => {
                    let totals = copy.and_then(|key| self.totals_of_copy(form, key, known));
                    let scales = (form.0[1].scale.unwrap_or(0), addend.scale.unwrap_or(0));
                    limit_of(&totals.unwrap_or_default(), scales, bound.is_max).map_err(|NoRow| {
                        let why = format!("{table} has no row with its limit: insert one, with a null for no limit");
                        group.over_limit(None, why)
                    })?
                }
            };
            *(if bound.is_max { &mut addend.max } else { &mut addend.min }) = limit;
        }
        Ok(tally)
    }

    /// The operations, which fail unless the needed copies are as `known`. It is refused only by what `known` says.
    pub fn actions(&self, known: &Snapshot) -> Result<Vec<Action>, Refusal> {
        let mut actions = Vec::with_capacity(2 * (self.groups.len() + self.rows.len()));
        let (early, late) =
            if self.guards_group { (&self.rows[..], &[][..]) } else { (&[][..], &self.rows[..]) };
        early.iter().for_each(|row| row.push_actions(&mut actions));
        let (counters, copies) =
            self.groups.split_at(self.groups.partition_point(|group| !group.grouping.is_copy));
        let action = |group: &Group<'_>| {
            let tally = self.tally(group, known)?;
            Ok::<_, Refusal>(Action::value_op(group.key.clone(), ValueOp::Tally(tally)))
        };
        for group in counters {
            actions.push(action(group)?);
        }
        for key in BTreeSet::from_iter(self.needed_copies().filter(|_| !fault!(BoundsNotGuarded))) {
            actions.push(match known.groups.get(key) {
                Some(value) => Action::check_value(key.clone(), value.clone()),
                None => Action::check_absent(key.clone()),
            });
        }
        for group in copies {
            actions.push(action(group)?);
        }
        late.iter().for_each(|row| row.push_actions(&mut actions));
        Ok(actions)
    }

    /// The refusal if the guard on `key` fails. `None` for a counter or a bound, whose failure may hide that of a row.
    pub fn refusal_of_guard(&self, key: &Key) -> Option<Refusal> {
        self.rows.iter().find(|row| !self.guards_group && row.key == *key).map(RowStep::refusal)
    }

    /// Applies it to a `snapshot` that has all its keys, or tells why it fails there. Rows come before bounds, so a duplicate is
    /// reported as one also at the limit.
    pub fn try_on(&self, snapshot: &mut Snapshot) -> Result<(), Refusal> {
        let has_changed =
            |row: &&RowStep| snapshot.written_at.get(&row.key).copied() != row.written_at;
        if let Some(row) = self.rows.iter().find(has_changed) {
            return Err(row.refusal());
        }
        let mut values = Vec::with_capacity(self.groups.len());
        for group in &self.groups {
            let tally = self.tally(group, snapshot)?;
            let Some(totals) = snapshot.totals(&tally, &group.key) else {
                return Err(group.invalid(group.grouping.damaged(&group.key)));
            };
            match tally.tried_on(totals.clone()) {
                Ok(after) => values.push((&group.key, tally.value(&after))),
                Err((measure, reason)) => {
                    return Err(group.refusal(&tally, &totals, measure, reason));
                }
            }
        }
        for (key, value) in values {
            match value {
                Some(value) => snapshot.groups.insert(key.clone(), value.into()),
                None => snapshot.groups.remove(key),
            };
        }
        Ok(())
    }
}
