//! Turns the writes of a transaction that can fail into guards, so that their failure cancels all others (ADR 0067).
//!
//! The operations of Redis commands stay as they are, because `MULTI` goes on after a failed command.

use super::action::Action;
use super::types::{ActionResult, CasOutcome, Deleted, WriteResult};
use isotherm_types::Timestamp;
use isotherm_values::ops::{Add, Cas, CasRemove, Incr, Op, Put, RemoveVersion};

/// The actions that are sent for those of the caller.
pub(super) struct Guarded {
    pub actions: Vec<Action>,
    /// The conditional writes that became a check and a plain write, by the ascending position of the check.
    pairs: Vec<(usize, Conditional)>,
}

#[derive(Clone, Copy)]
enum Conditional {
    CompareAndSet,
    RemoveVersion,
}

fn needs_guard(op: &Op) -> bool {
    match op {
        Op::Incr(_) | Op::Cas(_) | Op::CasRemove(_) | Op::RemoveVersion(_) => true,
        // No wildcard: a new operation that can fail would let the rest of its transaction commit.
        Op::Put(_)
        | Op::Delete(_)
        | Op::SetExpiry(_)
        | Op::Get(_)
        | Op::Check(_)
        | Op::Add(_)
        | Op::Value(_)
        | Op::Txn(_) => false,
    }
}

impl Guarded {
    /// The `actions` must have been validated.
    pub fn new(actions: Vec<Action>) -> Self {
        if !actions.iter().any(|action| needs_guard(&action.op)) {
            return Self { actions, pairs: Vec::new() };
        }
        let mut guarded = Self { actions: Vec::with_capacity(actions.len()), pairs: Vec::new() };
        actions.into_iter().for_each(|action| guarded.push(action.op));
        guarded
    }

    fn push(&mut self, op: Op) {
        let has_value = |key, expected| match expected {
            Some(value) => Action::check_value(key, value),
            None => Action::check_absent(key),
        };
        let (kind, check, write) = match op {
            Op::Cas(Cas { key, expected, value, expiry }) => {
                let put = Action::new(Op::Put(Put { key: key.clone(), value, expiry }));
                (Conditional::CompareAndSet, has_value(key, expected), put)
            }
            Op::CasRemove(CasRemove { key, expected }) => {
                (Conditional::CompareAndSet, has_value(key.clone(), expected), Action::delete(key))
            }
            Op::RemoveVersion(RemoveVersion { key, ts }) => {
                let check = Action::check_written_at(key.clone(), ts);
                (Conditional::RemoveVersion, check, Action::delete(key))
            }
            Op::Incr(Incr { key, by, expiry }) => {
                let add = Add { key, by, min: None, max: None, expiry };
                return self.actions.push(Action::new(Op::Add(add)));
            }
            other => return self.actions.push(Action::new(other)),
        };
        self.pairs.push((self.actions.len(), kind));
        self.actions.extend([check, write]);
    }

    /// Whether it has more actions than the caller gave.
    pub fn is_longer(&self) -> bool {
        !self.pairs.is_empty()
    }

    /// The position among the actions of the caller, for one among [`Self::actions`].
    pub fn position_of_caller(&self, position: usize) -> usize {
        position - self.pairs.partition_point(|(at, _)| *at < position)
    }

    /// Turns the `results` of [`Self::actions`], which were committed at `ts`, into those of the actions of the caller. With
    /// `skip_results`, they all stay forgotten.
    pub fn merge_results(
        &self,
        results: &mut Vec<ActionResult>,
        ts: Timestamp,
        skip_results: bool,
    ) {
        for (at, kind) in self.pairs.iter().rev() {
            results.remove(*at);
            if !skip_results {
                results[*at] = kind.success(ts);
            }
        }
    }
}

impl Conditional {
    /// The result, which follows from the commit at `ts`.
    fn success(self, ts: Timestamp) -> ActionResult {
        ActionResult::Written(match self {
            Self::CompareAndSet => WriteResult::Cas(CasOutcome {
                ts,
                applied: true,
                current: None,
                current_forgotten: false,
            }),
            Self::RemoveVersion => WriteResult::Deleted(Deleted { ts, existed: true }),
        })
    }
}
