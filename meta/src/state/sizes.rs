//! The encoded types of the replicated state, and of the load history, with their maximum sizes: rows of
//! `docs/sizes.md`.
//!
//! The limits are enforced before a command is proposed. Entries and snapshots of any size are read.

use super::command::Command;
use super::reply::Reply;
use super::snapshot::{V1, V2, V3, V4, V5, V6, V7, V8};
use crate::load_history::{ActivityHistory, LoadHistory};
use isotherm_codec::{list_bytes, sized_bytes, uint_bytes};
use isotherm_raft::sizes::{DESCRIPTOR, STATE_BYTES_MAX};
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, BOOTSTRAP_RANGES_MAX, CATALOG_BYTES_MAX, LABEL_BYTES_MAX, LABELS_BYTES_MAX,
    LABELS_MAX, MEMBERS_MAX, META_COMMAND_BYTES_MAX, NODES_MAX, RANGES_MAX, REMOVED_MEMBERS_MAX,
    SETTING_BYTES_MAX, SETTINGS_MAX, TEXT_BYTES_MAX,
};

/// Marks the records of this crate.
pub struct Meta;

const VERSION: usize = 1;
const U64: usize = uint_bytes(u64::MAX);

/// A node: address, HTTP address, labels, version and incarnation.
const NODE: usize = U64
    + 2 * sized_bytes(ADDRESS_BYTES_MAX)
    + list_bytes(LABELS_MAX, 2 * 3)
    + LABELS_BYTES_MAX
    + sized_bytes(LABEL_BYTES_MAX);
/// The state of an operation. The reasons of failures are short (`meta/src/operations/`).
const STATE: usize = 1 + sized_bytes(128);
const OPERATION: usize = 6 * U64 + STATE + 3 * U64;
const MERGE: usize = 3 * U64 + 2 * 2 * U64 + STATE + 3 * U64;
/// An initial range: its keys have at most three bytes, and it has at most nine replicas.
const SEED: usize = U64 + 2 * sized_bytes(3) + 2 * U64 + list_bytes(9, 2 * U64 + 1) + U64;
/// Operations that have ended and are still listed, beside one running per range.
const ENDED_MAX: usize = super::ledger::ENDED_MAX;

const fn first(ranges: usize, nodes: usize) -> usize {
    let numbers = 10 + 28 + 28 + 3 * U64 + 4 * U64;
    numbers
        + list_bytes(ranges, DESCRIPTOR)
        + list_bytes(BOOTSTRAP_RANGES_MAX, SEED)
        + list_bytes(nodes, U64 + NODE)
        + list_bytes(SETTINGS_MAX, 2 * sized_bytes(SETTING_BYTES_MAX))
}

const fn second(ranges: usize, nodes: usize) -> usize {
    let moves = list_bytes(ranges + ENDED_MAX, U64 + OPERATION);
    first(ranges, nodes) + moves + U64 + list_bytes(ranges, 2 * U64) + U64
}

const fn third(ranges: usize, nodes: usize) -> usize {
    second(ranges, nodes) + list_bytes(nodes, U64 + 1)
}

/// Maximum size of layout 4 with this many ranges and nodes. `first` to `third`: of layouts 1 to 3.
const fn fourth(ranges: usize, nodes: usize) -> usize {
    third(ranges, nodes) + list_bytes(ranges + ENDED_MAX, U64 + MERGE)
}

const FIFTH: usize = VERSION + fourth(RANGES_MAX, NODES_MAX) + 3;
const SIXTH: usize = FIFTH + list_bytes(NODES_MAX, 3 * U64);
const MEMBERS: usize = 4 * U64
    + 2
    + list_bytes(MEMBERS_MAX, U64 + sized_bytes(ADDRESS_BYTES_MAX))
    + list_bytes(REMOVED_MEMBERS_MAX, U64);
/// The excluded nodes with their intents, and a possible loss, which is smaller than a descriptor.
const RECOVERIES: usize = U64 + 1 + list_bytes(NODES_MAX, 2 * U64 + 1) + DESCRIPTOR;
const WHOLE: usize = SIXTH + MEMBERS + RECOVERIES + CATALOG_BYTES_MAX + list_bytes(RANGES_MAX, U64);
const _: () = assert!(WHOLE < STATE_BYTES_MAX, "it is one record, and travels in chunks");

