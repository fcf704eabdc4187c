//! Gives up the whole data engine, if its damage cannot be confined. The log engine stays, and with it every vote.

use super::DamageRecord;
use crate::context::DataFlushes;
use crate::replica::{DAMAGED, DestroyPhase, Tombstone};
use crate::store::create::CreationRecord;
use crate::store::distrust::put_all;
use isotherm_codec as codec;
use isotherm_storage::{LogEngine, ReplicaKey, StateKind, StorageError};
use isotherm_types::{NodeId, RangeDescriptor};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

/// Deletes the data engine in `dir`, after it has marked every replica of `node` as damaged. `ranges` are their descriptors from
/// the meta service, with which they report to their leaders. Every range must have an intact quorum on other nodes. Returns
/// `false`, and changes nothing, if the disk has had too much damage. Called before a store opens, and again after a crash.
/// Blocking.
pub fn start_over(
    log: &dyn LogEngine,
    dir: &Path,
    node: NodeId,
    ranges: &[RangeDescriptor],
) -> Result<bool, StorageError> {
    let mut record = DamageRecord::load(log);
    if record.is_exhausted() {
        return Ok(false);
    }
    record.start_over();
    record.store(log)?;
    let key_of = |range: &RangeDescriptor| {
        range.replica_on(node).map(|own| ReplicaKey { range: range.id, replica: own.id })
    };
    let mut replicas: BTreeMap<_, _> = log.replicas()?.into_iter().map(|key| (key, None)).collect();
    replicas.extend(ranges.iter().filter_map(|range| Some((key_of(range)?, Some(range)))));
    let mut records = Vec::new();
    for (key, range) in replicas {
        if log.state(key, StateKind::Tombstone)?.is_some() {
            continue;
        }
        match range.cloned() {
            Some(descriptor) => {
                // It never starts again, so it does not matter whether it was marked as one that has forgotten votes.
                records.push((key, StateKind::Lost, Some(vec![DAMAGED])));
                let creation = codec::encode(&CreationRecord { descriptor });
                records.push((key, StateKind::Creation, Some(creation)));
                records.push((key, StateKind::InstallMarker, None));
            }
            None => {
                let removed = Tombstone { conf_ver: 0, phase: DestroyPhase::Decided };
                records.push((key, StateKind::Tombstone, Some(codec::encode(&removed))));
            }
        }
    }
    put_all(log, records)?;
    DataFlushes::forget(log)?;
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(true),
    }
}
