//! Limits on the messages about the activity and the health of processes.

use super::bound::Bound::{Bytes, Cut, Items};
use super::bound::FieldLimit;
use super::common::WORD;
use isotherm_types::activity::{Histogram, Tallies};
use isotherm_types::health::LINKS_MAX;
use isotherm_types::limits::{
    ACTIVITY_NODES_MAX, FINDINGS_MAX, HOT_PREFIXES_MAX, KEY_BYTES_MAX, LISTED_BYTES_MAX,
    LOAD_EVENTS_MAX, MEMBERS_MAX, NODES_MAX, SHOWN_KEY_BYTES_MAX, SHOWN_TEXT_BYTES_MAX,
    TEXT_BYTES_MAX,
};

const COLUMN: &str = "meta/src/load_history/activity_column.rs";
const TALLIES: &str = "crates/base/types/src/activity/overload.rs";
const DIAGNOSIS: &str = "meta/src/service/activity.rs";

pub(super) const FIELDS: &[FieldLimit] = &[
    (
        "isotherm.internal.v1.Histogram.buckets",
        Items(Histogram::BUCKETS),
        "crates/base/types/src/activity/histogram.rs",
    ),
    (
        "isotherm.internal.v1.ActivityHistoryResponse.columns",
        Cut(LISTED_BYTES_MAX),
        "meta/src/service/load_history.rs",
    ),
    (
        "isotherm.internal.v1.ActivityHistoryResponse.events",
        Items(2 * LOAD_EVENTS_MAX),
        "meta/src/load_history/history.rs",
    ),
    ("isotherm.internal.v1.Overload.users", Items(Tallies::NAMES_MAX), TALLIES),
    ("isotherm.internal.v1.Overload.kinds", Items(Tallies::NAMES_MAX), TALLIES),
    ("isotherm.internal.v1.Overload.paced", Items(Tallies::NAMES_MAX), TALLIES),
    ("isotherm.internal.v1.NamedCount.name", Bytes(Tallies::NAME_BYTES_MAX), TALLIES),
    ("isotherm.internal.v1.StuckJob.class", Bytes(WORD), "one of a few words"),
    ("isotherm.internal.v1.StuckJob.user", Bytes(Tallies::NAME_BYTES_MAX), "node/src/activity.rs"),
    ("isotherm.internal.v1.ActivityColumn.nodes", Items(ACTIVITY_NODES_MAX), COLUMN),
    ("isotherm.internal.v1.ActivityColumn.hot", Items(HOT_PREFIXES_MAX), COLUMN),
    ("isotherm.internal.v1.HotPrefix.prefix", Bytes(SHOWN_KEY_BYTES_MAX), COLUMN),
    ("isotherm.internal.v1.ClusterEvent.kind", Bytes(WORD), "one of a few words"),
    (
        "isotherm.internal.v1.ClusterEvent.text",
        Bytes(SHOWN_TEXT_BYTES_MAX),
        "meta/src/load_history/cluster_event.rs",
    ),
    ("isotherm.internal.v1.DiagnoseResponse.findings", Items(FINDINGS_MAX), DIAGNOSIS),
    (
        "isotherm.internal.v1.DiagnoseResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    ("isotherm.internal.v1.Finding.cause", Bytes(WORD), "one of a few words"),
    ("isotherm.internal.v1.Finding.what", Bytes(TEXT_BYTES_MAX), DIAGNOSIS),
    ("isotherm.internal.v1.Finding.remedy", Bytes(TEXT_BYTES_MAX), DIAGNOSIS),
    ("isotherm.internal.v1.Finding.key", Bytes(KEY_BYTES_MAX), "a key that was used"),
    (
        "isotherm.internal.v1.HealthReport.links",
        Items(LINKS_MAX),
        "crates/proto/src/convert/health.rs",
    ),
    (
        "isotherm.internal.v1.GetHealthResponse.members",
        Items(MEMBERS_MAX + 1),
        "meta/src/membership/order.rs",
    ),
    (
        "isotherm.internal.v1.GetHealthResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    ("isotherm.internal.v1.ProcessHealth.impairment", Bytes(WORD), "one of a few words"),
];
