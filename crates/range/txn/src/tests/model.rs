//! What operations do to a simple map, one at a time. It uses no code of apply.

use isotherm_rangestate::ops::{Add, Cas, CasRemove, Expected, Incr, Op, OpResult, Put, Refusal};
use isotherm_rangestate::txn::{GuardReason, Position};
use isotherm_storage::Row;
use isotherm_types::{Expiry, Key, Timestamp, ValueKind};
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct Model(BTreeMap<Key, Row>);

fn sum(row: Option<&Row>, by: i64) -> Result<i64, Refusal> {
    let number = row.map_or(Ok(0), |row| String::from_utf8_lossy(&row.value).parse::<i64>());
    number.map_err(|_| Refusal::NotANumber)?.checked_add(by).ok_or(Refusal::Overflow)
}

impl Model {
    pub fn get(&self, key: &Key, ts: Timestamp) -> Option<&Row> {
        self.0.get(key).filter(|row| row.expires_at.is_none_or(|deadline| ts < deadline))
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Timestamp> {
        self.0.values().filter_map(|row| row.expires_at)
    }

    /// Why `op` would cancel its transaction at `ts`.
    pub fn failure(&self, op: &Op, ts: Timestamp) -> Option<GuardReason> {
        let row = self.get(op.key(), ts);
        match op {
            Op::Check(check) => match (&check.expected, row) {
                (Expected::Absent, None) => None,
                (Expected::Absent, Some(_)) => Some(GuardReason::Exists),
                (_, None) => Some(GuardReason::Absent),
                (Expected::WrittenAt(ts), Some(row)) if row.ts == *ts => None,
                (Expected::Value(value), Some(row)) if row.value == *value => None,
                _ => Some(GuardReason::Changed),
            },
            Op::Add(add) => match sum(row, add.by) {
                Err(Refusal::NotANumber) => Some(GuardReason::NotANumber),
                Err(Refusal::Overflow) => Some(GuardReason::Overflow),
                Ok(sum) if add.min.is_some_and(|min| sum < min) => Some(GuardReason::BelowMin),
                Ok(sum) if add.max.is_some_and(|max| sum > max) => Some(GuardReason::AboveMax),
                Ok(_) => None,
            },
            _ => None,
        }
    }

    /// Executes `op`, also if it is a guard that fails.
    pub fn execute(&mut self, op: &Op, Position { ts, index }: Position) -> OpResult {
        let mut row = self.get(op.key(), ts).cloned();
        let current = row.as_ref().map(|row| row.value.clone());
        let old_deadline = row.as_ref().and_then(|row| row.expires_at);
        let deadline = op.expiry().map(|expiry| match expiry {
            Expiry::AfterMs(ms) => Timestamp::from_physical_ms(ts.physical_ms() + ms),
            Expiry::At(at) => Timestamp::from_physical_ms(at.physical_ms()),
        });
        let version =
            |value, expires_at| Row { value, kind: ValueKind::String, ts, index, expires_at };
        let result = match op {
            Op::Put(Put { value, .. }) => {
                row = Some(version(value.clone(), deadline));
                OpResult::Put
            }
            Op::Delete(_) => OpResult::Deleted { existed: row.take().is_some() },
            Op::RemoveVersion(remove) => {
                OpResult::Deleted { existed: row.take_if(|row| row.ts == remove.ts).is_some() }
            }
            Op::Cas(Cas { expected, .. }) | Op::CasRemove(CasRemove { expected, .. })
                if *expected != current =>
            {
                OpResult::Cas { applied: false, current }
            }
            Op::Cas(Cas { value, .. }) => {
                row = Some(version(value.clone(), deadline));
                OpResult::Cas { applied: true, current: None }
            }
            Op::CasRemove(_) => {
                row = None;
                OpResult::Cas { applied: true, current: None }
            }
            Op::Incr(Incr { by, .. }) | Op::Add(Add { by, .. }) => match sum(row.as_ref(), *by) {
                Ok(value) => {
                    row = Some(version(value.to_string().into(), old_deadline.or(deadline)));
                    OpResult::Incr { value }
                }
                Err(reason) => OpResult::Refused { reason },
            },
            Op::SetExpiry(_) => {
                if deadline != old_deadline || matches!(op.expiry(), Some(Expiry::AfterMs(_))) {
                    row = current.map(|value| version(value, deadline));
                }
                OpResult::ExpirySet { existed: row.is_some(), had_expiry: old_deadline.is_some() }
            }
            Op::Get(_) => OpResult::Got { value: current, expires_at: old_deadline },
            Op::Check(_) => OpResult::Checked,
            Op::Value(op) => panic!("the runs do not generate {op:?}"),
            Op::Txn(step) => panic!("{step:?} is no operation on a row"),
        };
        self.0.remove(op.key());
        self.0.extend(row.map(|row| (op.key().clone(), row)));
        result
    }
}
