//! Counts the items of the repeated fields of a request before it is decoded.
//!
//! An empty item has two bytes on the wire and can take hundreds in memory, so the size of a message does not bound its memory.
//! The service `Indexes` needs no count, because its requests have at most 64 KiB.

use super::kv_convert::{check_figures, check_groupings};
use super::refusal::refused;
use super::transact::check_operations;
use crate::error::GatewayError;
use crate::execute::check_many;
use isotherm_client::{ClientError, SizeLimit, check_transactions};
use isotherm_proto::v1::Reason;
use isotherm_sql::check_parameters;
use isotherm_types::limits::{
    EXECUTE_STATEMENTS_MAX, INSERT_VALUES_MAX, MESSAGE_BYTES_MAX, SQL_COLUMNS_MAX, TRANSACTIONS_MAX,
};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;

/// Approximate memory of a transaction in progress and of each of its operations, without keys and values.
pub(super) const TRANSACTION_BYTES: usize = 2 << 10;
pub(super) const OP_BYTES: usize = 256;
/// Approximate memory of a decoded key, text or parameter, without its bytes.
const VALUE_BYTES: usize = 32;
/// The same for a value of a row or of a write, which also exists in its converted form.
const CONVERTED_BYTES: usize = 96;

/// Approximate memory of a request of a routing client with its refusal, and of an operation or a part of an aggregate in it.
const ROUTED_REQUEST_BYTES: usize = 1 << 10;
const ROUTED_OP_BYTES: usize = 128;
/// Most memory of the items in one of their messages. The Rust client gathers little more than half of that.
const ROUTED_BYTES_MAX: usize = MESSAGE_BYTES_MAX;

/// A repeated field.
pub(super) struct List {
    /// The numbers of the fields that lead to it, and its own. The items of all instances count together.
    path: &'static [u32],
    /// Approximate memory of an item while the call runs, without its bytes on the wire.
    item_bytes: usize,
    /// Whether its items are numbers, of which one field can have many.
    is_packed: bool,
    /// Fails for too many items.
    check: fn(usize) -> Result<(), Status>,
}

impl List {
    const fn new(
        path: &'static [u32],
        item_bytes: usize,
        check: fn(usize) -> Result<(), Status>,
    ) -> Self {
        Self { path, item_bytes, is_packed: false, check }
    }

    /// A list of the range service, which checks its length for each request of a message.
    const fn routed(path: &'static [u32], item_bytes: usize) -> Self {
        Self::new(path, item_bytes, |_| Ok(()))
    }
}

// An empty request is refused after the rights of its sender are checked.
const KEYS: List =
    List::new(&[1], VALUE_BYTES, |count| check_many(count.max(1)).map_err(Status::from));
const WRITES: List =
    List::new(&[1], OP_BYTES, |count| SizeLimit::BatchOps.check(count).map_err(status));
const OPERATIONS: List = List::new(&[1], OP_BYTES, check_operations);
const TRANSACTIONS: List =
    List::new(&[1], TRANSACTION_BYTES, |count| check_transactions(count, 0, 0).map_err(status));
const ALL_OPERATIONS: List =
    List::new(&[1, 1], OP_BYTES, |count| check_transactions(0, count, 0).map_err(status));
const FIGURES: List = List::new(&[4], VALUE_BYTES, check_figures);
const GROUPINGS: List = List::new(&[7], VALUE_BYTES, check_groupings);
const PARAMETERS: List = List::new(&[2], VALUE_BYTES, |count| {
    check_parameters(count, 0).map_err(|why| GatewayError::Statement(why.into()).into())
});
const COLUMNS: List =
    List::new(&[2], VALUE_BYTES, |count| check_count(count, SQL_COLUMNS_MAX, "columns"));
const ROWS: List = List::new(&[3], OP_BYTES, |count| check_count(count, TRANSACTIONS_MAX, "rows"));
const ROW_VALUES: List = List::new(&[3, 1], CONVERTED_BYTES, check_values);
const ROW_DEFAULTS: List = List {
    is_packed: true,
    // The index of a column has up to two bytes, and each counts as an item.
    ..List::new(&[3, 2], size_of::<u32>(), |bytes| check_values(bytes / 2))
};
const STATEMENTS: List =
    List::new(&[1], OP_BYTES, |count| check_count(count, EXECUTE_STATEMENTS_MAX, "statements"));
const ALL_PARAMETERS: List = List::new(&[1, 2], CONVERTED_BYTES, check_values);

