//! Limits on the messages of the meta service.

use super::bound::Bound::{Bytes, Cut, Items, Texts, Within};
use super::bound::{FieldLimit, MessageLimit};
use super::common::{DESCRIPTOR, WORD};
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, ALL_TABLES_BYTES_MAX, BOOTSTRAP_RANGES_MAX, CATALOG_BYTES_MAX,
    CATALOG_VALUE_BYTES_MAX, DAMAGED_RANGES_MAX, GONE_MAX, HOT_KEYS_MAX, KEY_BYTES_MAX,
    LABEL_BYTES_MAX, LABELS_BYTES_MAX, LABELS_MAX, LISTED_BYTES_MAX, LOAD_EVENTS_MAX,
    LOAD_SPANS_MAX, LOADS_BYTES_MAX, MEMBERS_MAX, NAMED_ZONES_MAX, NODES_MAX,
    OPERATIONS_LISTED_MAX, REMOVED_BYTES_MAX, REMOVED_MEMBERS_MAX, REPLICAS_MAX, REPORTS_BYTES_MAX,
    SAMPLE_BYTES_MAX, SAMPLE_KEYS_MAX, SETTING_BYTES_MAX, SETTINGS_MAX, SHOWN_KEY_BYTES_MAX,
    SHOWN_TEXT_BYTES_MAX, SPLIT_KEYS_MAX, TABLES_MAX, TEXT_BYTES_MAX, WAITING_RANGES_MAX,
};

/// Length of the text that explains a setting.
const HELP_BYTES_MAX: usize = 512;
/// Framing and weights of the keys in a sample (`meta/src/registry/loads.rs`).
const SAMPLE_FRAMING: usize = SAMPLE_KEYS_MAX * 16;
/// All declarations, with their names and their framing.
const TABLES: usize = ALL_TABLES_BYTES_MAX + TABLES_MAX * 96;
/// A problem or blocker: one sentence with the address of a process.
const SENTENCE: usize = ADDRESS_BYTES_MAX + 256;
/// The descriptor of a range from the bootstrap: its keys are short (`meta/src/bootstrap.rs`), and it has
/// at most nine replicas.
const SEED_BYTES: usize = 9 * 24 + 64;

