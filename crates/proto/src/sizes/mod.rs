//! Maximum sizes of fields and messages, for `docs/sizes.md` (`tests/sizes.rs`).
//!
//! The size of a message is the sum of its fields. For strings, bytes and lists, the code that receives or
//! creates them enforces a limit, which is listed here; a test fails if a field has none. A message that is
//! smaller than the sum of its fields has a row of its own in [`WHOLE`].

mod activity;
mod bound;
mod common;
mod kv;
mod meta;
mod meta_backup;
mod node;
mod postgres;
mod queries;
mod redis;

pub use bound::{Bound, FieldLimit, MessageLimit};
pub use redis::REDIS_BODY_BYTES_MAX;

/// Every string, bytes and list field with its limit, one table for each file.
pub const FIELDS: [&[FieldLimit]; 9] = [
    kv::FIELDS,
    common::FIELDS,
    node::FIELDS,
    meta::FIELDS,
    meta_backup::FIELDS,
    postgres::FIELDS,
    redis::FIELDS,
    queries::FIELDS,
    activity::FIELDS,
];

/// Every message that is smaller than the sum of its fields, one table for each file.
pub const WHOLE: [&[MessageLimit]; 4] = [kv::WHOLE, common::WHOLE, node::WHOLE, meta::WHOLE];
