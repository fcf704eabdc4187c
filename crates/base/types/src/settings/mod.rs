//! The settings of a cluster, each with its name, default, parser and help text.
//!
//! The meta service stores the values as text, and every response to a heartbeat contains them. Both sides read
//! them through the keys in this file: `MERGE_SIZE.get(&values)` is a number of bytes.

mod key;
mod value;

pub use key::{Definition, Setting, Values};
pub use value::{DURATION_MAX, ReadConfirm};

use crate::limits::ORDINARY_SETTINGS_MAX;
use crate::redis_settings::{DATABASES, RedisSettings, ScriptAccess};
use bytes::Bytes;
use std::time::{Duration, SystemTime};
use value::{
    boolean, duration, duration_or_off, hibernation, latency, millis, number, replicas, rfc3339,
    size, text, time, zone,
};

/// Defines a [`Setting`] for each entry, and lists it in [`DEFINITIONS`].
macro_rules! settings {
    ($($key:ident: $type:ty {
        name: $name:literal, default: $default:literal, parse: $parse:expr, help: $help:literal,
    })*) => {
        $(
            #[doc = $help]
            pub const $key: Setting<$type> = Setting { name: $name, default: $default, parse: $parse };
        )*

        /// All settings, in the order in which the meta service lists them.
        pub const DEFINITIONS: &[Definition] = &[$(
            Definition { name: $name, default: $default, help: $help, check: |value| $key.parse(value).map(drop) }
        ),*];
    };
}

