//! Operations and their bounds. The log stores them, so variants are only added, at the end.

use crate::hash;
use crate::limits::{FLOAT_BYTES_MAX, INTEGER_BYTES_MAX, ITEM_BYTES};
use crate::stored::Stored;
use crate::tally::Tally;
use bytes::Bytes;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Expiry, ValueKind};
use serde::{Deserialize, Serialize};

/// What becomes of the deadline of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deadline {
    /// It stays.
    Keep,
    /// The row no longer expires.
    Clear,
    /// It is replaced. A deadline that has passed deletes the row.
    Set(Expiry),
}

/// A condition on the existence of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// No condition.
    Any,
    /// There is no row.
    Absent,
    /// There is a row, of any type.
    Present,
}

/// Conditions for a new deadline. All that are set have to hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireIf {
    /// The row has no deadline.
    pub nx: bool,
    /// The row has a deadline.
    pub xx: bool,
    /// The row has an earlier deadline.
    pub gt: bool,
    /// The row has a later deadline, or none.
    pub lt: bool,
}

/// An operation on one row. Unless it says otherwise, it keeps the deadline, and takes an absent row for an empty
/// string, an empty hash or 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueOp {
    /// Returns the string, or `Absent`.
    Get,
    /// Returns the type, or `Absent`.
    Kind,
    /// Returns the length of the string.
    Length,
    /// Returns a part of the string. Negative positions count from its end.
    GetRange {
        /// Position of the first byte.
        start: i64,
        /// Position of the last byte.
        end: i64,
    },
    /// Returns the milliseconds until the deadline; -1 without a deadline, -2 without a row.
    TimeLeft,
    /// Returns the deadline in Unix milliseconds; -1 without a deadline, -2 without a row.
    ExpiryTime,
    /// Replaces a row of any type by a string. Returns whether the condition held.
    Set {
        /// The string.
        value: Bytes,
        /// The condition.
        only_if: Presence,
        /// Its deadline.
        deadline: Deadline,
        /// Returns the old string or `Absent` instead, and refuses a hash.
        get: bool,
    },
    /// Deletes the string. Returns it, or `Absent`.
    GetDelete,
    /// Changes the deadline of the string. Returns the string, or `Absent`.
    GetExpire(Deadline),
    /// Deletes a row of any type. Returns whether it existed.
    Delete,
    /// Appends to the string. Returns the new length.
    Append(Bytes),
    /// Overwrites a part of the string, and fills a gap with zero bytes. Returns the new length.
    SetRange {
        /// Position of the part.
        offset: u64,
        /// Its new bytes.
        value: Bytes,
    },
    /// Adds to an integer. Returns the sum.
    Incr(i64),
    /// Adds the float with this text. Returns the text of the sum.
    IncrFloat(Bytes),
    /// Sets the deadline. Returns whether the row exists and the conditions held.
    Expire {
        /// The deadline. If it has passed, the row is deleted.
        expiry: Expiry,
        /// The conditions.
        only_if: ExpireIf,
    },
    /// Removes the deadline. Returns whether there was one.
    Persist,
    /// Replaces value, type and deadline. Returns 1.
    Replace(Stored),
    /// Returns the values of these fields.
    HashGet(Vec<Bytes>),
    /// Returns the encoded hash, or `Absent`.
    HashAll,
    /// Returns the number of fields.
    HashLength,
    /// Returns the length of the value of this field, or `Absent`.
    HashFieldLength(Bytes),
    /// Sets fields, one after the other. Returns how many are new.
    HashSet {
        /// Names and values.
        fields: Vec<(Bytes, Bytes)>,
        /// Existing fields keep their values.
        only_new: bool,
    },
    /// Deletes fields, and the row with its last field. Returns how many existed.
    HashDelete(Vec<Bytes>),
    /// Adds to the integer in a field. Returns the sum.
    HashIncr {
        /// Name of the field.
        field: Bytes,
        /// The increment.
        by: i64,
    },
    /// Adds to the float in a field. Returns the text of the sum.
    HashIncrFloat {
        /// Name of the field.
        field: Bytes,
        /// Text of the increment.
        by: Bytes,
    },
    /// Adds to an integer, unless the sum would break a bound. Returns the sum. Unlike [`ValueOp::Incr`], it shares the
    /// queue of its key with the adds of transactions.
    Add {
        /// The increment.
        by: i64,
        /// The smallest allowed sum.
        min: Option<i64>,
        /// The largest allowed sum.
        max: Option<i64>,
        /// The deadline for a row that has none.
        expiry: Option<Expiry>,
    },
    /// Changes a group of a counter. Unlike all others it is a guard, and no Redis command sends it.
    Tally(Tally),
}

impl ValueOp {
    /// Whether it is a read, which never changes its row.
    pub fn is_read_only(&self) -> bool {
        matches!(
            self,
            Self::Get
                | Self::Kind
                | Self::Length
                | Self::GetRange { .. }
                | Self::TimeLeft
                | Self::ExpiryTime
                | Self::HashGet(_)
                | Self::HashAll
                | Self::HashLength
                | Self::HashFieldLength(_)
        )
    }

    /// Whether it is a read whose result depends on the time, and not only on the row.
    pub fn needs_time(&self) -> bool {
        matches!(self, Self::TimeLeft)
    }

    /// Whether it is a write that can only delete its row.
    pub fn only_removes(&self) -> bool {
        matches!(self, Self::Delete | Self::GetDelete)
    }