/// The requests of a stream; the operations of their writes, numbered writes and transactions; their numbers; their keys;
/// the transactions of their parts, and the operations of those; the steps of their parts.
const OF_STREAM: &[List] = &[
    List::routed(&[1], ROUTED_REQUEST_BYTES),
    List::routed(&[1, 6, 6], ROUTED_OP_BYTES),
    List::routed(&[1, 8, 1, 6], ROUTED_OP_BYTES),
    List::routed(&[1, 10, 1, 6], ROUTED_OP_BYTES),
    List { is_packed: true, ..List::routed(&[1, 8, 2], 2 * size_of::<u32>()) },
    List::routed(&[1, 12, 1], VALUE_BYTES),
    List::routed(&[1, 24, 1], ROUTED_OP_BYTES),
    List::routed(&[1, 24, 1, 1, 6], ROUTED_OP_BYTES),
    List::routed(&[1, 25, 1], VALUE_BYTES),
];
const PARTS: List = List::routed(&[3], ROUTED_OP_BYTES);
const SPLIT_KEYS: List = List::routed(&[3], VALUE_BYTES);

fn status(error: ClientError) -> Status {
    GatewayError::from(error).into()
}

fn check_values(count: usize) -> Result<(), Status> {
    check_count(count, INSERT_VALUES_MAX, "values")
}

pub(super) fn check_count(count: usize, max: usize, what: &str) -> Result<(), Status> {
    if count <= max {
        return Ok(());
    }
    let why =
        format!("the request has {count} {what}, and the limit is {max}: send fewer at a time");
    Err(refused(Reason::TooLarge, why))
}

fn lists_of(method: &str) -> &'static [List] {
    match method {
        "GetMany" => &[KEYS],
        "Batch" => &[WRITES],
        "Transact" => &[OPERATIONS],
        "TransactMany" | "TransactEach" => &[TRANSACTIONS, ALL_OPERATIONS],
        "Aggregate" | "WatchAggregate" => &[FIGURES, GROUPINGS],
        "Query" | "WatchQuery" => &[PARAMETERS],
        "Insert" => &[COLUMNS, ROWS, ROW_VALUES, ROW_DEFAULTS],
        "Execute" => &[STATEMENTS, ALL_PARAMETERS],
        _ => &[],
    }
}

/// The lists in the requests of a `method` of the range service.
pub(super) fn of_routed(method: &str) -> &'static [List] {
    match method {
        "Stream" => OF_STREAM,
        "Aggregate" => &[PARTS],
        "SplitRange" => &[SPLIT_KEYS],
        _ => &[],
    }
}

/// Checks the lists in the encoded request `message` of a public `method`, and returns the memory of their items in bytes.
pub(super) fn check(method: &str, message: &[u8]) -> Result<usize, Status> {
    check_each(lists_of(method), message)
}

/// Checks the memory that these `lists` of a `message` to the range service would take.
pub(super) fn check_routed(lists: &[List], message: &[u8]) -> Result<(), Status> {
    // Most messages are too short to exceed the limit, and need no second pass.
    let is_short = message.len() / 2 * ROUTED_REQUEST_BYTES <= ROUTED_BYTES_MAX;
    if is_short || check_each(lists, message)? <= ROUTED_BYTES_MAX {
        return Ok(());
    }
    let why = "the message has too many requests, operations or keys: send fewer at a time";
    Err(refused(Reason::TooLarge, why))
}

fn check_each(lists: &[List], message: &[u8]) -> Result<usize, Status> {
    let mut bytes = 0;
    for list in lists {
        let mut items = 0;
        // The decoder reports a malformed message. It stops at the same place, so the items before that have to be checked.
        let _ = count(message, list.path, list.is_packed, &mut items);
        (list.check)(items)?;
        bytes += items * list.item_bytes;
    }
    Ok(bytes)
}

