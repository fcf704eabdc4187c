//! Limits that clients, gateways and range leaders enforce, with errors that name the limit.

use std::time::Duration;

/// Longest key, in bytes.
pub const KEY_BYTES_MAX: usize = 4 * 1024;
/// Longest value, in bytes.
pub const VALUE_BYTES_MAX: usize = 1024 * 1024;
/// Largest hash with all its fields, encoded, in bytes. Every change of a field rewrites the row.
pub const HASH_BYTES_MAX: usize = 128 * 1024;
/// Most keys in one `GetMany` request of the public API.
pub const GET_MANY_KEYS_MAX: usize = 1000;
/// Most bytes of values in the response to it. A single value may exceed it.
pub const GET_MANY_BYTES_MAX: usize = 1024 * 1024;
/// Most keys that a client reads from one range with one request.
pub const READ_KEYS_MAX: usize = 512;
/// Most keys of one range that are marked as hot.
pub const HOT_KEYS_MAX: usize = 8;
/// Most bytes in the response of the public API to a batch for current values (of failed conditions) and error texts.
pub const OUTCOMES_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Longest error text about one write of a batch, in bytes.
pub const OUTCOME_BYTES_MAX: usize = 256;
/// Largest request: keys and values of all its operations together, in bytes.
pub const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Largest message on any connection, in bytes: a request and its framing.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Most operations in one batch.
pub const BATCH_OPS_MAX: usize = 16 * 1024;
/// Most operations in one transaction.
pub const TRANSACTION_OPS_MAX: usize = 2000;
/// Most independent transactions in one request, …
pub const TRANSACTIONS_MAX: usize = 5000;
/// … and most operations of them all.
pub const TRANSACTIONS_OPS_MAX: usize = 50_000;
/// Most transactions in a part, which is one request to the leader of their primary range, …
pub const PART_TRANSACTIONS_MAX: usize = 256;
/// … most operations of them all, …
pub const PART_OPS_MAX: usize = 2048;
/// … and most bytes of their keys and values.
pub const PART_BYTES_MAX: usize = 256 * 1024;
/// Largest encoded step in a part of steps, in bytes.
pub const PART_STEP_BYTES_MAX: usize = PART_BYTES_MAX / PART_TRANSACTIONS_MAX;
/// Most values in all rows of one `Insert`, which has at most [`TRANSACTIONS_MAX`] rows.
pub const INSERT_VALUES_MAX: usize = 200_000;
/// Most statements of one `Execute`.
pub const EXECUTE_STATEMENTS_MAX: usize = 1000;
/// Largest value that a failed guard returns, in bytes.
pub const SEEN_BYTES_MAX: usize = 4 * 1024;
/// Most different keys in one transaction.
pub const TRANSACTION_KEYS_MAX: usize = 1000;
/// Largest transaction: keys and values of all its operations together, in bytes.
pub const TRANSACTION_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Most operations in a *bulk* transaction: one that has only unconditional sets and deletes of the Redis port, and
/// exceeds a limit of other transactions. A range must be able to remember all results in one entry.
pub const BULK_OPS_MAX: usize = 10_000;
/// Largest bulk transaction, in bytes. Its keys alone have at most [`TRANSACTION_BYTES_MAX`].
pub const BULK_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Most rows that one write by table changes.
pub const TABLE_WRITE_ROWS_MAX: usize = 10_000;
/// Most operations of a write by table: a check and a write for each row, and those on counters. It returns no results.
pub const TABLE_WRITE_OPS_MAX: usize = 5 * TABLE_WRITE_ROWS_MAX;
/// Largest write by table, in bytes. Its different keys have at most [`TRANSACTION_BYTES_MAX`].
pub const TABLE_WRITE_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Longest time to live, in milliseconds: 100 years. The shortest is 1.
pub const TTL_MS_MAX: u64 = 36_525 * 24 * 60 * 60 * 1000;
/// Largest difference at which two clocks, or a clock and the timestamps, count as equal.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(10);
/// How far ahead of its time the oracle allocates timestamps.
pub const TIMESTAMP_WINDOW: Duration = Duration::from_secs(3);
/// Most keys in one page of a scan.
pub const SCAN_PAGE_KEYS_MAX: u32 = 10_000;
/// Most bytes of keys and values in one page of a scan.
pub const SCAN_PAGE_BYTES_MAX: usize = 1024 * 1024;
/// A page of changes takes no further key at this size in bytes, and no further change of a key that has this size alone. A
/// message of a watch takes no further change.
pub const CHANGE_PAGE_BYTES: usize = 1024 * 1024;
/// Longest list of functions, kind of value and grouping of a query, each in bytes.
pub const QUERY_TEXT_BYTES_MAX: usize = 4 * 1024;
/// Longest condition of a query, in bytes.
pub const FILTER_BYTES_MAX: usize = 16 * 1024;
/// Most functions of one query.
pub const FUNCTIONS_MAX: usize = 64;
/// Longest SQL statement, in bytes.
pub const SQL_BYTES_MAX: usize = 64 * 1024;
/// Most parameters of a statement.
pub const SQL_PARAMETERS_MAX: usize = 1000;
/// Largest size of all parameters of a statement, in bytes.
pub const SQL_PARAMETERS_BYTES_MAX: usize = 64 * 1024;
/// Most columns that a statement reads, and most that it returns.
pub const SQL_COLUMNS_MAX: usize = 1024;
/// Longest name of a column of a result, in bytes.
pub const SQL_NAME_BYTES_MAX: usize = 256;
/// Longest text and longest user name with which a running query is listed and logged, in bytes.
pub const QUERY_TAG_BYTES_MAX: usize = 1024;
/// Most running queries that one node lists.
pub const QUERIES_LISTED_MAX: usize = 1000;
/// Most statements whose cost one node remembers.
pub const STATEMENT_COSTS_MAX: usize = 256;
/// Largest row of a result, in bytes.
pub const SQL_ROW_BYTES_MAX: usize = 2 * 1024 * 1024 + 64 * 1024;
/// A page of a result ends with the row that reaches this size, in bytes.
pub const SQL_PAGE_BYTES: usize = 512 * 1024;
/// Most warnings of a result.
pub const SQL_WARNINGS_MAX: usize = 32;
/// Largest encoded plan, in bytes.
pub const PLAN_BYTES_MAX: usize = 1024 * 1024;
/// Most ranges that a cluster is bootstrapped with.
pub const BOOTSTRAP_RANGES_MAX: usize = 10_000;
/// Longest bound of a span that is read, in bytes: bounds of partial spans can be a little longer than
/// keys.
pub const BOUND_BYTES_MAX: usize = 2 * KEY_BYTES_MAX;
/// Most split keys in one split of a range.
pub const SPLIT_KEYS_MAX: usize = 256;
/// Most ranges in a cluster. At this number the meta service allocates no ids for new ranges.
pub const RANGES_MAX: usize = 100_000;
/// Most nodes of a cluster, decommissioned ones included.
pub const NODES_MAX: usize = 2_000;
/// Most members of the meta service.
pub const MEMBERS_MAX: usize = 9;
/// Members that can be removed from the meta service in the life of a cluster.
pub const REMOVED_MEMBERS_MAX: usize = 1000;
/// Most replicas of a range, those included that are being added or removed.
pub const REPLICAS_MAX: usize = 16;
/// Ranges in one message of a recovery.
pub const RECOVERY_RANGES_MAX: usize = 800;
/// Longest address of a process (`host:port`), in bytes.
pub const ADDRESS_BYTES_MAX: usize = 256;
/// Most labels of a node.
pub const LABELS_MAX: usize = 64;
/// Longest name or value of a label, and longest software version, in bytes.
pub const LABEL_BYTES_MAX: usize = 256;
/// Total size of the names and values of a node's labels, in bytes.
pub const LABELS_BYTES_MAX: usize = 4 * 1024;
/// Most zones that the status names as critical.
pub const NAMED_ZONES_MAX: usize = 8;
/// Most settings with a fixed name: far more than there are.
pub const ORDINARY_SETTINGS_MAX: usize = 128;
/// Most settings, with the indexes, users, tokens and protected timestamps of a cluster that has no catalog yet.
pub const SETTINGS_MAX: usize =
    ORDINARY_SETTINGS_MAX + INDEXES_MAX + USERS_MAX + TOKENS_MAX + PROTECTIONS_MAX;