    /// Whether it sets or deletes its row whatever that contains, and returns no value.
    pub fn overwrites(&self) -> bool {
        match self {
            Self::Set { only_if: Presence::Any, deadline, get: false, .. } => {
                *deadline != Deadline::Keep
            }
            other => matches!(other, Self::Delete),
        }
    }

    /// Whether its result can be `Value` or `Values`.
    pub fn may_return_value(&self) -> bool {
        matches!(
            self,
            Self::Get
                | Self::GetRange { .. }
                | Self::Set { get: true, .. }
                | Self::GetDelete
                | Self::GetExpire(_)
                | Self::IncrFloat(_)
                | Self::HashGet(_)
                | Self::HashAll
                | Self::HashIncrFloat { .. }
        )
    }

    /// The deadline that it may give its row.
    pub fn expiry(&self) -> Option<Expiry> {
        match self {
            Self::Set { deadline: Deadline::Set(expiry), .. }
            | Self::GetExpire(Deadline::Set(expiry))
            | Self::Expire { expiry, .. } => Some(*expiry),
            Self::Replace(row) => row.expires_at.map(Expiry::At),
            Self::Add { expiry, .. } => *expiry,
            _ => None,
        }
    }

    /// Bytes of its values and field names, and 8 more for each of them in a list.
    pub fn argument_bytes(&self) -> usize {
        match self {
            Self::Set { value, .. }
            | Self::Append(value)
            | Self::SetRange { value, .. }
            | Self::IncrFloat(value)
            | Self::Replace(Stored { value, .. }) => value.len(),
            Self::HashFieldLength(field) | Self::HashIncr { field, .. } => field.len(),
            Self::HashIncrFloat { field, by } => field.len() + by.len(),
            Self::Add { .. } => 3 * size_of::<i64>(),
            Self::Tally(tally) => tally.argument_bytes(),
            Self::HashGet(fields) | Self::HashDelete(fields) => {
                fields.iter().map(|field| ITEM_BYTES + field.len()).sum()
            }
            Self::HashSet { fields, .. } => {
                fields.iter().map(|(field, value)| 2 * ITEM_BYTES + field.len() + value.len()).sum()
            }
            Self::Get
            | Self::Kind
            | Self::Length
            | Self::GetRange { .. }
            | Self::TimeLeft
            | Self::ExpiryTime
            | Self::GetDelete
            | Self::GetExpire(_)
            | Self::Delete
            | Self::Incr(_)
            | Self::Expire { .. }
            | Self::Persist
            | Self::HashAll
            | Self::HashLength => 0,
        }
    }

    /// Length of the longest value that it can write, including what it keeps of the old one.
    pub fn written_bytes_max(&self) -> usize {
        match self {
            Self::Set { value, .. } | Self::Replace(Stored { value, .. }) => value.len(),
            Self::Incr(_) | Self::Add { .. } => INTEGER_BYTES_MAX,
            Self::IncrFloat(_) => FLOAT_BYTES_MAX,
            Self::Tally(tally) => tally.written_bytes_max(),
            Self::Append(_)
            | Self::SetRange { .. }
            | Self::GetExpire(_)
            | Self::Expire { .. }
            | Self::Persist => VALUE_BYTES_MAX,
            Self::HashSet { .. }
            | Self::HashDelete(_)
            | Self::HashIncr { .. }
            | Self::HashIncrFloat { .. } => HASH_BYTES_MAX,
            Self::Get
            | Self::Kind
            | Self::Length
            | Self::GetRange { .. }
            | Self::TimeLeft
            | Self::ExpiryTime
            | Self::GetDelete
            | Self::Delete
            | Self::HashGet(_)
            | Self::HashAll
            | Self::HashLength
            | Self::HashFieldLength(_) => 0,
        }
    }

    /// Its name, for dumps and messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Kind => "kind",
            Self::Length => "length",
            Self::GetRange { .. } => "get_range",
            Self::TimeLeft => "time_left",
            Self::ExpiryTime => "expiry_time",
            Self::Set { .. } => "set",
            Self::GetDelete => "get_delete",
            Self::GetExpire(_) => "get_expire",
            Self::Delete => "delete",
            Self::Append(_) => "append",
            Self::SetRange { .. } => "set_range",
            Self::Incr(_) => "incr",
            Self::IncrFloat(_) => "incr_float",
            Self::Expire { .. } => "expire",
            Self::Persist => "persist",
            Self::Replace(_) => "replace",
            Self::HashGet(_) => "hash_get",
            Self::HashAll => "hash_all",
            Self::HashLength => "hash_length",
            Self::HashFieldLength(_) => "hash_field_length",
            Self::HashSet { .. } => "hash_set",
            Self::HashDelete(_) => "hash_delete",
            Self::HashIncr { .. } => "hash_incr",
            Self::HashIncrFloat { .. } => "hash_incr_float",
            Self::Add { .. } => "bounded_incr",
            Self::Tally(_) => "tally",
        }
    }

    /// Refuses an operation that is too large to be encoded, or that would store a malformed hash. What else
    /// can be wrong is a result, because the state of the row decides which error it is.
    pub fn validate(&self) -> Result<(), String> {
        let bytes = self.argument_bytes();
        if bytes > VALUE_BYTES_MAX {
            let name = self.name();
            return Err(format!(
                "the arguments of {name} have {bytes} bytes: at most {VALUE_BYTES_MAX} are allowed"
            ));
        }
        match self {
            Self::Replace(Stored { value, kind: ValueKind::Hash, .. }) => {
                hash::check(value).map_err(|error| error.to_string())
            }
            Self::Tally(tally) => tally.validate(),
            _ => Ok(()),
        }
    }
}
