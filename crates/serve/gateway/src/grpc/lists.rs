//! Counts the items of the repeated fields of a request before it is decoded.
//!
//! An empty item has two bytes on the wire and can take hundreds in memory, so the size of a message does not bound its memory.
//! The service `Indexes` needs no count, because its requests have at most 64 KiB.

use super::kv_convert::{check_figures, check_groupings};
use super::transact::check_operations;
use super::transact_many::{OP_BYTES, TRANSACTION_BYTES};
use crate::error::GatewayError;
use crate::execute::check_many;
use isotherm_client::{ClientError, SizeLimit, check_transactions};
use isotherm_sql::check_parameters;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;

/// Approximate memory of a decoded key, text or parameter, without its bytes.
const VALUE_BYTES: usize = 32;

/// A repeated field of messages, texts or bytes.
struct List {
    /// The numbers of the fields that lead to it, and its own. The items of all instances count together.
    path: &'static [u32],
    /// Approximate memory of an item while the call runs, without its bytes on the wire.
    item_bytes: usize,
    /// Fails for too many items.
    check: fn(usize) -> Result<(), Status>,
}

const KEYS: List = List {
    path: &[1],
    item_bytes: VALUE_BYTES,
    // An empty request is refused after the rights of its sender are checked.
    check: |count| check_many(count.max(1)).map_err(Status::from),
};
const WRITES: List = List {
    path: &[1],
    item_bytes: OP_BYTES,
    check: |count| SizeLimit::BatchOps.check(count).map_err(status),
};
const OPERATIONS: List = List { path: &[1], item_bytes: OP_BYTES, check: check_operations };
const TRANSACTIONS: List = List {
    path: &[1],
    item_bytes: TRANSACTION_BYTES,
    check: |count| check_transactions(count, 0, 0).map_err(status),
};
const ALL_OPERATIONS: List = List {
    path: &[1, 1],
    item_bytes: OP_BYTES,
    check: |count| check_transactions(0, count, 0).map_err(status),
};
const FIGURES: List = List { path: &[4], item_bytes: VALUE_BYTES, check: check_figures };
const GROUPINGS: List = List { path: &[7], item_bytes: VALUE_BYTES, check: check_groupings };
const PARAMETERS: List = List {
    path: &[2],
    item_bytes: VALUE_BYTES,
    check: |count| {
        check_parameters(count, 0).map_err(|why| GatewayError::Statement(why.into()).into())
    },
};

fn status(error: ClientError) -> Status {
    GatewayError::from(error).into()
}

fn lists_of(method: &str) -> &'static [List] {
    match method {
        "GetMany" => &[KEYS],
        "Batch" => &[WRITES],
        "Transact" => &[OPERATIONS],
        "TransactMany" | "TransactEach" => &[TRANSACTIONS, ALL_OPERATIONS],
        "Aggregate" | "WatchAggregate" => &[FIGURES, GROUPINGS],
        "Query" | "WatchQuery" => &[PARAMETERS],
        _ => &[],
    }
}

/// Checks the lists in the encoded request `message` of `method`, and returns the memory of their items in bytes.
pub(super) fn check(method: &str, message: &[u8]) -> Result<usize, Status> {
    let mut bytes = 0;
    for list in lists_of(method) {
        let mut items = 0;
        // The decoder reports a malformed message. It stops at the same place, so the items before that have to be checked.
        let _ = count(message, list.path, &mut items);
        (list.check)(items)?;
        bytes += items * list.item_bytes;
    }
    Ok(bytes)
}

/// Adds the fields at `path` to `items`. `None`: the rest of `message` is malformed.
fn count(mut message: &[u8], path: &[u32], items: &mut usize) -> Option<()> {
    let Some((wanted, inner)) = path.split_first() else {
        *items += 1;
        return Some(());
    };
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        if number == *wanted && wire_type == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
            let (field, rest) = message.split_at_checked(length)?;
            count(field, inner, items)?;
            message = rest;
        } else {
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