/// Largest catalog of the meta service, in bytes. It fits into one message, because older clients cannot read it in pages.
///
/// The state machine enforces the limits of the catalog, also [`GRANTS_MAX`], [`INDEXES_MAX`] and [`PROTECTIONS_MAX`]: other
/// values need a new cluster version.
pub const CATALOG_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Size up to which users and tokens may fill the catalog, in bytes. The rest is for revoked certificates, indexes, tables and
/// protected timestamps, and for the names of removed entries in an update.
pub const CATALOG_USERS_BYTES_MAX: usize = 7 * 1024 * 1024;
/// Longest text of the rights of a user, and longest list of revoked certificates, in bytes.
pub const CATALOG_VALUE_BYTES_MAX: usize = 256 * 1024;
/// Most grants of one user.
pub const GRANTS_MAX: usize = 1000;
/// Most indexes.
pub const INDEXES_MAX: usize = 51;
/// Most declared tables. The state machine enforces it.
pub const TABLES_MAX: usize = 100;
/// Longest declaration of a table, in bytes.
pub const TABLE_BYTES_MAX: usize = 32 * 1024;
/// Most bytes of all declarations together. The state machine enforces it. Those of cluster version 12 cannot reach it.
pub const ALL_TABLES_BYTES_MAX: usize = 512 * 1024;
/// Most users of a cluster that has no catalog yet.
pub const USERS_MAX: usize = 64;
/// Most tokens of all users of such a cluster.
pub const TOKENS_MAX: usize = 128;
/// Most timestamps that settings protect.
pub const PROTECTIONS_MAX: usize = 100;
/// Longest name or value of a setting, in bytes.
pub const SETTING_BYTES_MAX: usize = 256;
/// Longest name of the user or the database of a PostgreSQL client, in bytes.
pub const POSTGRES_NAME_BYTES_MAX: usize = 256;
/// Longest human-readable text (error, reason, note), in bytes. It is also sent in response headers, which
/// clients limit to 16 KiB or less and in which a byte can take three.
pub const TEXT_BYTES_MAX: usize = 2 * 1024;
/// Longest address of the place of a backup, in bytes: the longest path of Linux.
pub const PLACE_BYTES_MAX: usize = 4 * 1024;
/// Longest text in which a node says what an erasure waits for, in bytes.
pub const OBSTACLE_BYTES_MAX: usize = 512;
/// Largest command in the log of the meta service, in bytes: it is sent as one message.
pub const META_COMMAND_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Largest payload of a frame or a snapshot chunk between processes: a message without its framing.
pub const PAYLOAD_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 64 * 1024;
/// Bytes of a file or state in one chunk of a snapshot.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// Size limit for a message with several frames or requests, in bytes. Without it, a burst of valid ones would
/// form a message that is too large, and the connection would break.
pub const GATHERED_BYTES_MAX: usize = 512 * 1024;
/// A message with responses of ranges is sent once it has this many bytes. A single response may exceed it.
pub const RANGE_RESPONSES_BYTES_MAX: usize = 1024 * 1024;
/// Largest response of a range, in bytes: a message without its framing.
pub const RANGE_RESPONSE_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 2048;
/// Size limit for the parts of a span in one request for an aggregate, in bytes. A single one may exceed it.
pub const PARTS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Largest partial aggregate in one message, in bytes.
pub const PARTIAL_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A message with results of an aggregate gathers pieces up to this many bytes.
pub const PIECES_BYTES_MAX: usize = 8 * 1024 * 1024;
/// A message of the public API with groups of an aggregate is sent once it has this many bytes. Clients accept
/// 4 MiB by default, and the name of the last group may be as long as a value.
pub const GROUPS_BYTES_MAX: usize = 1024 * 1024;
/// Size limit for the ranges, replicas or loads listed in one response, in bytes. The last item may exceed
/// it.
pub const LISTED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Most routes in one response of a node.
pub const ROUTES_MAX: usize = 256;
/// Descriptors in one response of a node to a recovery of the meta service.
pub const DESCRIPTORS_LISTED_MAX: usize = 500;
/// Size limit of the copy that nodes keep of the state of the meta service, without the catalog, in bytes.
pub const META_COPY_BYTES_MAX: usize = 1024 * 1024;
/// Most operations in one response.
pub const OPERATIONS_LISTED_MAX: usize = 200;
/// Most hot ranges in one response.
pub const HOT_MAX: usize = 1000;
/// Most ranges with intents in a heartbeat, and in a report for operators.
pub const WAITING_RANGES_MAX: usize = 16;
/// Most descriptors in one heartbeat.
pub const REPORTS_MAX: usize = 2000;
/// Size limit for the descriptors in one heartbeat, in bytes. The last one may exceed it.
pub const REPORTS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Size limit for the loads in one heartbeat, in bytes. The last one may exceed it.
pub const LOADS_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Most sampled keys of one range's load.
pub const SAMPLE_KEYS_MAX: usize = 512;
/// Size limit for the sampled keys of one range's load, in bytes.
pub const SAMPLE_BYTES_MAX: usize = 32 * 1024;
/// Most followers on one node that are put to sleep by one request.
pub const SLEEP_ORDERS_MAX: usize = 1000;
/// A page of a delete of a span takes no further key at this size in bytes.
pub const DELETE_PAGE_BYTES: u32 = 256 << 10;
/// The time that a move or a snapshot of `bytes` may take beyond its fixed limit: a second for each 4 MiB.
pub const fn transfer_time(bytes: u64) -> std::time::Duration {
    std::time::Duration::from_secs(bytes >> 22)
}
/// Most wakes of ranges that a node remembers for watches.
pub const WAKES_MAX: usize = 4096;
/// Most leaderships that one request between two nodes confirms.
pub const VOTE_CHECKS_MAX: usize = 1000;
/// Most ranges of which one request between two nodes asks how far their logs are replicated.
pub const REPLICATED_RANGES_MAX: usize = 1000;
/// Most ranges in one request that tells a node which columns to store.
pub const WANTED_RANGES_MAX: usize = 64;
/// Most bytes of such a request. One range takes at most half of them.
pub const WANTS_BYTES_MAX: usize = 128 * 1024;
/// Most spans in one column of the load history.
pub const LOAD_SPANS_MAX: usize = 192;
/// Most events in the load history.
pub const LOAD_EVENTS_MAX: usize = 1000;
/// Most nodes whose figures are kept for one interval of the activity history.
pub const ACTIVITY_NODES_MAX: usize = 64;
/// Most hot prefixes that are kept for one interval of the activity history.
pub const HOT_PREFIXES_MAX: usize = 8;
/// Most findings of one diagnosis.
pub const FINDINGS_MAX: usize = 12;
/// Length to which keys are cut that are only shown, in bytes.
pub const SHOWN_KEY_BYTES_MAX: usize = 48;
/// Length to which texts are cut that are kept for the load history, in bytes.
pub const SHOWN_TEXT_BYTES_MAX: usize = 512;
/// Most ranges that one heartbeat reports as no longer hosted.
pub const GONE_MAX: usize = 10_000;
/// Most ranges with unreadable replicas that one heartbeat reports and that the meta service stores per
/// node.
pub const DAMAGED_RANGES_MAX: usize = 100;
/// Most damaged files that a node repairs within a day.
pub const REPAIRED_FILES_MAX: usize = 10;
/// Size limit for the descriptors in a heartbeat response that prove replicas removed, in bytes. The last
/// one may exceed it.
pub const REMOVED_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Most descriptors in one error.
pub const ERROR_DESCRIPTORS_MAX: usize = 8;