/// Adds the items at `path` to `items`. `None`: the rest of `message` is malformed.
fn count(mut message: &[u8], path: &[u32], is_packed: bool, items: &mut usize) -> Option<()> {
    let Some((wanted, inner)) = path.split_first() else {
        // A number has at least one byte.
        *items += if is_packed { message.len() } else { 1 };
        return Some(());
    };
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        if number == *wanted && wire_type == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
            let (field, rest) = message.split_at_checked(length)?;
            count(field, inner, is_packed, items)?;
            message = rest;
        } else {
            // A list of numbers can also have a field for each.
            *items += usize::from(number == *wanted && inner.is_empty());
            skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_proto::v1 as pb;
    use isotherm_types::limits::{
        BATCH_OPS_MAX, GET_MANY_KEYS_MAX, KEY_BYTES_MAX, SQL_PARAMETERS_MAX, TRANSACTION_OPS_MAX,
        TRANSACTIONS_MAX, TRANSACTIONS_OPS_MAX,
    };
    use prost::Message;

    fn items<T: Default + Clone>(count: usize) -> Vec<T> {
        vec![T::default(); count]
    }

    fn transaction(count: usize) -> pb::TransactRequest {
        pb::TransactRequest {
            operations: items(count),
            request_since: Some(7),
            ..Default::default()
        }
    }

    fn assert_limit<M: Message>(method: &str, max: usize, text: &str, with: fn(usize) -> M) {
        assert!(check(method, &with(max).encode_to_vec()).unwrap() >= max * VALUE_BYTES, "{text}");
        let refused = check(method, &with(max + 1).encode_to_vec()).unwrap_err();
        assert!(refused.message().contains(text), "{refused}");
    }

    #[test]
    fn each_list_is_refused_one_item_above_its_limit() {
        assert_limit("GetMany", GET_MANY_KEYS_MAX, "1001 keys", |count| pb::GetManyRequest {
            keys: items(count),
            at: Some(7),
        });
        assert_limit("Batch", BATCH_OPS_MAX, "16385 operations", |count| pb::BatchRequest {
            writes: items(count),
            ..Default::default()
        });
        assert_limit("Transact", TRANSACTION_OPS_MAX, "2001 operations", transaction);
        assert_limit("TransactMany", TRANSACTIONS_MAX, "5001 transactions", |count| {
            pb::TransactManyRequest { transactions: items(count) }
        });
        assert_limit("TransactEach", TRANSACTIONS_OPS_MAX, "50001 operations", |count| {
            pb::TransactManyRequest { transactions: vec![transaction(9), transaction(count - 9)] }
        });
        assert_limit("Aggregate", KEY_BYTES_MAX, "too many figures", |count| {
            pb::AggregateRequest { figures: items(count), ..Default::default() }
        });
        assert_limit("WatchAggregate", 1, "2 groupings", |count| pb::AggregateRequest {
            group_by: items(count),
            ..Default::default()
        });
        assert_limit("Query", SQL_PARAMETERS_MAX, "at most 1000 parameters", |count| {
            pb::QueryRequest { parameters: items(count), ..Default::default() }
        });
        assert_limit("Insert", SQL_COLUMNS_MAX, "1025 columns", |count| pb::InsertRequest {
            columns: items(count),
            ..Default::default()
        });
        assert_limit("Insert", TRANSACTIONS_MAX, "5001 rows", |count| pb::InsertRequest {
            rows: items(count),
            ..Default::default()
        });
        assert_limit("Insert", INSERT_VALUES_MAX, "200001 values", |count| {
            let row = |count| pb::InsertRow { values: items(count), defaults: vec![0] };
            pb::InsertRequest { rows: vec![row(9), row(count - 9)], ..Default::default() }
        });
        assert_limit("Execute", EXECUTE_STATEMENTS_MAX, "1001 statements", |count| {
            pb::ExecuteRequest { statements: items(count), in_parts: false }
        });
        assert_limit("Execute", INSERT_VALUES_MAX, "200001 values", |count| {
            let statement = pb::ExecuteStatement { sql: String::new(), parameters: items(count) };
            pb::ExecuteRequest { statements: vec![statement], in_parts: false }
        });
    }

    #[test]
    fn unknown_fields_and_a_malformed_end_hide_no_items() {
        // The group 15, which has a field with the number of the list.
        let unknown: &[u8] = &[0x7b, 0x0a, 0x00, 0x7c];
        let message = |count: usize, end: &[u8]| {
            [unknown, &transaction(count).encode_to_vec()[..], end].concat()
        };
        assert_eq!(pb::TransactRequest::decode(&message(3, &[])[..]).unwrap(), transaction(3));
        let ends: [&[u8]; 3] = [&[], &[0xff], &[0x0a, 0x05]];
        for end in ends {
            assert_eq!(check("Transact", &message(3, end)).unwrap(), 3 * OP_BYTES);
            assert!(check("Transact", &message(TRANSACTION_OPS_MAX + 1, end)).is_err());
        }
    }
}
