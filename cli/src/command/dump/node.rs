//! The directory of a node.

use super::{Object, unreadable};
use crate::args::{Dump, Global};
use crate::command::admin::parse_id;
use crate::failure::{Failure, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat, digits};
use isotherm_rangestore::inspect::{
    NodeFiles, Preview, StoredEntry, StoredLock, StoredOp, StoredReplica, StoredValue,
};
use isotherm_storage::inspect::ReadOnlyDir;
use isotherm_types::{RangeId, ValueKind};
use serde_json::{Value, json};

const REPLICA_HEADER: [&str; 10] =
    ["RANGE", "REPLICA", "START", "END", "EPOCH", "APPLIED", "LOG", "PURGED", "VOTE", "NOTES"];

/// Adds the replicas to `object`, or prints them as a table.
pub fn dump(
    global: &Global,
    args: &Dump,
    dir: &ReadOnlyDir,
    object: &mut Object,
) -> Result<(), Failure> {
    let range = args.range.as_deref().map(range_id).transpose()?;
    let files = NodeFiles::open(dir).map_err(|error| unreadable(&error))?;
    let log_damage = files.check_log().err().map(|error| error.to_string());
    let safe_point = files.safe_point().map_err(|error| unreadable(&error))?;
    let mut keys = files.replicas().map_err(|error| unreadable(&error))?;
    if let Some(range) = range {
        keys.retain(|key| key.range == range);
        if keys.is_empty() {
            let dir = dir.path().display();
            return Err(Failure::new(NOT_FOUND, format!("{dir} has no replica of {range}")));
        }
    }
    let total = keys.len();
    let replicas: Vec<_> =
        keys.into_iter().take(args.limit).map(|key| files.replica(key)).collect();
    match global.format() {
        OutputFormat::Table => {
            if let Some(damage) = log_damage {
                output::line(&format!("DAMAGED LOG: {damage}"))?;
            }
            if let Some(safe_point) = safe_point {
                output::line(&format!("safe point: {safe_point}"))?;
            }
            output::line("")?;
            let rows = replicas.iter().map(|replica| replica_row(global, replica));
            output::table(&REPLICA_HEADER, rows.collect())?;
            if total > replicas.len() {
                let more = total - replicas.len();
                output::line(&format!("and {more} more: see --limit and --range"))?;
            }
        }
        OutputFormat::Json => {
            let all = replicas.iter().map(|replica| replica_json(global, replica));
            object.insert("log_damage".to_owned(), log_damage.into());
            object.insert("safe_point".to_owned(), safe_point.map(|ts| digits(ts.get())).into());
            object.insert("replicas_total".to_owned(), total.into());
            object.insert("replicas".to_owned(), all.collect());
        }
    }
    // Removed replicas of the range come before the present one.
    match replicas.last() {
        Some(replica) if range.is_some() => content(global, args, &files, replica, object),
        _ => Ok(()),
    }
}

fn range_id(text: &str) -> Result<RangeId, Failure> {
    let wrong = || Failure::usage(format!("{text:?} is not a range's id, such as r7"));
    parse_id(text).ok_or_else(wrong)
}

