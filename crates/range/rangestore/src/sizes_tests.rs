#![allow(clippy::unwrap_used)]
use super::*;
use crate::replica::DestroyPhase;
use isotherm_codec as codec;
use isotherm_codec::Record;
use isotherm_raft::types::{
    Host, LeaderId, LogId, Membership, SnapshotMeta, StoredMembership, Vote,
};
use isotherm_rangestate::sizes::{RECORDS as STATE_RECORDS, SLOTS_MAX};
use isotherm_rangestate::state::{AppliedState, Frozen, ORIGINS_MAX, Origin, SessionMemory};
use isotherm_storage::{LocalKey, StateKind};
use isotherm_types::limits::{PAYLOAD_BYTES_MAX, REPLICAS_MAX};
use isotherm_types::sizes::{SizeRow, with_rows};
use isotherm_types::{
    ClusterVersion, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

fn rows(list: &[(&str, usize, &str)]) -> Vec<SizeRow> {
    let row = |(name, bytes_max, why): &(&str, usize, &str)| SizeRow {
        name: (*name).to_owned(),
        bytes_max: *bytes_max,
        why: (*why).to_owned(),
    };
    list.iter().map(row).collect()
}

#[test]
fn sizes_document_matches_the_records() {
    let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../../../docs/sizes.md";
    let document = std::fs::read_to_string(&path).unwrap();
    let records = [STATE_RECORDS, RECORDS].concat();
    let wanted = with_rows(&document, "crates/range/rangestore", &rows(&records)).unwrap();
    let wanted = with_rows(&wanted, "crates/range/rangestore layouts", &rows(LAYOUTS)).unwrap();
    if std::env::var_os("WRITE_SIZES").is_some() {
        std::fs::write(path, wanted).unwrap();
    } else {
        assert!(document == wanted, "run this test with WRITE_SIZES=1");
    }
}

#[test]
fn every_state_and_local_record_has_a_row() {
    let named: Vec<_> = isotherm_raft::sizes::RECORDS
        .iter()
        .chain(STATE_RECORDS)
        .chain(RECORDS)
        .chain(LAYOUTS)
        .map(|(name, _, _)| *name)
        .collect();
    for kind in StateKind::ALL {
        let row = isotherm_storage::sizes::state_record(kind);
        assert!(named.contains(&row), "{kind:?}: row {row} is missing");
    }
    let (range, ts) = (RangeId(1), Timestamp(1));
    for key in [
        LocalKey::Descriptor(range),
        LocalKey::Applied(range),
        LocalKey::RowCount(range),
        LocalKey::EarliestDeadline(range),
        LocalKey::Stats(range),
        LocalKey::Dedup { origin: range, ts },
    ] {
        let row = isotherm_storage::sizes::local_record(&key);
        assert!(named.contains(&row), "{key:?}: row {row} is missing");
    }
}

const MAX: u64 = u64::MAX;

fn log_id() -> LogId {
    LogId::new(LeaderId { term: MAX, node_id: MAX }, MAX)
}

fn vote() -> Vote {
    Vote::new_committed(MAX, MAX)
}

fn epoch() -> RangeEpoch {
    RangeEpoch { version: MAX, conf_ver: MAX }
}

fn span() -> KeyRange {
    KeyRange::new(vec![1; KEY_BYTES_MAX], vec![2; KEY_BYTES_MAX]).unwrap()
}

fn ids() -> impl Iterator<Item = u64> {
    (0..REPLICAS_MAX as u64).map(|n| MAX - n)
}

fn descriptor() -> RangeDescriptor {
    let nodes: Vec<_> = ids().map(NodeId).collect();
    let mut descriptor = RangeDescriptor::first(RangeId(MAX), span(), &nodes);
    descriptor.replicas.iter_mut().zip(ids()).for_each(|(r, id)| r.id = ReplicaId(id));
    descriptor.next_replica_id = ReplicaId(MAX);
    descriptor.epoch = epoch();
    descriptor
}

fn voters() -> isotherm_raft::entry_codec::StoredVoters {
    let set: BTreeSet<u64> = ids().collect();
    (vec![set.clone(), set], ids().map(|id| (id, Host(id))).collect::<BTreeMap<_, _>>())
}

fn membership() -> StoredMembership {
    let (sets, hosts) = voters();
    StoredMembership::new(Some(log_id()), Membership::new(sets, hosts).unwrap())
}

fn applied(origins: usize) -> AppliedState {
    let origin = Origin { range: RangeId(MAX), upto: Timestamp(MAX) };
    let mut memory = SessionMemory::default();
    // A slot covers 4 s of timestamps.
    for slot in 0..SLOTS_MAX as u64 {
        let ts = Timestamp::from_physical_ms((1 << 45) + slot * 4096);
        memory.record(ts, u32::MAX / SLOTS_MAX as u32, 1 << 40, u32::MAX, 1);
    }
    memory.origins = vec![origin; origins];
    memory.floor = Timestamp(MAX);
    AppliedState {
        log_id: Some(log_id()),
        membership: membership(),
        last_ts: Timestamp(MAX),
        apply_version: ClusterVersion(u16::MAX),
        memory,
        frozen: Some(Frozen { into: RangeId(MAX), into_epoch: epoch(), ts: Timestamp(MAX) }),
        absorbed: VecDeque::from(vec![RangeId(MAX); 8]),
    }
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id()), last_membership: membership() }
}

