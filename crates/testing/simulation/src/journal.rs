//! What the entries of all ranges say about writes and transactions, each as of the first replica that applied it.

use anyhow::{Context, bail, ensure};
use isotherm_jepsen::lives::Counts;
use isotherm_rangestate::command::{RangeReply, WriteOutcome, WriteReply, WriteRequest};
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{AttemptId, Position, StepReply, TxnOp, TxnOutcome, TxnStep};
use isotherm_rangestore::AppliedEntry;
use isotherm_types::Key;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

thread_local! {
    static JOURNAL: RefCell<Option<Journal>> = const { RefCell::new(None) };
}

/// Begins the journal of this life.
pub fn begin() {
    JOURNAL.set(Some(Journal::default()));
}

/// Whether this life has a journal.
pub fn is_on() -> bool {
    JOURNAL.with_borrow(Option::is_some)
}

/// Gives access to the journal, after [`begin`].
pub fn with<T>(access: impl FnOnce(&mut Journal) -> T) -> T {
    JOURNAL.with_borrow_mut(|journal| access(journal.as_mut().expect("the life has a journal")))
}

/// Adds an entry, if this life has a journal. Fails if a step contradicts an earlier one.
pub fn add(entry: &AppliedEntry) -> anyhow::Result<()> {
    if !is_on() {
        return Ok(());
    }
    with(|journal| journal.add_entry(entry)).with_context(|| format!("in {entry:?}"))
}

/// A transaction or a plain operation that has committed.
#[derive(Debug)]
pub struct Committed {
    pub at: Position,
    /// Its operations by number.
    pub ops: BTreeMap<u32, Op>,
    /// Every result that a range has returned for them, also in repetitions.
    pub results: Vec<(u32, OpResult)>,
}

/// Is called for each step that is applied.
pub type StepWatcher = Box<dyn FnMut(&TxnStep)>;

/// The writes and transactions of a life.
#[derive(Default)]
pub struct Journal {
    prepared: BTreeMap<AttemptId, BTreeMap<u32, (Position, Op)>>,
    /// Attempts that were resolved as aborted.
    aborted: BTreeSet<AttemptId>,
    transactions: BTreeMap<AttemptId, Committed>,
    plain: Vec<Committed>,
    /// The keys that have an intent or a record.
    pub locked: BTreeSet<Key>,
    /// How often each kind of step was applied.
    pub counts: Counts,
    pub watcher: Option<StepWatcher>,
}

impl Journal {
    /// All that has committed, in the order of the positions.
    pub fn committed(&self) -> Vec<&Committed> {
        let mut all: Vec<_> = self.transactions.values().chain(&self.plain).collect();
        all.sort_by_key(|committed| committed.at);
        all
    }

    /// Number of transactions that have committed.
    pub fn commits(&self) -> usize {
        self.transactions.len()
    }

    /// Counts one event.
    pub fn count(&mut self, name: &str) {
        *self.counts.entry(name.to_owned()).or_default() += 1;
    }

    fn add_entry(&mut self, entry: &AppliedEntry) -> anyhow::Result<()> {
        let range = &entry.descriptor;
        if self.locked.iter().any(|key| entry.children.iter().any(|new| new.span.contains(key))) {
            self.count("split with intents or records");
        }
        if entry.absorbed.is_some() && self.locked.iter().any(|key| range.span.contains(key)) {
            self.count("merge with intents or records");
        }
        if let Some(locked) = &entry.locked {
            let is_owned = locked.iter().all(|key| range.span.contains(key));
            ensure!(is_owned, "a range has an intent or a record of another one");
            self.locked.retain(|key| !range.span.contains(key));
            self.locked.extend(locked.iter().cloned());
        }
        let RangeReply::Writes(replies) = &entry.reply else { return Ok(()) };
        let mut index = 0;
        for (write, reply) in entry.writes.iter().zip(replies) {
            let at = Position { ts: entry.ts, index };
            index += write.ops.len() as u32;
            match (reply, write.as_step()) {
                (WriteReply::Done(outcome), Some(step)) => self.add_step(step, outcome, at)?,
                (WriteReply::Done(outcome), None) => self.add_plain(write, outcome, at),
                (WriteReply::Blocked(_), _) => self.count("blocked request"),
                _ => {}
            }
            if matches!(reply, WriteReply::Done(outcome) if outcome.has_queued()) {
                self.count("queued result");
            }
        }
        Ok(())
    }