/// Adds the last log entries and the first rows, intents and transaction records of a replica to `object`, or prints them.
fn content(
    global: &Global,
    args: &Dump,
    files: &NodeFiles,
    replica: &StoredReplica,
    object: &mut Object,
) -> Result<(), Failure> {
    let entries = files.last_entries(replica.key, args.limit);
    let entries = entries.map_err(|error| {
        Failure::new(UNEXPECTED, format!("the log of {} is unreadable: {error}", replica.key.range))
    })?;
    let span = replica.descriptor.as_ref().map(|descriptor| &descriptor.span);
    let rows = span.map_or(Ok(Vec::new()), |span| files.first_rows(span, args.limit));
    let rows = rows.map_err(|error| unreadable(&error))?;
    let locks = span.map_or(Ok(Vec::new()), |span| files.first_locks(span, args.limit));
    let locks = locks.map_err(|error| unreadable(&error))?;
    match global.format() {
        OutputFormat::Json => {
            let entries = entries.iter().map(|entry| entry_json(global, args, entry));
            object.insert("entries".to_owned(), entries.collect());
            let rows = rows.iter().map(|row| value_json(global, args, row));
            object.insert("rows".to_owned(), rows.collect());
            let locks = locks.iter().map(|lock| lock_json(global, lock));
            object.insert("locks".to_owned(), locks.collect());
            Ok(())
        }
        OutputFormat::Table => {
            output::line("")?;
            let header = ["INDEX", "TERM", "KIND", "TIMESTAMP", "OPS", "BYTES", "OPERATIONS"];
            let entries = entries.iter().map(|entry| entry_row(global, args, entry));
            output::table(&header, entries.collect())?;
            output::line("")?;
            let columns = if args.values { 4 } else { 3 };
            let mut header = ["KEY", "TIMESTAMP", "BYTES", "VALUE"][..columns].to_vec();
            let has_deadlines = rows.iter().any(|row| row.expires_at.is_some());
            header.extend(has_deadlines.then_some("EXPIRES"));
            let rows = rows.iter().map(|row| {
                let mut cells = value_row(global, row)[..columns].to_vec();
                cells.extend(has_deadlines.then(|| or_dash(row.expires_at)));
                cells
            });
            output::table(&header, rows.collect())?;
            print_locks(global, &locks)
        }
    }
}

fn print_locks(global: &Global, locks: &[StoredLock]) -> Result<(), Failure> {
    if locks.is_empty() {
        return Ok(());
    }
    let row = |lock: &StoredLock| {
        vec![
            global.encoding().show(&lock.key),
            lock.kind.to_owned(),
            or_dash(lock.ts),
            or_dash(lock.attempt.as_ref()),
            or_dash(lock.primary.as_ref().map(|primary| global.encoding().show(primary))),
        ]
    };
    output::line("")?;
    output::table(
        &["KEY", "KIND", "TIMESTAMP", "ATTEMPT", "FIRST KEY"],
        locks.iter().map(row).collect(),
    )
}