settings! {
    AUDIT_PREFIXES: String {
        name: "audit.prefixes",
        default: "",
        parse: text,
        help: "Every request for keys with these prefixes is recorded in the audit log: prefixes separated by commas, \
               with %2C for a comma and %FF for the byte 255. Needs certificates.",
    }
    BACKUP_LAST: Option<SystemTime> {
        name: "backup.last",
        default: "",
        parse: |value| rfc3339(value).map_err(|e| e.to_string()),
        help: "Time of the rows in the newest complete backup of all keys, for the alert about its age. Backups set it; \
               empty it if the cluster is not backed up any more. An RFC 3339 time in UTC.",
    }
    BALANCE_TOLERANCE: f64 {
        name: "balance.tolerance",
        default: "0.1",
        parse: |value| number(value, 0.02..=1.0),
        help: "How far the load of a node may be from the mean before something moves, as a share \
               of the mean; from 0.02 to 1.",
    }
    CERTIFICATE_REVOKED: String {
        name: "certificate.revoked",
        default: "",
        parse: text,
        help: "Clients and administrators with these names in their certificates are refused: names \
               separated by commas.",
    }
    EXPIRY_CONFIRMED_TIME: Option<SystemTime> {
        name: "expiry.confirmed_time",
        default: "",
        parse: time,
        help: "Confirms a clock that is further ahead than `expiry.downtime_max`: timestamps jump to it if it is within \
               an hour of this time, and rows expire accordingly. An RFC 3339 time in UTC.",
    }
    EXPIRY_DOWNTIME_MAX: Option<Duration> {
        name: "expiry.downtime_max",
        // Longer than a night, and shorter than the error of a wrong date.
        default: "20h",
        parse: duration_or_off,
        help: "If `expiry.in_use` is true and the meta service starts with a clock that is further ahead of its last \
               timestamp, it waits until the clock is corrected or confirmed; from 1s to 30d, or `off`.",
    }
    EXPIRY_IN_USE: bool {
        name: "expiry.in_use",
        default: "false",
        parse: boolean,
        help: "Whether rows may have deadlines. Nodes set it to `true` before they write the first one, and it stays so.",
    }
    HISTORY_BEGINS: u64 {
        name: "history.begins",
        default: "0",
        parse: |value| value.parse().map_err(|_| format!("{value:?} is not a timestamp")),
        help: "No watch can continue from before this timestamp. The cluster sets it when it is founded, and when a \
               recovery may have lost writes. After a recovery, no earlier time can be read or backed up either.",
    }
    HISTORY_BEGINS_ACKNOWLEDGED: u64 {
        // Older commands keep the settings that begin with `history.begins` out of their backups.
        name: "history.begins_acknowledged",
        default: "0",
        parse: |value| value.parse().map_err(|_| format!("{value:?} is not a timestamp")),
        help: "The timestamp of the last `recover acknowledge`, which the cluster sets. A backup between `history.begins` \
               and this may lack rows that were restored afterwards.",
    }
    HISTORY_RETENTION: Duration {
        name: "history.retention",
        default: "10m",
        parse: duration,
        help: "How long overwritten and deleted values can still be read at their time, such as \
               `10m` or `1h 30m`; from 1s to 30d. Reads that take longer hold them themselves.",
    }
    LEADERS_ZONE: Option<String> {
        name: "leaders.zone",
        default: "",
        parse: zone,
        help: "The zone in which the leaders of written ranges and the meta leader gather, as long as its nodes can \
               carry the load. If this is empty, they gather where most requests enter.",
    }
    MERGE_AFTER_MS: u64 {
        name: "merge.after",
        default: "5m",
        parse: millis,
        help: "How long two neighbours must have been cold before they become one; from 1s to 30d.",
    }
    MERGE_COLD_CORES: f64 {
        name: "merge.cold_cores",
        default: "0.01",
        parse: |value| number(value, 0.0..=1.0),
        help: "A range that costs its leader less than this many cores is cold; from 0 to 1. With 0 \
               nothing is merged.",
    }
    MERGE_SIZE: u64 {
        name: "merge.size",
        default: "64MiB",
        parse: size,
        help: "Cold neighbours that would be larger than this together stay two; at least 1MiB. Unless \
               this is set, it grows with the limit for splits.",
    }
    QUERY_LOG_AFTER: Option<Duration> {
        name: "query.log_after",
        default: "10s",
        parse: duration_or_off,
        help: "A SQL statement or an aggregate that took this long is logged with its user and text; from 1s to 30d, \
               or `off`.",
    }
    QUERY_TIME_MAX: Option<Duration> {
        name: "query.time_max",
        default: "off",
        parse: duration_or_off,
        help: "A SQL statement or an aggregate fails after this time, which includes its waits; from 1s to 30d, or `off`.",
    }
    QUERY_USER_SHARE: f64 {
        name: "query.user_share",
        default: "1",
        parse: |value| number(value, 0.05..=1.0),
        help: "The share that one user may take of a node's 16 permits for queries, and of their queue; from 0.05 \
               to 1. Needs certificates.",
    }
    REPLICA_DEAD_AFTER_MS: u64 {
        name: "replica.dead_after",
        default: "5m",
        parse: millis,
        help: "A node that was silent this long is given up: its replicas are rebuilt on other nodes; \
               from 1s to 30d.",
    }
    HEALTH_SLOW_ABOVE: Duration {
        name: "health.slow_above",
        default: "50ms",
        parse: latency,
        help: "A process loses its leaders if its round trips or syncs take longer than this, and three times \
               as long as those of the others; from 1ms to 1m.",
    }
    SCHEDULER_ENABLED: bool {
        name: "scheduler.enabled",
        default: "true",
        parse: boolean,
        help: "Whether ranges split, merge and move by themselves: `true` or `false`. Moves that were \
               ordered by hand are carried out in any case.",
    }
    SPLIT_HOT_CORES: Option<f64> {
        name: "split.hot_cores",
        default: "0.25",
        parse: |value| (!value.is_empty()).then(|| number(value, 0.001..=64.0)).transpose(),
        help: "A range that costs its leader more than this many cores is hot (more than that share \
               of what the node may use, if that is less than one core); from 0.001 to 64. By default \
               a hot range is split only for a predicted gain. Once this is set, being hot is enough \
               unless the split cuts many transactions or lowers the rate, and warm ranges do not merge; \
               an empty value restores the default. A key whose reads would cost as much is read through \
               all nodes.",
    }
    SPLIT_SIZE: Option<u64> {
        name: "split.size",
        default: "256MiB",
        parse: |value| (!value.is_empty()).then(|| size(value)).transpose(),
        help: "A range whose newest rows are larger on disk is cut in two; at least 1MiB. Unless this is set, \
               the limit grows with the data, from split.first_size on. An empty value restores that.",
    }
    SPLIT_FIRST_SIZE: u64 {
        name: "split.first_size",
        default: "256MiB",
        parse: size,
        help: "Unless split.size is set, a range is cut in two at a 16th of the data of a node, but at least at \
               this size and at most at 16 times as much; at least 1MiB.",
    }
    RANGE_HIBERNATE_AFTER: Option<Duration> {
        name: "range.hibernate_after",
        default: "5s",
        parse: hibernation,
        help: "Ranges without requests for this long sleep and cost nothing. The next request wakes its \
               range and waits for one more round of a quorum; from 50ms to 1h, or `off`.",
    }
    READ_CONFIRM: ReadConfirm {
        name: "read.confirm",
        default: "quorum",
        parse: str::parse,
        help: "How a leader confirms that it leads before a read or a timestamp: `quorum` asks a quorum \
               each time, and needs no clock. `lease` saves that round trip, but trusts that monotonic \
               clocks drift by less than 20 % and are not stopped with a virtual machine.",
    }
    REDIS_PREFIXES: [Bytes; DATABASES] {
        name: "redis.prefixes",
        default: "",
        parse: |value| RedisSettings::parse(value, ScriptAccess::Off).map(|parsed| parsed.prefixes),
        help: "Prefixes of the rows of Redis databases, such as `0=cache/,1=quota/`, with %2C for a comma. Any other \
               database N has `redis/N/`, and no prefix may begin with another. A change moves no rows, and \
               `FLUSHDB` deletes all rows with the prefix.",
    }
    REDIS_SCRIPTS: ScriptAccess {
        name: "redis.scripts",
        default: "false",
        parse: str::parse,
        help: "Which Redis clients may run Lua scripts inside of the nodes: `true` for all, `false` for none, or \
               `full-rights` for those that may write all data. A new cluster sets it to `full-rights`.",
    }
    REPLICA_COUNT: usize {
        name: "replica.count",
        default: "3",
        parse: replicas,
        help: "Replicas of each range, at most one per node: 1, 3 or 5. The scheduler adds or removes \
               replicas, and `isotherm status` shows the progress. Until it is set, the number is that \
               of `--replicas` when the cluster was created.",
    }
}

const _: () = assert!(DEFINITIONS.len() <= ORDINARY_SETTINGS_MAX);