/// How long a node works on an administrative request, such as a split or a change of members.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long its caller waits for the response: longer, so that it learns the outcome.
pub const ADMIN_RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);

/// Truncates `text` to [`TEXT_BYTES_MAX`] at a character boundary. A truncated text ends with `…`.
pub fn cut_text(text: &mut String) {
    cut_to(text, TEXT_BYTES_MAX);
}

/// Truncates `text` to `max` bytes in the same way.
pub fn cut_to(text: &mut String, max: usize) {
    const END: &str = "…";
    if text.len() > max {
        let to = max.saturating_sub(END.len());
        let at = (0..=to).rev().find(|at| text.is_char_boundary(*at));
        text.truncate(at.unwrap_or(0));
        text.push_str(END);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_truncated_one_byte_above_the_limit() {
        let mut fits = "x".repeat(TEXT_BYTES_MAX);
        cut_text(&mut fits);
        assert_eq!(fits, "x".repeat(TEXT_BYTES_MAX));
        for long in ["x".repeat(TEXT_BYTES_MAX + 1), "ß".repeat(TEXT_BYTES_MAX)] {
            let mut cut = long.clone();
            cut_text(&mut cut);
            assert!(cut.len() <= TEXT_BYTES_MAX && cut.len() > TEXT_BYTES_MAX - 4);
            assert!(cut.strip_suffix('…').is_some_and(|kept| long.starts_with(kept)));
        }
    }
}
