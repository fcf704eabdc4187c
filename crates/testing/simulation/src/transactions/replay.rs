//! Executes all that has committed, one after the other in the order of the positions, on rows in memory.
//!
//! It shares no evaluation with the product, and has neither queues nor sweeps. Every guard must hold at its position,
//! and ranges and clients must have seen the same results and rows.

use crate::journal::Committed;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use isotherm_client::{Client, Entry, ScanOptions};
use isotherm_rangestate::ops::{Expected, Op, OpResult, Refusal};
use isotherm_types::{Expiry, Key, Timestamp, ValueKind};
use isotherm_values::{Deadline, Presence, ValueError, ValueOp, ValueResult, hash};
use std::collections::BTreeMap;

/// A value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    value: Bytes,
    kind: ValueKind,
    ts: Timestamp,
    expires_at: Option<Timestamp>,
}

/// All rows at one timestamp, as a client has read them.
pub struct Snapshot {
    at: Timestamp,
    rows: BTreeMap<Key, Version>,
}

impl Snapshot {
    /// Reads the newest one.
    pub async fn read(client: &Client) -> anyhow::Result<Self> {
        let (mut scan, mut rows) = (client.scan(ScanOptions::default()), BTreeMap::new());
        while let Some(page) = scan.next_entries().await? {
            for (key, Entry { value, kind, ts, expires_at, .. }) in page.entries {
                rows.insert(key, Version { value, kind, ts, expires_at });
            }
        }
        Ok(Self { at: scan.at().context("the scan has no timestamp")?, rows })
    }
}

/// All versions of all keys, and the results of their operations.
#[derive(Default)]
pub struct Replay {
    versions: BTreeMap<Key, BTreeMap<Timestamp, Option<Version>>>,
    results: BTreeMap<Key, Vec<(Timestamp, OpResult)>>,
}

impl Replay {
    /// Fails if a guard does not hold, or a range has returned another result.
    pub fn of(all: &[&Committed]) -> anyhow::Result<Self> {
        let mut replay = Self::default();
        for committed in all {
            for (number, op) in &committed.ops {
                replay.execute(committed, *number, op).with_context(|| {
                    let versions = replay.versions.get(op.key());
                    format!("operation {number} of {committed:?}, on the versions {versions:?}")
                })?;
            }
        }
        Ok(replay)
    }

    /// The results of all operations on `key`, with their timestamps.
    pub fn results(&self, key: &Key) -> &[(Timestamp, OpResult)] {
        self.results.get(key).map_or(&[], Vec::as_slice)
    }

    /// Fails unless the snapshot has the rows of the replay, with their timestamps and deadlines.
    pub fn compare(&self, Snapshot { at, rows }: &Snapshot) -> anyhow::Result<()> {
        for key in self.versions.keys().chain(rows.keys()) {
            let (read, replayed) = (rows.get(key), self.row(key, *at));
            ensure!(
                read == replayed,
                "a scan at {at:?} has {read:?} for {key:?}, but the replay has {replayed:?} of {:?}",
                self.versions.get(key)
            );
        }
        Ok(())
    }

    fn row(&self, key: &Key, at: Timestamp) -> Option<&Version> {
        let (_, newest) = self.versions.get(key)?.range(..=at).next_back()?;
        newest.as_ref().filter(|row| row.expires_at.is_none_or(|deadline| at < deadline))
    }

    fn execute(&mut self, committed: &Committed, number: u32, op: &Op) -> anyhow::Result<()> {
        let (key, ts) = (op.key(), committed.at.ts);
        let mut slot = Slot { row: self.row(key, ts).cloned(), ts };
        let result = slot.evaluate(op)?;
        for (_, returned) in committed.results.iter().filter(|(of, _)| *of == number) {
            let agrees = match returned {
                OpResult::Queued | OpResult::Forgotten => true,
                OpResult::CasLost => matches!(result, OpResult::Cas { applied: false, .. }),
                returned => *returned == result,
            };
            ensure!(agrees, "the range has returned {returned:?}, but the replay {result:?}");
        }
        if slot.row.as_ref() != self.row(key, ts) {
            self.versions.entry(key.clone()).or_default().insert(ts, slot.row);
        }
        self.results.entry(key.clone()).or_default().push((ts, result));
        Ok(())
    }
}

/// The visible row of a key during an operation at `ts`.
struct Slot {
    row: Option<Version>,
    ts: Timestamp,
}

impl Slot {
    fn evaluate(&mut self, op: &Op) -> anyhow::Result<OpResult> {
        Ok(match op {
            Op::Put(put) => self.put(put.value.clone(), put.expiry),
            Op::Delete(_) => OpResult::Deleted { existed: self.row.take().is_some() },
            Op::Cas(cas) => self.cas(cas.expected.as_ref(), &cas.value, cas.expiry),
            Op::Incr(incr) => self.increment(incr.by, incr.expiry),
            Op::SetExpiry(set) => self.set_expiry(set.expiry),
            Op::Get(_) => OpResult::Got { value: self.value(), expires_at: self.deadline() },
            Op::Value(value) => OpResult::Value(Box::new(self.value_op(&value.op)?)),
            Op::Add(add) => {
                let bounds = add.min.unwrap_or(i64::MIN)..=add.max.unwrap_or(i64::MAX);
                let result = self.increment(add.by, add.expiry);
                let holds = matches!(&result, OpResult::Incr { value } if bounds.contains(value));
                ensure!(holds, "an add has committed, but gives {result:?}");
                result
            }
            Op::Check(check) => {
                let row = self.row.as_ref();
                let holds = match &check.expected {
                    Expected::Absent => row.is_none(),
                    Expected::WrittenAt(ts) => row.is_some_and(|row| row.ts == *ts),
                    Expected::Value(value) => row.is_some_and(|row| row.value == *value),
                };
                ensure!(holds, "a check has committed, but meets {row:?}");
                OpResult::Checked
            }
            _ => bail!("the replay does not know this kind of operation"),
        })
    }

