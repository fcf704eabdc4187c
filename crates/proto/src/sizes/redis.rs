//! Limits on the messages between the Redis front ends of two nodes.

use super::bound::Bound::{Bytes, Items};
use super::bound::FieldLimit;
use isotherm_types::limits::MESSAGE_BYTES_MAX;

/// Maximum size of the body of a call or of an answer. The rest of a message is for its other fields.
pub const REDIS_BODY_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 64;

pub(super) const FIELDS: &[FieldLimit] = &[
    ("isotherm.internal.v1.RedisCall.body", Bytes(REDIS_BODY_BYTES_MAX), "node/src/redis/host.rs"),
    ("isotherm.internal.v1.RedisAnswer.body", Bytes(REDIS_BODY_BYTES_MAX), "node/src/redis/rpc.rs"),
    ("isotherm.internal.v1.KeyTallies.databases", Items(16), "one for each database"),
];
