//! What each operation does. Those on whole rows and their deadlines are here.

use crate::op::{Deadline, ExpireIf, Presence, ValueOp};
use crate::result::{ValueError, ValueResult};
use crate::stored::{Change, Outcome, Stored, value_of};
use crate::{hash, hash_ops, string_ops};
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::{Expiry, Timestamp, ValueKind};

impl ValueOp {
    /// Evaluates the operation on the row that is visible at `now`. Never panics, whatever both contain.
    pub fn evaluate(self, row: Option<&Stored>, now: Timestamp) -> (Change, ValueResult) {
        match self.outcome(row, now) {
            Ok(outcome) => outcome,
            Err(error) => (Change::None, ValueResult::Refused(error)),
        }
    }

    fn outcome(self, row: Option<&Stored>, now: Timestamp) -> Outcome {
        match self {
            Self::Get => Ok((Change::None, old_string(row)?)),
            Self::Kind => Ok((
                Change::None,
                row.map_or(ValueResult::Absent, |row| ValueResult::Kind(row.kind)),
            )),
            Self::Length => string_ops::length(row),
            Self::GetRange { start, end } => string_ops::get_range(row, start, end),
            Self::TimeLeft => Ok((Change::None, time_to_deadline(row, now))),
            Self::ExpiryTime => Ok((Change::None, time_to_deadline(row, Timestamp::ZERO))),
            Self::Set { value, only_if, deadline, get } => {
                let holds = match only_if {
                    Presence::Any => true,
                    Presence::Absent => row.is_none(),
                    Presence::Present => row.is_some(),
                };
                let result =
                    if get { old_string(row)? } else { ValueResult::Integer(holds.into()) };
                let expires_at = match deadline {
                    Deadline::Keep => row.and_then(|row| row.expires_at),
                    Deadline::Clear => None,
                    Deadline::Set(expiry) => Some(expiry.deadline(now)),
                };
                let new = Stored { value, kind: ValueKind::String, expires_at };
                Ok((if holds { replace(row, new, now)? } else { Change::None }, result))
            }
            Self::GetDelete => Ok((delete(row), old_string(row)?)),
            Self::GetExpire(deadline) => {
                let change = match deadline {
                    Deadline::Keep => Change::None,
                    Deadline::Clear => persist(row),
                    Deadline::Set(expiry) => expire(row, expiry, ExpireIf::default(), now),
                };
                Ok((change, old_string(row)?))
            }
            Self::Delete => Ok(whether_changed(delete(row))),
            Self::Append(part) => string_ops::append(row, &part),
            Self::SetRange { offset, value } => string_ops::set_range(row, offset, &value),
            Self::Incr(by) => string_ops::incr(row, by),
            Self::IncrFloat(by) => string_ops::incr_float(row, &by),
            Self::Expire { expiry, only_if } => {
                Ok(whether_changed(expire(row, expiry, only_if, now)))
            }
            Self::Persist => Ok(whether_changed(persist(row))),
            Self::Replace(new) => {
                // Deadlines are whole milliseconds.
                let expires_at = new.expires_at.map(|at| Expiry::At(at).deadline(now));
                Ok((replace(row, Stored { expires_at, ..new }, now)?, ValueResult::Integer(1)))
            }
            Self::HashGet(fields) => hash_ops::get(row, &fields),
            Self::HashAll => hash_ops::all(row),
            Self::HashLength => hash_ops::length(row),
            Self::HashFieldLength(field) => hash_ops::field_length(row, &field),
            Self::HashSet { fields, only_new } => hash_ops::set(row, &fields, only_new),
            Self::HashDelete(fields) => hash_ops::delete(row, &fields),
            Self::HashIncr { field, by } => hash_ops::incr(row, &field, by),
            Self::HashIncrFloat { field, by } => hash_ops::incr_float(row, &field, &by),
            Self::Tally(tally) => tally.evaluate(row),
            Self::Add { by, min, max, expiry } => {
                let sum = string_ops::sum_within(row, by, min, max)?;
                let kept = row.and_then(|row| row.expires_at);
                let expires_at = kept.or_else(|| expiry.map(|expiry| expiry.deadline(now)));
                let new =
                    Stored { value: sum.to_string().into(), kind: ValueKind::String, expires_at };
                Ok((replace(row, new, now)?, ValueResult::Integer(sum)))
            }
        }
    }
}

fn old_string(row: Option<&Stored>) -> Result<ValueResult, ValueError> {
    value_of(row, ValueKind::String).map(ValueResult::of_value)
}

fn whether_changed(change: Change) -> (Change, ValueResult) {
    let result = ValueResult::Integer(i64::from(change != Change::None));
    (change, result)
}

fn time_to_deadline(row: Option<&Stored>, from: Timestamp) -> ValueResult {
    ValueResult::Integer(match row.map(|row| row.expires_at) {
        None => -2,
        Some(None) => -1,
        Some(Some(at)) => at.physical_ms().saturating_sub(from.physical_ms()) as i64,
    })
}

fn delete(row: Option<&Stored>) -> Change {
    Change::delete_if(row.is_some())
}

fn replace(row: Option<&Stored>, new: Stored, now: Timestamp) -> Result<Change, ValueError> {
    if new.kind == ValueKind::Hash {
        hash::check(&new.value)?;
    } else if new.value.len() > VALUE_BYTES_MAX {
        return Err(ValueError::ValueTooLarge);
    }
    Ok(if new.expires_at.is_some_and(|at| at <= now) { delete(row) } else { Change::Set(new) })
}

fn persist(row: Option<&Stored>) -> Change {
    match row {
        Some(row) if row.expires_at.is_some() => {
            Change::Set(Stored { expires_at: None, ..row.clone() })
        }
        _ => Change::None,
    }
}

fn expire(row: Option<&Stored>, expiry: Expiry, only_if: ExpireIf, now: Timestamp) -> Change {
    let Some(row) = row else { return Change::None };
    let new = expiry.deadline(now);
    let is_refused = match row.expires_at {
        None => only_if.xx || only_if.gt,
        Some(old) => only_if.nx || (only_if.gt && new <= old) || (only_if.lt && new >= old),
    };
    if is_refused {
        Change::None
    } else if new <= now {
        Change::Delete
    } else {
        Change::Set(Stored { expires_at: Some(new), ..row.clone() })
    }
}