    fn value_op(&mut self, op: &ValueOp) -> anyhow::Result<ValueResult> {
        let kind = self.row.as_ref().map(|row| row.kind);
        let refused = ValueResult::Refused(ValueError::WrongKind);
        Ok(match op {
            ValueOp::Get | ValueOp::GetDelete | ValueOp::Incr(_) | ValueOp::Add { .. }
                if kind == Some(ValueKind::Hash) =>
            {
                refused
            }
            ValueOp::HashAll | ValueOp::HashIncr { .. } | ValueOp::HashDelete(_)
                if kind == Some(ValueKind::String) =>
            {
                refused
            }
            ValueOp::Get | ValueOp::HashAll => {
                self.value().map_or(ValueResult::Absent, ValueResult::Value)
            }
            ValueOp::GetDelete => {
                self.row.take().map_or(ValueResult::Absent, |row| ValueResult::Value(row.value))
            }
            ValueOp::Set { only_if: Presence::Absent, get: false, .. } if kind.is_some() => {
                ValueResult::Integer(0)
            }
            ValueOp::Set {
                value,
                only_if: Presence::Any | Presence::Absent,
                deadline: Deadline::Set(expiry),
                get: false,
            } => {
                self.put(value.clone(), Some(*expiry));
                ValueResult::Integer(1)
            }
            ValueOp::Incr(by) => match self.increment(*by, None) {
                OpResult::Incr { value } => ValueResult::Integer(value),
                other => bail!("all strings are small counters, but an increment gives {other:?}"),
            },
            ValueOp::Add { by, min, max, expiry } => {
                let before = self.row.clone();
                let OpResult::Incr { value } = self.increment(*by, *expiry) else {
                    bail!("all strings are small counters, but {op:?} meets {before:?}");
                };
                let is_below = min.is_some_and(|min| value < min);
                if !is_below && max.is_none_or(|max| value <= max) {
                    return Ok(ValueResult::Integer(value));
                }
                self.row = before;
                let bound = if is_below { ValueError::BelowMin } else { ValueError::AboveMax };
                ValueResult::Refused(bound)
            }
            ValueOp::HashIncr { field, by } => self.change_hash(|fields| {
                let count = fields.entry(field.clone()).or_default();
                *count += by;
                Some(*count)
            })?,
            ValueOp::HashDelete(names) => self.change_hash(|fields| {
                let removed = names.iter().filter_map(|name| fields.remove(name)).count();
                (removed > 0).then_some(removed as i64)
            })?,
            _ => bail!("the replay does not know {op:?}"),
        })
    }

    /// Changes a hash of counters. `change` returns the result, or `None` if it writes nothing.
    fn change_hash(
        &mut self,
        change: impl FnOnce(&mut BTreeMap<Bytes, i64>) -> Option<i64>,
    ) -> anyhow::Result<ValueResult> {
        let (old, mut fields) = (self.value().unwrap_or_default(), BTreeMap::new());
        for (name, count) in hash::fields(&old) {
            fields
                .insert(Bytes::copy_from_slice(name), std::str::from_utf8(count)?.parse::<i64>()?);
        }
        let Some(result) = change(&mut fields) else { return Ok(ValueResult::Integer(0)) };
        let value = hash::encode(fields.iter().map(|(name, count)| (name, count.to_string())));
        let row =
            Version { value, kind: ValueKind::Hash, ts: self.ts, expires_at: self.deadline() };
        self.row = (!fields.is_empty()).then_some(row);
        Ok(ValueResult::Integer(result))
    }

    fn value(&self) -> Option<Bytes> {
        self.row.as_ref().map(|row| row.value.clone())
    }

    fn deadline(&self) -> Option<Timestamp> {
        self.row.as_ref()?.expires_at
    }

    fn put(&mut self, value: Bytes, expiry: Option<Expiry>) -> OpResult {
        let expires_at = expiry.map(|expiry| expiry.deadline(self.ts));
        self.row = Some(Version { value, kind: ValueKind::String, ts: self.ts, expires_at });
        OpResult::Put
    }

    fn cas(&mut self, expected: Option<&Bytes>, value: &Bytes, expiry: Option<Expiry>) -> OpResult {
        let current = self.value();
        if current.as_ref() != expected {
            return OpResult::Cas { applied: false, current };
        }
        self.put(value.clone(), expiry);
        OpResult::Cas { applied: true, current: None }
    }

    fn increment(&mut self, by: i64, expiry: Option<Expiry>) -> OpResult {
        let parse = |value: Bytes| String::from_utf8_lossy(&value).parse::<i64>().ok();
        let Some(current) = self.value().map_or(Some(0), parse) else {
            return OpResult::Refused { reason: Refusal::NotANumber };
        };
        let Some(value) = current.checked_add(by) else {
            return OpResult::Refused { reason: Refusal::Overflow };
        };
        self.put(value.to_string().into(), self.deadline().map(Expiry::At).or(expiry));
        OpResult::Incr { value }
    }

    fn set_expiry(&mut self, expiry: Option<Expiry>) -> OpResult {
        let (existed, before) = (self.row.is_some(), self.deadline());
        let after = expiry.map(|expiry| expiry.deadline(self.ts));
        if let Some(row) = &mut self.row
            && (before != after || matches!(expiry, Some(Expiry::AfterMs(_))))
        {
            (row.ts, row.expires_at) = (self.ts, after);
        }
        OpResult::ExpirySet { existed, had_expiry: before.is_some() }
    }
}
