//! The attempts of transactions in the state and the tail of a replica, for the report of a recovery.
//!
//! The tail is only read, so a step in it may yet be refused. In doubt an intent counts as undecided, and a record as
//! missing.

use super::Replica;
use isotherm_proto::internal as pb;
use isotherm_rangestate::state::Work;
use isotherm_rangestate::txn::{AttemptId, TxnStep};
use isotherm_types::{Key, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// The attempts with the lowest ids above `after`.
struct Attempts {
    after: Option<AttemptId>,
    limit: usize,
    found: BTreeMap<AttemptId, pb::AttemptCopy>,
}

fn add_keys(to: &mut Vec<Key>, keys: impl IntoIterator<Item = Key>) {
    // Copied, because a key shares memory with its whole entry.
    to.extend(keys.into_iter().map(|key| Key::copy_from_slice(&key)));
    to.sort_unstable();
    to.dedup();
}

impl Attempts {
    fn note(
        &mut self,
        id: AttemptId,
        primary: &[u8],
        ts: Timestamp,
    ) -> Option<&mut pb::AttemptCopy> {
        if Some(id) <= self.after {
            return None;
        }
        self.found.entry(id).or_insert_with(|| pb::AttemptCopy {
            home: Key::copy_from_slice(primary),
            first_ts: ts.get(),
            ..Default::default()
        });
        if self.found.len() > self.limit {
            self.found.pop_last();
        }
        self.found.get_mut(&id)
    }

    /// Adds a step of the tail. `is_certain`: a recovery applies its entry.
    fn add(&mut self, step: &TxnStep, ts: Timestamp, is_certain: bool) {
        match step {
            TxnStep::Prepare { attempt, ops } => {
                let Some(copy) = self.note(attempt.id, &attempt.primary, ts) else { return };
                add_keys(&mut copy.undecided, ops.iter().map(|op| op.op.key().clone()));
            }
            TxnStep::Commit { attempt, others, .. } if !others.is_empty() => {
                let Some(copy) = self.note(attempt.id, &attempt.primary, ts) else { return };
                add_keys(&mut copy.others, others.iter().cloned());
                copy.commit_ts = ts.get();
            }
            TxnStep::Resolve { attempt, keys, .. } if is_certain => {
                let Some(copy) = self.found.get_mut(attempt) else { return };
                let keys: BTreeSet<&Key> = keys.iter().collect();
                let (resolved, undecided): (Vec<Key>, Vec<Key>) =
                    copy.undecided.drain(..).partition(|key| keys.contains(key));
                copy.undecided = undecided;
                add_keys(&mut copy.resolved, resolved);
            }
            TxnStep::Forget { records } => {
                for (_, attempt) in records {
                    self.found.entry(*attempt).and_modify(|copy| copy.has_record = false);
                }
            }
            _ => {}
        }
    }
}

impl Replica {
    /// The first `limit` attempts with an id above `after`. Blocking.
    pub(crate) fn describe_attempts(
        &self,
        after: Option<AttemptId>,
        limit: usize,
    ) -> io::Result<Vec<pb::AttemptCopy>> {
        // Before the table, so that an entry that is applied meanwhile is seen twice rather than never.
        let (descriptor, applied) = self.applied_now();
        let mut attempts = Attempts { after, limit, found: BTreeMap::new() };
        for record in self.locks().records(|record| record.commit.is_some(), usize::MAX) {
            if let Some(copy) = attempts.note(record.attempt, &record.primary, record.decided_at) {
                copy.others = record.others;
                copy.commit_ts = record.decided_at.get();
                copy.has_record = true;
            }
        }
        for found in self.locks().undecided(Timestamp::MAX, usize::MAX) {
            if let Some(copy) =
                attempts.note(found.attempt.id, &found.attempt.primary, found.prepared_at)
            {
                copy.undecided = found.keys;
            }
        }
        let (mut is_certain, mut last_ts) = (applied.frozen.is_none(), applied.last_ts);
        self.visit_after(applied.index(), |entry| {
            let Work::Envelope(envelope) = &entry.work else { return Ok(()) };
            is_certain &= !entry.work.ends_batch()
                && envelope.range_version == descriptor.epoch.version
                && envelope.ts > last_ts;
            last_ts = envelope.ts;
            for step in entry.work.writes().filter_map(|write| write.as_step()) {
                attempts.add(step, envelope.ts, is_certain);
            }
            Ok(())
        })?;
        let range_id = self.range.get();
        let placed = attempts.found.into_iter().map(|(AttemptId(high, low), copy)| {
            pb::AttemptCopy { place: Some(pb::AttemptPlace { range_id, high, low }), ..copy }
        });
        Ok(placed.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_rangestate::ops::{Get, Op};
    use isotherm_rangestate::txn::{Age, Attempt, TxnOp};

    const TS: Timestamp = Timestamp(7);

    fn prepare(id: u64) -> TxnStep {
        let attempt = Attempt {
            id: AttemptId(0, id),
            age: Age(TS, 0),
            primary: "home".into(),
            time_limit: TS,
        };
        let op = |key: &'static str| TxnOp { number: 0, op: Op::Get(Get { key: key.into() }) };
        TxnStep::Prepare { attempt, ops: vec![op("b"), op("a"), op("b")] }
    }

    #[test]
    fn prepare_in_a_tail_is_undecided_unless_its_resolve_is_sure_to_be_applied() {
        let mut attempts = Attempts { after: None, limit: 9, found: BTreeMap::new() };
        let attempt = AttemptId(0, 1);
        attempts.add(&prepare(1), TS, true);
        for (key, is_certain) in [("a", true), ("b", false)] {
            let (keys, results) = (vec![Key::from(key)], Vec::new());
            attempts.add(
                &TxnStep::Resolve { attempt, commit: None, keys, results },
                TS,
                is_certain,
            );
        }
        assert_eq!(attempts.found[&attempt].resolved, [Key::from("a")]);
        assert_eq!(attempts.found[&attempt].undecided, [Key::from("b")]);
    }

    #[test]
    fn page_of_attempts_has_the_next_ids_whatever_their_order_in_the_log() {
        let mut attempts =
            Attempts { after: Some(AttemptId(0, 2)), limit: 2, found: BTreeMap::new() };
        for id in [6, 2, 4, 5, 1, 3, 6] {
            attempts.add(&prepare(id), TS, true);
        }
        assert_eq!(attempts.found.keys().map(|id| id.1).collect::<Vec<_>>(), [3, 4]);
    }
}
