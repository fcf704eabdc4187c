//! Turns the results of a command's operations into its reply.

use super::errors::refusal;
use super::{pattern, subsequence};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::ValueKind;
use isotherm_types::limits::HASH_BYTES_MAX;
use isotherm_values::{ValueError, ValueResult, hash};

/// Most fields that `HRANDFIELD` draws with repetition.
const DRAWS_MAX: u64 = 10_000;

/// The form of a reply. A refused operation makes it an error, unless stated otherwise.
#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    /// The result as it is.
    Plain,
    /// The same, but in a `MULTI` block a refusal cancels the block.
    Guard,
    /// `OK`, or null if the condition of the write did not hold.
    Written,
    /// Always `OK`.
    Done,
    /// The sum of the integers.
    Sum,
    /// The number of results that are not absent.
    Present,
    /// An array of values, with null for keys that hold no string.
    Strings,
    /// The name of the type.
    Type,
    /// Milliseconds rounded to seconds. Negative codes stay.
    Seconds,
    /// The value of the one field that was asked for.
    Field,
    /// A hash as a map.
    Hash,
    /// The names of its fields.
    Names,
    /// The values of its fields.
    Values,
    /// The fields that match a pattern, as the last page of a scan.
    HashPage(Option<Bytes>),
    /// The name of a random field.
    RandomName,
    /// Random fields.
    RandomFields {
        /// How many. If negative, fields can repeat.
        count: i64,
        /// Whether each name is followed by its value.
        with_values: bool,
        /// Whether a name and its value form an array, as in RESP3.
        nested: bool,
    },
    /// The longest common subsequence of two strings, with the options of `LCS`.
    Subsequence(Vec<Bytes>),
    /// A bad argument that Redis reports only after it has looked at the type of the key.
    Invalid {
        /// The type that the command needs.
        kind: ValueKind,
        /// The reply for a key of that type.
        error: Box<Reply>,
        /// The reply for an absent key.
        absent: Box<Reply>,
    },
}

impl Shape {
    pub(super) fn invalid(kind: ValueKind, error: Reply, absent: Reply) -> Self {
        Self::Invalid { kind, error: Box::new(error), absent: Box::new(absent) }
    }

    /// Whether the reply can take far more time or memory than its results have bytes.
    pub(crate) fn is_costly(&self) -> bool {
        matches!(
            self,
            Self::HashPage(Some(_)) | Self::RandomFields { count: ..0, .. } | Self::Subsequence(_)
        )
    }

    /// The reply for `results`, which has one element for each operation.
    pub fn reply(&self, mut results: Vec<ValueResult>) -> Reply {
        for result in &mut results {
            let ValueResult::Refused(error) = *result else { continue };
            match (self, error) {
                (Self::Strings, ValueError::WrongKind) => *result = ValueResult::Absent,
                (Self::Subsequence(_), ValueError::WrongKind) => {
                    return Reply::error("ERR The specified keys must contain string values");
                }
                _ => return refusal(error),
            }
        }
        match (self, results.as_slice()) {
            (Self::Plain | Self::Guard, [_]) => results.pop().map_or(Reply::Null, plain),
            (Self::Written, [ValueResult::Integer(0)]) => Reply::Null,
            (Self::Written, [ValueResult::Integer(_)]) | (Self::Done, [_, ..]) => Reply::ok(),
            (Self::Sum, all) => Reply::Integer(all.iter().map(number).sum()),
            (Self::Present, all) => {
                let present = all.iter().filter(|result| !matches!(result, ValueResult::Absent));
                Reply::Integer(present.count() as i64)
            }
            (Self::Strings, _) => Reply::Array(results.into_iter().map(plain).collect()),
            (Self::Type, [ValueResult::Absent]) => Reply::status("none"),
            (Self::Type, [ValueResult::Kind(kind)]) => Reply::status(kind.as_str()),
            (Self::Seconds, [ValueResult::Integer(ms)]) => {
                Reply::Integer(if *ms < 0 { *ms } else { ms.saturating_add(500) / 1000 })
            }
            (Self::Field, [ValueResult::Values(values)]) => {
                nullable(values.first().cloned().flatten())
            }
            (Self::Hash, [row]) => {
                let bulks = |(name, value)| (Reply::Bulk(name), Reply::Bulk(value));
                Reply::Map(fields(row).into_iter().map(bulks).collect())
            }
            (Self::Names, [row]) => array(fields(row).into_iter().map(|(name, _)| name)),
            (Self::Values, [row]) => array(fields(row).into_iter().map(|(_, value)| value)),
            (Self::HashPage(glob), [row]) => {
                let mut fields = fields(row);
                if let Some(glob) = glob {
                    fields.retain(|(name, _)| pattern::matches(glob, name));
                }
                last_page(fields)
            }
            (Self::RandomName, [row]) => {
                nullable(fastrand::choice(fields(row)).map(|(name, _)| name))
            }
            (Self::RandomFields { count, with_values, nested }, [row]) => {
                random_fields(fields(row), *count, *with_values, *nested)
            }
            (Self::Subsequence(options), [a, b]) => {
                subsequence::reply(text(a), text(b), options).unwrap_or_else(|error| error)
            }
            (Self::Invalid { absent, .. }, [ValueResult::Absent]) => Reply::clone(absent),
            (Self::Invalid { kind, error, .. }, [ValueResult::Kind(found)]) => {
                if kind == found {
                    Reply::clone(error)
                } else {
                    refusal(ValueError::WrongKind)
                }
            }
            _ => Reply::error("ERR internal error: the command ran, but has an unexpected result"),
        }
    }
}

