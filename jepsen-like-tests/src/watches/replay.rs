//! The rows that the messages of a watch add up to, and the rules that each message must follow.

use super::agreement::Interval;
use super::plan::{CHANGE, Plan};
use anyhow::{Context, bail, ensure};
use isotherm_client::{Change, ChangeKind, Changes, Entry};
use isotherm_types::{Key, Timestamp};
use std::collections::BTreeMap;

pub type Rows = BTreeMap<Key, Entry>;

/// The state of a consumer that applies changes only when they are resolved.
pub struct Replay {
    plan: Plan,
    coalesces: bool,
    with_previous: bool,
    /// The timestamp of `rows`; `None` until a snapshot is complete.
    resolved: Option<Timestamp>,
    rows: Rows,
    unresolved: Vec<Change>,
    /// One for each complete snapshot.
    intervals: Vec<Interval>,
}

impl Replay {
    /// For a watch with these options, which begins with a snapshot.
    pub fn new(plan: Plan, coalesces: bool, with_previous: bool) -> Self {
        let (rows, unresolved, intervals) = (Rows::new(), Vec::new(), Vec::new());
        Self { plan, coalesces, with_previous, resolved: None, rows, unresolved, intervals }
    }

    /// The timestamp after which a new watch continues; `None`: it needs a snapshot.
    pub fn resolved(&self) -> Option<Timestamp> {
        self.resolved
    }

    /// All changes that were resolved.
    pub fn into_intervals(self) -> Vec<Interval> {
        self.intervals
    }

    /// Forgets what a crash loses.
    pub fn discard_unresolved(&mut self) {
        self.unresolved.clear();
    }

    /// Forgets the rows, and expects a snapshot.
    pub fn begin_again(&mut self) {
        self.discard_unresolved();
        (self.resolved, self.rows) = (None, Rows::new());
    }

    /// Checks the next message, and applies what it resolves.
    pub fn add(&mut self, message: Changes) -> anyhow::Result<()> {
        self.plan.count("watch: message", 1);
        let after = self.resolved;
        ensure!(message.is_snapshot == after.is_none(), "after {after:?} comes {message:?}");
        self.unresolved.extend(message.changes);
        let Some(until) = message.resolved else { return Ok(()) };
        let highest = self.intervals.last().map_or(Timestamp::ZERO, |last| last.until);
        ensure!(until >= highest, "the resolved timestamp falls from {highest} to {until}");
        let mut changes = std::mem::take(&mut self.unresolved);
        self.check_order(&changes)?;
        for change in &mut changes {
            let is_inside = after < Some(change.ts) && change.ts <= until;
            ensure!(is_inside, "{change:?} is not above {after:?} and up to {until}");
            self.apply(change)?;
            change.previous = None;
        }
        let is_due = |row: &Entry| row.expires_at.is_some_and(|deadline| deadline <= until);
        if let Some((key, row)) = self.rows.iter().find(|(_, row)| is_due(row)) {
            bail!("{until} is resolved without the expiry of {key:?}, which is {row:?}");
        }
        self.resolved = Some(until);
        self.record(after, until, changes);
        Ok(())
    }

    /// Fails unless `scanned`, the rows at the resolved timestamp, are those of the replay.
    pub fn compare(&self, scanned: &Rows) -> anyhow::Result<()> {
        for key in self.rows.keys().chain(scanned.keys()) {
            let (replayed, read) = (self.rows.get(key), scanned.get(key));
            ensure!(
                replayed == read,
                "at {:?} the changes of {key:?} add up to {replayed:?}, but a scan has {read:?}",
                self.resolved
            );
        }
        self.plan.count("watch: scan", 1);
        Ok(())
    }

    fn check_order(&self, changes: &[Change]) -> anyhow::Result<()> {
        let is_by_key = self.coalesces || self.resolved.is_none();
        for (one, next) in changes.iter().zip(changes.iter().skip(1)) {
            let is_ordered = if is_by_key {
                one.key < next.key
            } else {
                (one.ts, &one.key) < (next.ts, &next.key)
            };
            ensure!(is_ordered, "{one:?} comes before {next:?}");
        }
        Ok(())
    }

    fn apply(&mut self, change: &Change) -> anyhow::Result<()> {
        let before = if change.kind == ChangeKind::Put {
            let entry = change.entry.clone().filter(|entry| entry.ts == change.ts);
            let entry =
                entry.with_context(|| format!("{change:?} lacks a row of its timestamp"))?;
            self.rows.insert(change.key.clone(), entry)
        } else {
            ensure!(change.entry.is_none(), "{change:?} is a removal with a row");
            self.rows.remove(&change.key)
        };
        let previous = before.as_ref().filter(|_| self.with_previous);
        ensure!(change.previous.as_ref() == previous, "{change:?} follows the row {before:?}");
        // A coalesced change can follow versions that the watch has left out.
        if self.coalesces {
            return Ok(());
        }
        let deadline = before.as_ref().and_then(|row| row.expires_at);
        let is_possible = match change.kind {
            ChangeKind::Put => deadline.is_none_or(|deadline| change.ts <= deadline),
            ChangeKind::Delete => before.is_some() && deadline.is_none_or(|end| change.ts < end),
            ChangeKind::Expire => deadline == Some(change.ts),
        };
        ensure!(is_possible, "{change:?} cannot follow the row {before:?}");
        Ok(())
    }

    fn record(&mut self, after: Option<Timestamp>, until: Timestamp, changes: Vec<Change>) {
        if let Some(interval) = self.intervals.last_mut().filter(|_| after.is_some()) {
            let expiries = changes.iter().filter(|change| change.kind == ChangeKind::Expire);
            self.plan.count("watch: expiry", expiries.count());
            self.plan.count(CHANGE, changes.len());
            interval.until = until;
            interval.changes.extend(changes);
        } else {
            self.plan.count("watch: snapshot", 1);
            self.intervals.push(Interval { after: until, until, changes: Vec::new() });
        }
    }
}