fn lock_json(global: &Global, lock: &StoredLock) -> Value {
    let mut object = Object::new();
    global.encoding().field(&mut object, "key", &lock.key);
    object.insert("kind".to_owned(), lock.kind.into());
    object.insert("ts".to_owned(), lock.ts.map(|ts| digits(ts.get())).into());
    object.insert("attempt".to_owned(), lock.attempt.clone().into());
    if let Some(primary) = &lock.primary {
        global.encoding().field(&mut object, "home", primary);
    }
    object.into()
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn replica_row(global: &Global, replica: &StoredReplica) -> Vec<String> {
    let bound = |key: &[u8], none: &str| {
        if key.is_empty() { none.to_owned() } else { global.encoding().show(key) }
    };
    let d = replica.descriptor.as_ref();
    let log = match (replica.first_index, replica.last) {
        (Some(first), Some(last)) => format!("{first} to {last}"),
        _ => "-".to_owned(),
    };
    let vote = replica.vote.map(|vote| format!("{} (term {})", vote.replica, vote.term));
    let notes = [
        replica.tombstone.map(|phase| format!("removed, data {phase}")),
        replica.lossy.map(str::to_owned),
        replica.frozen_into.map(|into| format!("frozen for {into}")),
        replica.is_installing.then(|| "installing a snapshot".to_owned()),
        replica.has_creation.then(|| "created by its leader".to_owned()),
    ];
    let unreadable = replica.unreadable.iter().map(|what| format!("unreadable {what}"));
    let notes: Vec<_> = notes.into_iter().flatten().chain(unreadable).collect();
    vec![
        replica.key.range.to_string(),
        replica.key.replica.to_string(),
        d.map_or("-".to_owned(), |d| bound(d.span.start(), "-inf")),
        d.map_or("-".to_owned(), |d| bound(d.span.end(), "+inf")),
        or_dash(d.map(|d| d.epoch)),
        or_dash(replica.applied),
        log,
        or_dash(replica.purged.map(|id| id.index)),
        or_dash(vote),
        notes.join("; "),
    ]
}

fn replica_json(global: &Global, replica: &StoredReplica) -> Value {
    let mut object = Object::new();
    object.insert("range".to_owned(), replica.key.range.get().into());
    object.insert("replica".to_owned(), replica.key.replica.get().into());
    if let Some(d) = &replica.descriptor {
        global.encoding().field(&mut object, "start", d.span.start());
        global.encoding().field(&mut object, "end", d.span.end());
        let epoch = json!({"version": d.epoch.version, "conf_ver": d.epoch.conf_ver});
        object.insert("epoch".to_owned(), epoch);
    }
    let records = json!({
        "applied": replica.applied,
        "applied_ts": digits(replica.applied_ts.get()),
        "cluster_version": replica.version.map(|version| version.0),
        "first_index": replica.first_index,
        "last": replica.last,
        "committed": replica.committed,
        "purged": replica.purged,
        "vote": replica.vote,
        "tombstone": replica.tombstone,
        "lossy": replica.lossy,
        "frozen_into": replica.frozen_into.map(|into| into.get()),
        "has_creation": replica.has_creation,
        "is_installing": replica.is_installing,
        "unreadable": replica.unreadable,
    });
    if let Value::Object(records) = records {
        object.extend(records);
    }
    object.into()
}

fn shown(global: &Global, value: &Preview) -> String {
    let cut = if value.is_cut() { "…" } else { "" };
    format!("{}{cut}", global.encoding().show(&value.start))
}

fn entry_row(global: &Global, args: &Dump, entry: &StoredEntry) -> Vec<String> {
    let op = |StoredOp { kind, key, value }: &StoredOp| {
        let key = global.encoding().show(key);
        match value.as_ref().filter(|_| args.values) {
            Some(value) => format!("{kind} {key} = {}", shown(global, value)),
            None => format!("{kind} {key}"),
        }
    };
    let mut ops: Vec<_> = entry.first_ops.iter().map(op).collect();
    if entry.ops > ops.len() {
        ops.push(format!("{} more", entry.ops - ops.len()));
    }
    ops.extend(entry.error.clone());
    vec![
        entry.id.index.to_string(),
        entry.id.term.to_string(),
        entry.kind.to_owned(),
        or_dash(entry.ts),
        entry.ops.to_string(),
        entry.bytes.to_string(),
        ops.join(", "),
    ]
}

/// Adds the beginning of a value, and its size.
fn add_value(global: &Global, args: &Dump, object: &mut Object, value: &Preview) {
    object.insert("bytes".to_owned(), value.bytes.into());
    if args.values {
        global.encoding().field(object, "value", &value.start);
    }
}

fn entry_json(global: &Global, args: &Dump, entry: &StoredEntry) -> Value {
    let op = |op: &StoredOp| {
        let mut object = Object::new();
        object.insert("kind".to_owned(), op.kind.into());
        global.encoding().field(&mut object, "key", &op.key);
        if let Some(value) = &op.value {
            add_value(global, args, &mut object, value);
        }
        Value::from(object)
    };
    json!({
        "index": entry.id.index,
        "term": entry.id.term,
        "kind": entry.kind,
        "ts": entry.ts.map(|ts| digits(ts.get())),
        "ops": entry.ops,
        "bytes": entry.bytes,
        "first_ops": entry.first_ops.iter().map(op).collect::<Vec<_>>(),
        "error": entry.error,
    })
}

fn value_row(global: &Global, row: &StoredValue) -> Vec<String> {
    let value = row.value.as_ref();
    vec![
        global.encoding().show(&row.key),
        row.ts.to_string(),
        value.map_or("deleted".to_owned(), |value| value.bytes.to_string()),
        value.map_or(String::new(), |value| shown(global, value)),
    ]
}

fn value_json(global: &Global, args: &Dump, row: &StoredValue) -> Value {
    let mut object = Object::new();
    global.encoding().field(&mut object, "key", &row.key);
    object.insert("ts".to_owned(), digits(row.ts.get()));
    object.insert("is_deleted".to_owned(), row.value.is_none().into());
    if row.kind != ValueKind::String {
        object.insert("type".to_owned(), row.kind.as_str().into());
    }
    if let Some(deadline) = row.expires_at {
        object.insert("expires_at".to_owned(), digits(deadline.get()));
    }
    if let Some(value) = &row.value {
        add_value(global, args, &mut object, value);
    }
    object.into()
}
