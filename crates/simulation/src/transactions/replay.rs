//! Executes all that has committed, one after the other in the order of the positions, on rows in memory.
//!
//! It shares no evaluation with the product, and has neither queues nor sweeps. Every guard must hold at its position,
//! and ranges and clients must have seen the same results and rows.

use crate::journal::Committed;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use isotherm_client::{Client, Entry, ScanOptions};
use isotherm_rangestate::ops::{Expected, Op, OpResult, Refusal};
use isotherm_types::{Expiry, Key, Timestamp};
use std::collections::BTreeMap;

/// A value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    value: Bytes,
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
            for (key, Entry { value, ts, expires_at, .. }) in page.entries {
                rows.insert(key, Version { value, ts, expires_at });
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
            Op::Put(put) => self.put(put.value.clone(), None),
            Op::PutExpiring(put) => self.put(put.value.clone(), Some(put.expiry)),
            Op::Delete(_) => OpResult::Deleted { existed: self.row.take().is_some() },
            Op::Cas(cas) => self.cas(cas.expected.as_ref(), &cas.value, None),
            Op::CasExpiring(cas) => self.cas(cas.expected.as_ref(), &cas.value, Some(cas.expiry)),
            Op::Incr(incr) => self.increment(incr.by, None),
            Op::IncrExpiring(incr) => self.increment(incr.by, Some(incr.expiry)),
            Op::SetExpiry(set) => self.set_expiry(set.expiry),
            Op::Get(_) => OpResult::Got { value: self.value(), expires_at: self.deadline() },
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

    fn value(&self) -> Option<Bytes> {
        self.row.as_ref().map(|row| row.value.clone())
    }

    fn deadline(&self) -> Option<Timestamp> {
        self.row.as_ref()?.expires_at
    }

    fn put(&mut self, value: Bytes, expiry: Option<Expiry>) -> OpResult {
        let expires_at = expiry.map(|expiry| expiry.deadline(self.ts));
        self.row = Some(Version { value, ts: self.ts, expires_at });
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
        if let Some(value) = self.value()
            && before != expiry.map(|expiry| expiry.deadline(self.ts))
        {
            self.put(value, expiry);
        }
        OpResult::ExpirySet { existed, had_expiry: before.is_some() }
    }
}