    fn add_plain(&mut self, write: &WriteRequest, outcome: &WriteOutcome, at: Position) {
        let is_repeated = (outcome.ts, outcome.index) != (at.ts, at.index);
        let all = write.ops.iter().zip(&outcome.results);
        let new =
            all.filter(|(_, result)| !is_repeated && !matches!(result, OpResult::Earlier { .. }));
        self.plain.extend((at.index..).zip(new).map(|(index, (op, result))| Committed {
            at: Position { ts: at.ts, index },
            ops: BTreeMap::from([(0, op.write.clone())]),
            results: vec![(0, result.clone())],
        }));
    }

    fn add_step(
        &mut self,
        step: &TxnStep,
        outcome: &WriteOutcome,
        at: Position,
    ) -> anyhow::Result<()> {
        if let Some(watcher) = &mut self.watcher {
            watcher(step);
        }
        let [OpResult::Txn(reply)] = &outcome.results[..] else { bail!("a step has no reply") };
        match (step, &**reply) {
            (TxnStep::Prepare { attempt, ops }, StepReply::Prepared { .. }) => {
                let known = self.prepared.entry(attempt.id).or_default();
                for op in ops {
                    known.entry(op.number).or_insert_with(|| (at, op.op.clone()));
                }
                if self.transactions.contains_key(&attempt.id) {
                    self.count("prepare after its commit");
                }
            }
            (_, StepReply::Decided { outcome, results }) => {
                self.add_decision(step, *outcome, results, at)?;
            }
            (TxnStep::Resolve { attempt, commit, .. }, StepReply::Resolved { results }) => {
                match commit {
                    Some(commit) => self.add_results(*attempt, *commit, results)?,
                    None => self.add_abort(*attempt),
                }
            }
            (TxnStep::Sweep { .. }, _) => self.count("sweep"),
            _ => {}
        }
        Ok(())
    }

    fn add_decision(
        &mut self,
        step: &TxnStep,
        outcome: TxnOutcome,
        results: &[(u32, OpResult)],
        here: Position,
    ) -> anyhow::Result<()> {
        let is_of_resolver = matches!(step, TxnStep::Abort { request: None, .. });
        match outcome {
            TxnOutcome::Committed { attempt, at } => {
                match step {
                    TxnStep::Commit { ops, others, .. } if at == here => {
                        self.add_commit(attempt, ops, others, at)?;
                    }
                    _ if is_of_resolver => self.count("commit found by a resolver"),
                    _ => self.count("commit found by a repetition"),
                }
                self.add_results(attempt, at, results)?;
            }
            TxnOutcome::Failed(_) => self.count("failed guard"),
            TxnOutcome::Aborted if is_of_resolver => self.count("abort by a resolver"),
            TxnOutcome::Aborted | TxnOutcome::Mismatch => {}
        }
        Ok(())
    }

    /// After a commit this removes only the intents of a duplicated Prepare. The replay notices any other.
    fn add_abort(&mut self, attempt: AttemptId) {
        if !self.transactions.contains_key(&attempt) && self.aborted.insert(attempt) {
            self.count("aborted attempt");
        }
    }

    fn add_commit(
        &mut self,
        attempt: AttemptId,
        own: &[TxnOp],
        others: &[Key],
        at: Position,
    ) -> anyhow::Result<()> {
        ensure!(!self.transactions.contains_key(&attempt), "{attempt:?} commits twice");
        ensure!(!self.aborted.contains(&attempt), "{attempt:?} commits without its intents");
        let prepared = self.prepared.remove(&attempt).unwrap_or_default();
        for key in others {
            let is_ready = prepared.values().any(|(since, op)| op.key() == key && since.ts < at.ts);
            ensure!(is_ready, "{attempt:?} commits before {key:?} is prepared");
        }
        let prepared = prepared.into_iter().map(|(number, (_, op))| (number, op));
        let ops = prepared.chain(own.iter().map(|op| (op.number, op.op.clone()))).collect();
        self.transactions.insert(attempt, Committed { at, ops, results: Vec::new() });
        self.count(if others.is_empty() { "commit in one range" } else { "commit across ranges" });
        Ok(())
    }

    fn add_results(
        &mut self,
        attempt: AttemptId,
        at: Position,
        results: &[(u32, OpResult)],
    ) -> anyhow::Result<()> {
        let known = self.transactions.get_mut(&attempt).filter(|known| known.at == at);
        let known = known.with_context(|| format!("{attempt:?} has not committed at {at:?}"))?;
        known.results.extend_from_slice(results);
        Ok(())
    }
}
