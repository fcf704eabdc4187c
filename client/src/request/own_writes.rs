//! What a key will contain after the buffered actions of an interactive transaction. Follows the rules by which ranges
//! apply them.

use super::action::{Action, Kind};
use super::types::Entry;
use bytes::Bytes;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Timestamp, ValueKind};
use isotherm_values::{Change, Stored};

/// Stands for the commit timestamp, and for deadlines that count from it.
const LATER: Timestamp = Timestamp::MAX;

/// Whether the row after `action` is independent of the row before it.
pub(super) fn overwrites(action: &Action) -> bool {
    matches!(action.kind, Kind::Write(Write::Put { .. } | Write::Delete { .. }))
}

/// The row after `action`, for a transaction that reads at `now`. Guards are left to the commit.
pub(super) fn apply(row: Option<Entry>, action: &Action, now: Timestamp) -> Option<Entry> {
    let deadline = action.expiry.map(|expiry| match expiry {
        Expiry::AfterMs(_) => LATER,
        Expiry::At(_) => expiry.deadline(now),
    });
    let typed = |value: Bytes, kind: ValueKind, expires_at: Option<Timestamp>| {
        expires_at.is_none_or(|at| now < at).then_some(Entry { value, ts: LATER, expires_at, kind })
    };
    let written = |value, expires_at| typed(value, ValueKind::String, expires_at);
    let kind = row.as_ref().map_or(ValueKind::String, |row| row.kind);
    let current = row.as_ref().map(|row| row.value.clone());
    let old_deadline = row.as_ref().and_then(|row| row.expires_at);
    match &action.kind {
        Kind::Write(Write::Put { value, .. }) => written(value.clone(), deadline),
        Kind::Write(Write::Delete { .. }) => None,
        Kind::Write(Write::Cas { expected, value, .. }) if *expected == current => {
            written(value.clone(), deadline)
        }
        Kind::Write(Write::CasRemove { expected, .. }) => row.filter(|_| *expected != current),
        Kind::Write(Write::RemoveVersion { ts, .. }) => row.filter(|row| row.ts != *ts),
        Kind::Write(Write::Incr { .. }) | Kind::Add { .. } if kind != ValueKind::String => row,
        Kind::Write(Write::Incr { by, .. }) | Kind::Add { by, .. } => {
            match current.as_deref().map_or(Some(0), integer).and_then(|n| n.checked_add(*by)) {
                Some(sum) => written(Bytes::from(sum.to_string()), old_deadline.or(deadline)),
                None => row,
            }
        }
        Kind::SetExpiry(_) if deadline != old_deadline => typed(current?, kind, deadline),
        Kind::Value(_, op) => {
            let stored = current.map(|value| Stored { value, kind, expires_at: old_deadline });
            match (**op).clone().evaluate(stored.as_ref(), now).0 {
                Change::None => row,
                Change::Set(new) => typed(new.value, new.kind, new.expires_at),
                Change::Delete => None,
            }
        }
        Kind::Write(Write::Cas { .. })
        | Kind::SetExpiry(_)
        | Kind::Get(_)
        | Kind::CheckAbsent(_)
        | Kind::CheckWrittenAt(..)
        | Kind::CheckValue(..) => row,
    }
}

fn integer(value: &[u8]) -> Option<i64> {
    std::str::from_utf8(value).ok()?.parse().ok()
}
