//! The wire format of Isotherm.
//!
//! `v1` is the public API (`isotherm.v1`); `internal` contains the messages between the processes of a
//! cluster (`isotherm.internal.v1`). `convert` has the conversions to and from `isotherm-types`, `error`
//! the errors that are sent in messages.

mod call_codec;
mod convert;
mod error;
#[cfg(test)]
mod fuzz_tests;
pub mod sizes;

pub use call_codec::CallCodec;
pub use convert::ConvertError;
pub use error::{Retry, UNSUPPORTED, WireError};

#[allow(missing_docs, clippy::all, rust_2018_idioms)]
mod generated {
    pub mod v1 {
        tonic::include_proto!("isotherm.v1");
    }
    pub mod internal {
        tonic::include_proto!("isotherm.internal.v1");
    }
}

pub use generated::{internal, v1};

/// The encoded file descriptors of all services, for server reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The header in which the Rust client sends the [`internal::QueryTag`] of a statement, so that its retries stay one query.
pub const QUERY_TAG_HEADER: &str = "isotherm-query-bin";
/// The header with the digest of the declared tables that a statement was authorized by. A node runs it only with the same ones.
pub const TABLES_HEADER: &str = "isotherm-tables";
/// The header with each prefix that the user may read for whom a process runs a statement. The checks of its names look at no other key.
pub const READABLE_HEADER: &str = "isotherm-readable-bin";