fn plain(result: ValueResult) -> Reply {
    match result {
        ValueResult::Absent => Reply::Null,
        ValueResult::Integer(number) => Reply::Integer(number),
        ValueResult::Value(value) => Reply::Bulk(value),
        ValueResult::Values(values) => Reply::Array(values.into_iter().map(nullable).collect()),
        ValueResult::Kind(kind) => Reply::status(kind.as_str()),
        ValueResult::Refused(error) => refusal(error),
    }
}

fn number(result: &ValueResult) -> i64 {
    if let ValueResult::Integer(number) = result { *number } else { 0 }
}

fn text(result: &ValueResult) -> &[u8] {
    match result {
        ValueResult::Value(value) => value.as_ref(),
        _ => &[],
    }
}

fn fields(result: &ValueResult) -> Vec<(Bytes, Bytes)> {
    let ValueResult::Value(row) = result else { return Vec::new() };
    hash::fields(row).map(|(name, value)| (row.slice_ref(name), row.slice_ref(value))).collect()
}

fn nullable(value: Option<Bytes>) -> Reply {
    value.map_or(Reply::Null, Reply::Bulk)
}

fn array(values: impl IntoIterator<Item = Bytes>) -> Reply {
    Reply::Array(values.into_iter().map(Reply::Bulk).collect())
}

fn flat(fields: Vec<(Bytes, Bytes)>) -> Reply {
    array(fields.into_iter().flat_map(|(name, value)| [name, value]))
}

pub(super) fn last_page(fields: Vec<(Bytes, Bytes)>) -> Reply {
    Reply::Array(vec![Reply::bulk("0"), flat(fields)])
}

fn random_fields(
    mut fields: Vec<(Bytes, Bytes)>,
    count: i64,
    with_values: bool,
    nested: bool,
) -> Reply {
    let wanted = count.unsigned_abs();
    if count < 0 && !fields.is_empty() {
        let draw = |_| fields[fastrand::usize(..fields.len())].clone();
        let drawn: Vec<(Bytes, Bytes)> = (0..wanted.min(DRAWS_MAX)).map(draw).collect();
        let sizes =
            drawn.iter().map(|(name, value)| name.len() + usize::from(with_values) * value.len());
        if wanted > DRAWS_MAX || sizes.sum::<usize>() > HASH_BYTES_MAX {
            return Reply::error(format!(
                "ERR the reply would exceed {DRAWS_MAX} fields or {HASH_BYTES_MAX} bytes; ask for fewer fields"
            ));
        }
        fields = drawn;
    } else if wanted < fields.len() as u64 {
        fastrand::shuffle(&mut fields);
        fields.truncate(wanted as usize);
    }
    match (with_values, nested) {
        (false, _) => array(fields.into_iter().map(|(name, _)| name)),
        (true, false) => flat(fields),
        (true, true) => {
            Reply::Array(fields.into_iter().map(|(name, value)| array([name, value])).collect())
        }
    }
}
