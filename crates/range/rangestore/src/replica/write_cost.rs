//! The disk space that writes take when they are applied.
//!
//! It depends less on a request than on the values that it meets, because each of these is copied to the history. The
//! values of intents are not counted when a Resolve writes them: they have to fit into the margin of the budget.

use super::Replica;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::ops::Op;
use isotherm_rangestate::state::{REPLACED_BYTES_MAX, SMALL_VALUE_BYTES_MAX};
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::{Key, Timestamp};
use isotherm_values::ValueOp;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a write adds beside its key and value: the heads of two versions, and a deduplication record.
const ROW_BYTES: u64 = 128;

/// The effect of writes on the disk.
#[derive(Debug, Clone, Copy, Default)]
pub struct WriteCost {
    /// Bytes that they take.
    pub bytes: u64,
    /// Bytes of the values that they replace, which a compaction can then drop among the newest versions.
    pub replaced: u64,
}

/// The rows that one request changes.
#[derive(Clone)]
pub struct Footprint {
    own_bytes: u64,
    /// For each key, whether the new value contains the old one.
    keys: BTreeMap<Key, bool>,
    /// Most bytes that apply replaces.
    replaced_max: u64,
}

impl Footprint {
    pub fn of(request: &WriteRequest) -> Self {
        let mut keys: BTreeMap<Key, bool> = BTreeMap::new();
        if let Some(
            TxnStep::Sweep { .. }
            | TxnStep::Remove { .. }
            | TxnStep::Resolve { commit: Some(_), .. },
        ) = request.as_step()
        {
            keys.extend(request.keys().map(|key| (key.clone(), false)));
        }
        for op in operations(request).filter(|op| !op.is_read_only()) {
            *keys.entry(op.key().clone()).or_default() |= op.bounds().copies_value;
        }
        Self { own_bytes: own_bytes(request), keys, replaced_max: replaced_max(request) }
    }
}

fn operations(request: &WriteRequest) -> impl Iterator<Item = &Op> {
    let (plain, of_step) = match request.as_step() {
        Some(step) => (&[][..], step.ops()),
        None => (&request.ops[..], &[][..]),
    };
    plain.iter().map(|op| &op.write).chain(of_step.iter().map(|op| &op.op))
}

/// What `request` takes in the log and in the rows if its keys have no values.
fn own_bytes(request: &WriteRequest) -> u64 {
    let padding = |op: &Op| match op {
        Op::Value(value) => match &*value.op {
            ValueOp::SetRange { offset, .. } => (*offset).min(VALUE_BYTES_MAX as u64),
            _ => 0,
        },
        _ => 0,
    };
    let rows = request.keys().map(|key| key.len() as u64 + ROW_BYTES);
    2 * request.size_bytes() as u64 + rows.chain(operations(request).map(padding)).sum::<u64>()
}

fn replaced_max(request: &WriteRequest) -> u64 {
    match request.as_step() {
        None => REPLACED_BYTES_MAX,
        // Apply checks the limit only after every 16 keys.
        Some(TxnStep::Sweep { .. }) => REPLACED_BYTES_MAX + 16 * VALUE_BYTES_MAX as u64,
        Some(TxnStep::Remove { .. }) => REPLACED_BYTES_MAX + VALUE_BYTES_MAX as u64,
        Some(_) => u64::MAX,
    }
}

impl Replica {
    /// An upper bound of the bytes that `requests` take. It reads no row, and is usually far too high.
    pub(super) fn cost_bound<'a>(&self, requests: impl Iterator<Item = &'a WriteRequest>) -> u64 {
        let largest =
            if self.value_sizes.are_small() { SMALL_VALUE_BYTES_MAX } else { VALUE_BYTES_MAX };
        let bound = |request: &WriteRequest| {
            let met = request.keys().count() as u64 * largest as u64;
            own_bytes(request) + 2 * met.min(replaced_max(request))
        };
        requests.map(bound).sum()
    }

    /// The cost of writes at `ts`, by their current rows.
    pub(super) async fn cost(self: &Arc<Self>, writes: Vec<Footprint>, ts: Timestamp) -> WriteCost {
        let replica = self.clone();
        // An error means that the process is ending.
        isotherm_task::blocking(move || replica.read_cost(&writes, ts)).await.unwrap_or_default()
    }

    /// Rows that cannot be read count as absent: apply meets the same error, and handles it.
    fn read_cost(&self, writes: &[Footprint], ts: Timestamp) -> WriteCost {
        let (mut cost, safe_point) = (WriteCost::default(), self.ctx.safe_point.get());
        for write in writes {
            cost.bytes += write.own_bytes;
            let keys = write.keys.keys().map(|key| (&key[..], None));
            let Ok(mut rows) = self.rows.read(keys) else { continue };
            let mut replaced = 0;
            for (position, (key, keeps_old)) in write.keys.iter().enumerate() {
                let Ok(Some(old)) = rows.get(position, key, None) else { continue };
                let end = old.expires_at.map_or(ts, |deadline| deadline.min(ts));
                let copies = u64::from(end > safe_point) + u64::from(*keeps_old);
                cost.bytes += copies * old.value.len() as u64;
                replaced += old.value.len() as u64;
                if replaced > write.replaced_max {
                    break;
                }
            }
            cost.replaced += replaced;
        }
        cost
    }
}
