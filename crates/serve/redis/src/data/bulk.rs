//! Large writes that only set and delete, as the bulk calls of cache libraries send them.
//!
//! After the first operation on a key, its state is known without its range. So the later ones are answered here, and
//! merged into one. Django's `MSET` with an `EXPIRE` for each key becomes one operation per key.

use super::database::Permit;
use super::plan::Ops;
use isotherm_client::{Action, ActionResult};
use isotherm_gateway::{Authorized, GatewayError};
use isotherm_types::Expiry;
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use isotherm_values::{Deadline, ExpireIf, ValueOp, ValueResult};
use std::collections::HashMap;

/// What the commands do to one row.
struct Row<'a> {
    permit: &'a Permit,
    /// The position of the first operation, if that is a delete. Only the range knows its result.
    first_delete: Option<usize>,
    /// The set or delete that leaves the final state.
    last: ValueOp,
}

/// Commands, reduced to at most two operations for each key.
pub struct Bulk<'a> {
    rows: Vec<Row<'a>>,
    /// One for each operation of the commands.
    results: Vec<ActionResult>,
}

impl<'a> Bulk<'a> {
    /// `None` if `commands` do more than set and delete, or are small enough for any transaction.
    pub fn of(commands: &[&'a Ops]) -> Option<Self> {
        let count: usize = commands.iter().map(|command| command.count()).sum();
        let bytes: usize = commands.iter().map(|command| command.size_bytes()).sum();
        if count <= TRANSACTION_KEYS_MAX && bytes <= TRANSACTION_BYTES_MAX {
            return None;
        }
        let (mut rows, mut results) = (Vec::<Row<'a>>::new(), Vec::with_capacity(count));
        let mut positions: HashMap<&[u8], usize> = HashMap::new();
        for (permit, op) in commands.iter().copied().flat_map(|command| &command.rows) {
            let position = *positions.entry(&permit.key()[..]).or_insert(rows.len());
            let result = match rows.get_mut(position) {
                Some(row) => known(merge(&mut row.last, op)?),
                None if op.overwrites() => {
                    let first_delete = (*op == ValueOp::Delete).then_some(results.len());
                    rows.push(Row { permit, first_delete, last: op.clone() });
                    if first_delete.is_some() { ActionResult::Forgotten } else { known(true) }
                }
                None => return None,
            };
            results.push(result);
        }
        // Every intent repeats the first key.
        let shortest = (0..rows.len()).min_by_key(|at| rows[*at].permit.key().len())?;
        rows.swap(0, shortest);
        Some(Self { rows, results })
    }

    /// The operations to send, each with the position of its result if that is needed.
    fn operations(&self) -> impl Iterator<Item = (&Permit, ValueOp, Option<usize>)> {
        self.rows.iter().flat_map(|row| {
            let first = row.first_delete.map(|at| (row.permit, ValueOp::Delete, Some(at)));
            let is_done = first.is_some() && row.last == ValueOp::Delete;
            first.into_iter().chain((!is_done).then(|| (row.permit, row.last.clone(), None)))
        })
    }

    pub(super) fn actions(&self) -> Result<Vec<Authorized<Action>>, GatewayError> {
        self.operations()
            .map(|(permit, op, _)| permit.allow(Action::value_op(permit.key().clone(), op)))
            .collect()
    }

    pub(super) fn knows_all_results(&self) -> bool {
        self.rows.iter().all(|row| row.first_delete.is_none())
    }

    /// The results of all operations of the commands, given those of the [actions](Self::actions).
    pub(super) fn results(mut self, of_actions: Vec<ActionResult>) -> Vec<ActionResult> {
        let mut results = std::mem::take(&mut self.results);
        for ((_, _, position), result) in self.operations().zip(of_actions) {
            if let Some(position) = position {
                results[position] = result;
            }
        }
        results
    }
}

fn known(has_changed: bool) -> ActionResult {
    ActionResult::Value(ValueResult::Integer(has_changed.into()))
}

/// Makes `last` also have the effect of `next`, and returns whether that changes the row. `None`: they cannot be merged.
fn merge(last: &mut ValueOp, next: &ValueOp) -> Option<bool> {
    let exists = match last {
        // Only the timestamp of the commit tells whether it has passed.
        ValueOp::Set { deadline: Deadline::Set(Expiry::At(_)), .. } => None,
        _ => Some(*last != ValueOp::Delete),
    };
    match next {
        ValueOp::Expire { expiry, only_if } if *only_if == ExpireIf::default() => {
            if let ValueOp::Set { deadline, .. } = last {
                *deadline = Deadline::Set(*expiry);
            }
            exists
        }
        _ if next.overwrites() => {
            *last = next.clone();
            if *next == ValueOp::Delete { exists } else { Some(true) }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{Timestamp, ValueKind};
    use isotherm_values::{Change, Presence, Stored};

    fn after(ops: &[&ValueOp]) -> (Option<Stored>, ValueResult) {
        let old = Stored { value: "old".into(), kind: ValueKind::String, expires_at: None };
        ops.iter().fold((Some(old), ValueResult::Absent), |(row, _), op| {
            match (*op).clone().evaluate(row.as_ref(), Timestamp::from_physical_ms(100)) {
                (Change::None, result) => (row, result),
                (Change::Set(new), result) => (Some(new), result),
                (Change::Delete, result) => (None, result),
            }
        })
    }

    #[test]
    fn merged_operation_has_the_effect_and_the_result_of_both() {
        let at = |ms| Expiry::At(Timestamp::from_physical_ms(ms));
        let expiries = [Expiry::AfterMs(1), at(1), at(200)];
        let mut ops = vec![ValueOp::Delete, ValueOp::Persist];
        for deadline in
            expiries.map(Deadline::Set).into_iter().chain([Deadline::Clear, Deadline::Keep])
        {
            for only_if in [Presence::Any, Presence::Absent] {
                ops.push(ValueOp::Set {
                    value: ops.len().to_string().into(),
                    only_if,
                    deadline,
                    get: false,
                });
            }
        }
        for only_if in [ExpireIf::default(), ExpireIf { nx: true, ..ExpireIf::default() }] {
            ops.extend(expiries.map(|expiry| ValueOp::Expire { expiry, only_if }));
        }
        let mut pairs = 0;
        for first in ops.iter().filter(|op| op.overwrites()) {
            for next in &ops {
                let mut both = first.clone();
                let Some(result) = merge(&mut both, next) else { continue };
                let found = (after(&[&both]).0, ValueResult::Integer(result.into()));
                assert_eq!(found, after(&[first, next]), "{first:?}, {next:?}");
                pairs += 1;
            }
        }
        assert_eq!(pairs, 32);
    }
}