/// Checks that the largest value of a type is read back, and that a record one byte above the limit is
/// refused. `is_exact`: the value has exactly the largest size.
fn check<T, Of>(largest: &T, is_exact: bool)
where
    T: Record<Of> + Serialize + DeserializeOwned,
{
    let (name, max) = (T::NAME, T::BYTES_MAX);
    let bytes = codec::encode(largest);
    assert!(bytes.len() <= max, "{name}: {} bytes and {max} at most", bytes.len());
    if is_exact {
        assert_eq!(bytes.len(), max, "{name}");
    }
    assert!(codec::decode::<T, _>(&bytes).is_ok(), "{name}: the largest value is refused");
    if T::READ_BYTES_MAX < usize::MAX {
        let mut more = bytes;
        more.resize(T::READ_BYTES_MAX + 1, 0);
        let refused = codec::decode::<T, _>(&more).err().unwrap().to_string();
        assert!(refused.contains("at most"), "{name}: {refused}");
    }
}

#[test]
fn largest_records_are_read_and_one_more_byte_is_refused() {
    check(&descriptor(), true);
    check(&CreationRecord { descriptor: descriptor() }, true);
    check(&Timestamp(MAX), true);
    check(&Tombstone { conf_ver: MAX, phase: DestroyPhase::Swept }, true);
    check(&Ping { boot: MAX, lag_us: 0 }, true);
    check(&vec![MAX; SLEEP_ORDERS_MAX], true);
    check(&applied(ORIGINS_MAX), false);
    let records: Vec<DedupRecord> = vec![(RangeId(MAX), Timestamp(MAX), vec![7; DEDUP_ROW])];
    check(&records, false);
    let header =
        crate::replica::SnapshotHeader { descriptor: descriptor(), applied: applied(ORIGINS_MAX) };
    check(&Preamble { vote: vote(), meta: snapshot_meta(), header }, false);
}

/// The paths of the largest snapshot would take 130 MB, so this measures a hundredth of the files and
/// extrapolates.
#[test]
fn largest_install_marker_has_the_sum_of_its_parts() {
    let path = std::path::PathBuf::from("p".repeat(PATH_BYTES_MAX));
    let marker = |files: usize, absorbed: usize| {
        let file = isotherm_storage::SnapshotFile {
            cf: isotherm_storage::SnapshotCf::History,
            path: path.clone(),
            bytes: MAX,
        };
        let staged = crate::replica::StagedSnapshot {
            header: crate::replica::SnapshotHeader {
                descriptor: descriptor(),
                applied: applied(ORIGINS_MAX),
            },
            dir: path.clone(),
            files: vec![file; files],
            dedup_files: vec![path.clone(); files],
        };
        let key = isotherm_storage::ReplicaKey { range: RangeId(MAX), replica: ReplicaId(MAX) };
        let absorbed = vec![(key, span()); absorbed];
        let marker = InstallMarker { old_span: Some(span()), staged, absorbed };
        let bytes = codec::encode(&marker);
        assert!(codec::decode::<InstallMarker, _>(&bytes).is_ok());
        bytes.len()
    };
    let (empty, few) = (marker(0, 0), marker(160, 10));
    let each = SNAPSHOT_FILE + sized_bytes(PATH_BYTES_MAX);
    assert_eq!(few - empty, 160 * each + 10 * (2 * U64 + SPAN));
    let all = empty + STAGED_FILES_MAX * each + ABSORBED_REPLICAS_MAX * (2 * U64 + SPAN) + 3 * 2;
    let max = <InstallMarker as Record<RangestoreRecords>>::BYTES_MAX;
    assert!(all <= max && all > max - 4096, "{all} of {max}");
}

#[test]
fn largest_entries_fit_and_larger_ones_are_refused() {
    let max = ENVELOPE;
    assert!(crate::replica::check_entry(max).is_ok());
    let refused = crate::replica::check_entry(max + 1).unwrap_err().to_string();
    assert!(refused.contains(&format!("the limit is {max}")), "{refused}");
    assert!(crate::replica::check_origins(ORIGINS_MAX).is_ok());
    assert!(crate::replica::check_origins(ORIGINS_MAX + 1).is_err());
    assert!(LAYOUTS.iter().all(|(_, bytes, _)| *bytes <= PAYLOAD_BYTES_MAX));
}
