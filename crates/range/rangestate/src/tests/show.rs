//! Formats the output of a script.

use crate::command::{NotApplied, OpResult, RangeReply, WriteReply};
use crate::ops::{Dump, Op};
use crate::txn::{GuardFailure, StepReply, TxnOutcome};
use isotherm_types::{RangeDescriptor, RowChange, Timestamp, ValueKind};
use isotherm_values::{ValueResult, hash};

pub fn bytes(value: &[u8]) -> String {
    match value {
        [] => "\"\"".to_owned(),
        [first, rest @ ..] if value.len() > 20 && value.starts_with(rest) => {
            format!("{}*{}", first.escape_ascii(), value.len())
        }
        _ => value.escape_ascii().to_string(),
    }
}

fn optional(value: Option<&[u8]>) -> String {
    value.map_or_else(|| "-".to_owned(), bytes)
}

pub fn typed(value: Option<&[u8]>, kind: ValueKind) -> String {
    let (Some(value), ValueKind::Hash) = (value, kind) else { return optional(value) };
    let fields =
        hash::fields(value).map(|(name, value)| format!("{}={}", bytes(name), bytes(value)));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(" "))
}

pub fn change(change: &RowChange) -> String {
    let old = typed(change.old.as_deref(), change.old_kind);
    let new = typed(change.new.as_deref(), change.new_kind);
    format!("  {}: {old} -> {new} @{}", bytes(&change.key), change.ts.physical_ms())
}

pub fn op(op: &Op) -> String {
    let Dump { kind, value } = op.dump();
    let (value, since, size) = (optional(value.as_deref()), op.since(), op.size_bytes());
    let space = if op.bounds().frees_disk_space { "frees" } else { "needs" };
    format!("version {since}, size {size}, {space} disk space, dump: {kind} {value}")
}

fn op_result(result: &OpResult) -> String {
    match result {
        OpResult::Put => "put".to_owned(),
        OpResult::Deleted { existed: true } => "deleted".to_owned(),
        OpResult::Deleted { existed: false } => "not deleted".to_owned(),
        OpResult::Cas { applied: true, current: None } => "applied".to_owned(),
        OpResult::Cas { applied: false, current } => {
            format!("failed (found {})", optional(current.as_deref()))
        }
        OpResult::CasLost => "failed (value forgotten)".to_owned(),
        OpResult::Incr { value } => value.to_string(),
        OpResult::Refused { reason } => format!("refused ({reason:?})"),
        OpResult::Earlier { ts, result } => {
            format!("{} (from @{})", op_result(result), ts.physical_ms())
        }
        OpResult::Got { value, expires_at } => {
            format!("got {}{}", optional(value.as_deref()), until(*expires_at))
        }
        OpResult::Value(result) => match &**result {
            ValueResult::Integer(number) => number.to_string(),
            ValueResult::Value(value) => format!("got {}", bytes(value)),
            other => format!("{other:?}"),
        },
        OpResult::Txn(reply) => step_reply(reply),
        other => format!("{other:?}"),
    }
}

pub fn until(deadline: Option<Timestamp>) -> String {
    deadline.map_or_else(String::new, |at| format!(" until @{}", at.physical_ms()))
}

fn step_reply(reply: &StepReply) -> String {
    let failed = |GuardFailure { number, reason }: &GuardFailure| {
        format!("guard {number} failed ({reason:?})")
    };
    let (what, results) = match reply {
        StepReply::Prepared { before } => return format!("prepared{}", until(*before)),
        StepReply::GuardFailed(failure) | StepReply::GuardSaw(failure, _) => {
            return failed(failure);
        }
        StepReply::Decided { outcome, results } => match outcome {
            TxnOutcome::Committed { attempt, at } => {
                (format!("{} committed @{}", attempt.1, at.ts.physical_ms()), results)
            }
            TxnOutcome::Failed(failure) => return format!("settled: {}", failed(failure)),
            TxnOutcome::Mismatch => ("mismatch".to_owned(), results),
            TxnOutcome::Aborted => ("aborted".to_owned(), results),
        },
        StepReply::Resolved { results } => ("resolved".to_owned(), results),
        other => return format!("{other:?}"),
    };
    results.iter().fold(what, |line, (_, result)| format!("{line}, {}", op_result(result)))
}

fn write_reply(reply: &WriteReply) -> String {
    if let WriteReply::Blocked(conflict) = reply {
        return format!("blocked on {} by {}", bytes(&conflict.key), conflict.oldest.unwrap().1);
    }
    let WriteReply::Done(outcome) = reply else { return format!("{reply:?}") };
    let results: Vec<String> = outcome.results.iter().map(op_result).collect();
    format!("@{}.{} {}", outcome.ts.physical_ms(), outcome.index, results.join(", "))
}

fn range(range: &RangeDescriptor) -> String {
    format!("{} {} epoch {}", range.id, range.span, range.epoch.version)
}

pub fn reply(reply: &RangeReply) -> Vec<String> {
    let line = match reply {
        RangeReply::Writes(replies) => return replies.iter().map(write_reply).collect(),
        RangeReply::Split(ranges) => return ranges.iter().map(range).collect(),
        RangeReply::Merge { descriptor, absorbed: false } => range(descriptor),
        RangeReply::Merge { descriptor, absorbed: true } => range(descriptor) + ", absorbed",
        RangeReply::Raised(version) => format!("version {version}"),
        RangeReply::NotApplied(NotApplied::StaleVersion(now)) => {
            format!("not applied: the range is {}", range(now))
        }
        RangeReply::NotApplied(NotApplied::Refused(why)) => format!("not applied: {why}"),
        other => format!("{other:?}"),
    };
    vec![line]
}