pub(super) const FIELDS: &[FieldLimit] = &[
    (
        "isotherm.internal.v1.ListOperationsResponse.operations",
        Items(OPERATIONS_LISTED_MAX),
        "meta/src/service/operations.rs",
    ),
    ("isotherm.internal.v1.Operation.kind", Bytes(WORD), "one of a few words"),
    ("isotherm.internal.v1.Operation.state", Bytes(WORD), "one of a few words"),
    (
        "isotherm.internal.v1.Operation.reason",
        Bytes(TEXT_BYTES_MAX),
        "meta/src/service/operations.rs",
    ),
    (
        "isotherm.internal.v1.Operation.step",
        Bytes(TEXT_BYTES_MAX),
        "meta/src/operations/step_runner.rs",
    ),
    ("isotherm.internal.v1.KeySample.key", Bytes(KEY_BYTES_MAX), "a key that was used"),
    (
        "isotherm.internal.v1.KeySample.transaction_lowest",
        Bytes(KEY_BYTES_MAX),
        "a key that was used",
    ),
    (
        "isotherm.internal.v1.KeySample.transaction_highest",
        Bytes(KEY_BYTES_MAX),
        "a key that was used",
    ),
    (
        "isotherm.internal.v1.RangeLoad.sample",
        Within(SAMPLE_BYTES_MAX + SAMPLE_FRAMING),
        "node/src/loads.rs, meta/src/registry/loads.rs",
    ),
    ("isotherm.internal.v1.HotKey.key", Bytes(KEY_BYTES_MAX), "a key that was read"),
    (
        "isotherm.internal.v1.RangeLoad.hot_keys",
        Items(HOT_KEYS_MAX),
        "crates/range/rangestore/src/load/demand.rs, meta/src/registry/loads.rs",
    ),
    ("isotherm.internal.v1.RangeLoad.stored_on", Items(REPLICAS_MAX), "meta/src/service/loads.rs"),
    ("isotherm.internal.v1.RangeLoad.storing_on", Items(REPLICAS_MAX), "meta/src/service/loads.rs"),
    ("isotherm.internal.v1.RangeLoad.middle", Bytes(KEY_BYTES_MAX), "a key that was written"),
    (
        "isotherm.internal.v1.ExplainRangeResponse.decisions",
        Items(64),
        "meta/src/scheduling/journal.rs, meta/src/service/hot.rs",
    ),
    ("isotherm.internal.v1.Decision.rule", Bytes(WORD), "one of a few words"),
    ("isotherm.internal.v1.Decision.action", Bytes(TEXT_BYTES_MAX), "meta/src/service/hot.rs"),
    ("isotherm.internal.v1.Decision.reason", Bytes(TEXT_BYTES_MAX), "meta/src/service/hot.rs"),
    ("isotherm.internal.v1.Decision.outcome", Bytes(TEXT_BYTES_MAX), "meta/src/service/hot.rs"),
    ("isotherm.internal.v1.HotResponse.ranges", Cut(LISTED_BYTES_MAX), "meta/src/service/hot.rs"),
    (
        "isotherm.internal.v1.HotResponse.waits",
        Items(WAITING_RANGES_MAX),
        "meta/src/registry/view.rs",
    ),
    (
        "isotherm.internal.v1.StatusResponse.waits",
        Items(WAITING_RANGES_MAX),
        "meta/src/registry/view.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatRequest.waits",
        Items(WAITING_RANGES_MAX),
        "node/src/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.TransactionWaits.key",
        Bytes(KEY_BYTES_MAX),
        "meta/src/service/waits.rs",
    ),
    (
        "isotherm.internal.v1.TransactionWaits.home",
        Bytes(KEY_BYTES_MAX),
        "meta/src/service/waits.rs",
    ),
    ("isotherm.internal.v1.HotRange.start", Bytes(KEY_BYTES_MAX), "a bound of a range"),
    ("isotherm.internal.v1.HotRange.end", Bytes(KEY_BYTES_MAX), "a bound of a range"),
    (
        "isotherm.internal.v1.LoadHistoryResponse.columns",
        Cut(LISTED_BYTES_MAX),
        "meta/src/service/load_history.rs",
    ),
    (
        "isotherm.internal.v1.LoadHistoryResponse.events",
        Items(LOAD_EVENTS_MAX),
        "meta/src/load_history/history.rs",
    ),
    (
        "isotherm.internal.v1.LoadColumn.spans",
        Items(LOAD_SPANS_MAX),
        "meta/src/load_history/load_column.rs",
    ),
    (
        "isotherm.internal.v1.SpanLoad.start",
        Bytes(SHOWN_KEY_BYTES_MAX),
        "meta/src/load_history/load_column.rs",
    ),
    (
        "isotherm.internal.v1.LoadEvent.key",
        Bytes(SHOWN_KEY_BYTES_MAX),
        "meta/src/load_history/load_event.rs",
    ),
    (
        "isotherm.internal.v1.LoadEvent.action",
        Bytes(SHOWN_TEXT_BYTES_MAX),
        "meta/src/load_history/load_event.rs",
    ),
    (
        "isotherm.internal.v1.LoadEvent.reason",
        Bytes(SHOWN_TEXT_BYTES_MAX),
        "meta/src/load_history/load_event.rs",
    ),
    (
        "isotherm.internal.v1.LoadEvent.failure",
        Bytes(SHOWN_TEXT_BYTES_MAX),
        "meta/src/load_history/load_event.rs",
    ),
    ("isotherm.internal.v1.SetIntentRequest.intent", Bytes(WORD), "meta/src/service/register.rs"),
    (
        "isotherm.internal.v1.UpgradeStatusResponse.processes",
        Items(NODES_MAX + MEMBERS_MAX),
        "meta/src/nodes/node_directory.rs, meta/src/config.rs",
    ),
    (
        "isotherm.internal.v1.UpgradeStatusResponse.blockers",
        Texts(NODES_MAX + MEMBERS_MAX + 1, SENTENCE),
        "one per process",
    ),
    ("isotherm.internal.v1.ProcessVersion.kind", Bytes(WORD), "one of a few words"),
    (
        "isotherm.internal.v1.ProcessVersion.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs, meta/src/config.rs",
    ),
    (
        "isotherm.internal.v1.ProcessVersion.software",
        Bytes(LABEL_BYTES_MAX),
        "meta/src/service/register.rs, meta/src/upgrade/upgrader.rs",
    ),
    (
        "isotherm.internal.v1.Issuer.other_voters",
        Items(MEMBERS_MAX),
        "meta/src/membership/order.rs",
    ),
    ("isotherm.internal.v1.MembersResponse.members", Items(MEMBERS_MAX), "meta/src/config.rs"),
    (
        "isotherm.internal.v1.MembersResponse.software",
        Bytes(LABEL_BYTES_MAX),
        "the version of a build",
    ),
    (
        "isotherm.internal.v1.MembersResponse.voters",
        Items(MEMBERS_MAX),
        "meta/src/membership/order.rs",
    ),
    (
        "isotherm.internal.v1.MemberAddress.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/membership/order.rs",
    ),
    (
        "isotherm.internal.v1.MemberTable.members",
        Items(MEMBERS_MAX),
        "meta/src/membership/order.rs",
    ),
    (
        "isotherm.internal.v1.MemberTable.removed",
        Items(REMOVED_MEMBERS_MAX),
        "meta/src/membership/order.rs",
    ),
    (
        "isotherm.internal.v1.ListMembersResponse.faults",
        Items(MEMBERS_MAX),
        "meta/src/membership/order.rs",
    ),
    ("isotherm.internal.v1.MemberFault.why", Bytes(TEXT_BYTES_MAX), "meta/src/membership/fault.rs"),
    ("isotherm.internal.v1.Member.address", Bytes(ADDRESS_BYTES_MAX), "meta/src/config.rs"),
    (
        "isotherm.internal.v1.RegisterNodeRequest.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.RegisterNodeRequest.http_address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.RegisterNodeRequest.labels",
        Within(LABELS_BYTES_MAX + LABELS_MAX * 10),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.RegisterNodeRequest.version",
        Bytes(LABEL_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatRequest.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatRequest.reports",
        Cut(REPORTS_BYTES_MAX),
        "node/src/reports.rs",
    ),
    ("isotherm.internal.v1.HeartbeatRequest.gone", Items(GONE_MAX), "node/src/reports.rs"),
    (
        "isotherm.internal.v1.HeartbeatRequest.damaged_ranges",
        Items(DAMAGED_RANGES_MAX),
        "node/src/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.ReportDamageRequest.what",
        Bytes(TEXT_BYTES_MAX),
        "crates/range/storage/src/dir/damage.rs",
    ),
    ("isotherm.internal.v1.HeartbeatRequest.loads", Cut(LOADS_BYTES_MAX), "node/src/loads.rs"),
    (
        "isotherm.internal.v1.RangeReport.split_children",
        Items(SPLIT_KEYS_MAX),
        "meta/src/service/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.RangeReport.live_replicas",
        Items(REPLICAS_MAX),
        "meta/src/service/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatResponse.seed",
        Within(BOOTSTRAP_RANGES_MAX * SEED_BYTES),
        "meta/src/config.rs, meta/src/bootstrap.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatResponse.settings",
        Within(SETTINGS_MAX * (2 * SETTING_BYTES_MAX + 16)),
        "meta/src/settings.rs",
    ),
    (
        "isotherm.internal.v1.HeartbeatResponse.removed",
        Cut(REMOVED_BYTES_MAX),
        "meta/src/service/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.NodeAddress.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.GetRangesResponse.ranges",
        Cut(LISTED_BYTES_MAX),
        "meta/src/service/ranges.rs",
    ),
    (
        "isotherm.internal.v1.GetRangesResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    (
        "isotherm.internal.v1.RangeLocation.live_replicas",
        Items(REPLICAS_MAX),
        "meta/src/service/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.ListNodesResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
    (
        "isotherm.internal.v1.NodeStatus.address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.NodeStatus.http_address",
        Bytes(ADDRESS_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    ("isotherm.internal.v1.NodeStatus.state", Bytes(WORD), "one of a few words"),
    (
        "isotherm.internal.v1.NodeStatus.labels",
        Within(LABELS_BYTES_MAX + LABELS_MAX * 10),
        "meta/src/service/register.rs",
    ),
    (
        "isotherm.internal.v1.NodeStatus.version",
        Bytes(LABEL_BYTES_MAX),
        "meta/src/service/register.rs",
    ),
    ("isotherm.internal.v1.NodeStatus.intent", Bytes(WORD), "one of a few words"),
    (
        "isotherm.internal.v1.GetSettingsResponse.settings",
        Within(CATALOG_BYTES_MAX + SETTINGS_MAX * (3 * SETTING_BYTES_MAX + HELP_BYTES_MAX + 16)),
        "meta/src/settings.rs",
    ),
    (
        "isotherm.internal.v1.GetSettingsRequest.name",
        Bytes(SETTING_BYTES_MAX),
        "the name of a setting",
    ),
    ("isotherm.internal.v1.HeartbeatRequest.catalog_digest", Bytes(16), "a hash"),
    ("isotherm.internal.v1.CatalogUpdate.digest", Bytes(16), "a hash"),
    (
        "isotherm.internal.v1.CatalogUpdate.entries",
        Within(CATALOG_BYTES_MAX),
        "meta/src/state/catalog/change.rs",
    ),
    ("isotherm.internal.v1.ChangeUserRequest.user", Bytes(64), "crates/base/net/src/users.rs"),
    ("isotherm.internal.v1.UserRight.prefix", Bytes(KEY_BYTES_MAX), "meta/src/service/catalog.rs"),
    ("isotherm.internal.v1.Setting.name", Bytes(SETTING_BYTES_MAX), "meta/src/settings.rs"),
    ("isotherm.internal.v1.Setting.value", Bytes(CATALOG_VALUE_BYTES_MAX), "meta/src/settings.rs"),
    (
        "isotherm.internal.v1.Setting.default_value",
        Bytes(SETTING_BYTES_MAX),
        "meta/src/settings.rs",
    ),
    ("isotherm.internal.v1.Setting.help", Bytes(HELP_BYTES_MAX), "meta/src/settings.rs"),
    (
        "isotherm.internal.v1.ChangeTablesRequest.tables",
        Within(TABLES),
        "meta/src/service/tables.rs",
    ),
    (
        "isotherm.internal.v1.GetWritableTablesResponse.settings",
        Within(TABLES),
        "meta/src/state/catalog/change.rs",
    ),
    (
        "isotherm.internal.v1.GetWritableTablesResponse.counted",
        Within(TABLES_MAX * 96),
        "meta/src/state/catalog/change.rs",
    ),
    (
        "isotherm.internal.v1.DeclaredTables.settings",
        Within(TABLES),
        "meta/src/state/catalog/change.rs",
    ),
    (
        "isotherm.internal.v1.SetSettingRequest.name",
        Bytes(SETTING_BYTES_MAX),
        "meta/src/settings.rs",
    ),
    (
        "isotherm.internal.v1.SetSettingRequest.value",
        Bytes(CATALOG_VALUE_BYTES_MAX),
        "meta/src/settings.rs",
    ),
    (
        "isotherm.internal.v1.SetSettingRequest.expected",
        Bytes(CATALOG_VALUE_BYTES_MAX),
        "meta/src/settings.rs",
    ),
    (
        "isotherm.internal.v1.StatusResponse.problems",
        Within((NODES_MAX + 128) * SENTENCE),
        "one sentence per node, and few more: meta/src/problems.rs",
    ),
    (
        "isotherm.internal.v1.StatusResponse.warnings",
        Within(18 * SENTENCE + 3 * (TEXT_BYTES_MAX + 8)),
        "meta/src/warnings.rs",
    ),
    (
        "isotherm.internal.v1.StatusResponse.leaders",
        Bytes(TEXT_BYTES_MAX),
        "meta/src/service/status.rs",
    ),
    ("isotherm.internal.v1.StatusResponse.member_zones", Items(MEMBERS_MAX), "meta/src/config.rs"),
    ("isotherm.internal.v1.ListMembersResponse.zones", Items(MEMBERS_MAX), "meta/src/config.rs"),
    ("isotherm.internal.v1.MembersResponse.zone", Bytes(LABEL_BYTES_MAX), "meta/src/config.rs"),
    ("isotherm.internal.v1.MemberZone.zone", Bytes(LABEL_BYTES_MAX), "meta/src/config.rs"),
    (
        "isotherm.internal.v1.ZoneSurvival.critical",
        Within(NAMED_ZONES_MAX * (LABEL_BYTES_MAX + 8)),
        "meta/src/service/zones.rs",
    ),
    (
        "isotherm.internal.v1.RangeReport.catching_up",
        Items(REPLICAS_MAX),
        "meta/src/service/heartbeat.rs",
    ),
    (
        "isotherm.internal.v1.Redundancy.members_not_voting",
        Items(MEMBERS_MAX),
        "meta/src/config.rs",
    ),
    (
        "isotherm.internal.v1.CanStopResponse.obstacle",
        Bytes(TEXT_BYTES_MAX),
        "meta/src/service/can_stop.rs",
    ),
    ("isotherm.internal.v1.StatusResponse.clocks", Items(MEMBERS_MAX), "meta/src/config.rs"),
    ("isotherm.internal.v1.StatusResponse.members", Items(MEMBERS_MAX), "meta/src/config.rs"),
    (
        "isotherm.internal.v1.StatusResponse.nodes",
        Items(NODES_MAX),
        "meta/src/nodes/node_directory.rs",
    ),
];

pub(super) const WHOLE: &[MessageLimit] = &[(
    "isotherm.internal.v1.RangeLocation",
    DESCRIPTOR + REPLICAS_MAX * 10 + KEY_BYTES_MAX + 256,
    "its load is without keys: meta/src/service/ranges.rs",
)];