isotherm_codec::records! {
    RECORDS of Meta:
    Command = META_COMMAND_BYTES_MAX => usize::MAX,
        "an entry of the log: a larger one is not proposed (`member/meta.rs`); changes of the map are divided at 4 MiB (`registry/pending_descriptors.rs`)";
    Reply = VERSION + 1 + sized_bytes(TEXT_BYTES_MAX),
        "the reason why a command was refused (`state/`)";
    V1 = VERSION + first(RANGES_MAX, NODES_MAX) => usize::MAX,
        "100,000 ranges (`registry/handle.rs`), 2,000 nodes (`nodes/node_directory.rs`), settings; it is only read";
    V2 = VERSION + second(RANGES_MAX, NODES_MAX) => usize::MAX,
        "`V1`, an operation per range and 1,000 that have ended; it is only read";
    V3 = VERSION + third(RANGES_MAX, NODES_MAX) => usize::MAX,
        "`V2` and the intent of each node; it is only read";
    V4 = VERSION + fourth(RANGES_MAX, NODES_MAX) => usize::MAX,
        "`V3`, a merge per range and 1,000 that have ended";
    V5 = FIFTH => usize::MAX,
        "`V4` and a number";
    V6 = SIXTH => usize::MAX,
        "`V5` and a position per node";
    V7 = WHOLE + U64 => usize::MAX,
        "`V6`, an id per range and the catalog (`state/catalog/change.rs`)";
    V8 = WHOLE + U64 + list_bytes(MEMBERS_MAX, 2 * U64) => usize::MAX,
        "`V7` and a number per member: the whole state, inside of `Saved`";
    LoadHistory = VERSION + LoadHistory::BYTES_MAX,
        "1,116 columns of 192 spans and 1,000 events (`load_history/`)";
    ActivityHistory = VERSION + ActivityHistory::BYTES_MAX,
        "1,116 columns of 64 nodes and 8 prefixes, and 1,000 events (`load_history/`)";
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::bootstrap;
    use crate::state::MetaState;
    use crate::state::nodes::{NodeDetails, NodeRecord};
    use isotherm_types::limits::KEY_BYTES_MAX;
    use isotherm_types::sizes::{SizeRow, with_rows};
    use isotherm_types::{
        Incarnation, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId,
    };
    use std::collections::BTreeMap;

    #[test]
    fn sizes_document_matches_the_records() {
        let row = |(name, bytes_max, why): &(&str, usize, &str)| SizeRow {
            name: (*name).to_owned(),
            bytes_max: *bytes_max,
            why: (*why).to_owned(),
        };
        let rows: Vec<_> = RECORDS.iter().map(row).collect();
        let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../docs/sizes.md";
        let document = std::fs::read_to_string(&path).unwrap();
        let wanted = with_rows(&document, "meta", &rows).unwrap();
        if std::env::var_os("WRITE_SIZES").is_some() {
            std::fs::write(path, wanted).unwrap();
        } else {
            assert!(document == wanted, "run this test with WRITE_SIZES=1");
        }
    }

    /// A range with keys of 4 KiB and 16 replicas, all numbers as large as they get.
    fn range(n: u64) -> RangeDescriptor {
        let key = |n: u64| {
            let mut key = vec![0xff; KEY_BYTES_MAX];
            key[..8].copy_from_slice(&n.to_be_bytes());
            key
        };
        let nodes: Vec<_> = (0..16).map(|n| NodeId(u64::MAX - n)).collect();
        let span = KeyRange::new(key(n), key(n + 1)).unwrap();
        let mut range = RangeDescriptor::first(RangeId(u64::MAX - n), span, &nodes);
        range.replicas.iter_mut().for_each(|r| r.id = ReplicaId(u64::MAX - r.id.get()));
        range.next_replica_id = ReplicaId(u64::MAX);
        range.epoch = RangeEpoch { version: u64::MAX, conf_ver: u64::MAX };
        range
    }

    fn node() -> NodeRecord {
        let label = |n: usize| (format!("{n:032}"), "v".repeat(32));
        let details = NodeDetails {
            address: "a".repeat(ADDRESS_BYTES_MAX),
            http_address: "a".repeat(ADDRESS_BYTES_MAX),
            labels: (0..LABELS_MAX).map(label).collect(),
            version: "v".repeat(LABEL_BYTES_MAX),
        };
        NodeRecord { incarnation: Incarnation(u64::MAX), details }
    }

    #[test]
    fn maximum_sizes_of_ranges_and_nodes_are_exact() {
        let empty = MetaState::default().to_snapshot().len();
        let (ranges, nodes) = (100, 50);
        let mut meta_state =
            MetaState { seeds: (0..ranges).map(range).collect(), ..Default::default() };
        let with_ranges = meta_state.to_snapshot().len() - empty;
        assert_eq!(with_ranges, ranges as usize * DESCRIPTOR, "the largest range");
        meta_state.nodes.by_id = (0..nodes).map(|n| (NodeId(u64::MAX - n), node())).collect();
        let with_nodes = meta_state.to_snapshot().len() - empty - with_ranges;
        // The names and values are short enough for lengths of one byte.
        let lengths = LABELS_MAX * 4;
        assert_eq!(with_nodes, nodes as usize * (U64 + NODE - lengths), "the largest node");
    }

    #[test]
    fn initial_ranges_fit_into_one_command() {
        let nodes: Vec<_> = (0..9).map(|n| (NodeId(u64::MAX - n), BTreeMap::new(), None)).collect();
        let ranges = bootstrap::plan(BOOTSTRAP_RANGES_MAX, 9, &nodes);
        let command = Command::Bootstrap { ranges }.encode();
        assert!(command.len() < META_COMMAND_BYTES_MAX, "{} bytes", command.len());
    }
}
