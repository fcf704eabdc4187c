//! RESP2 and RESP3, the wire formats of Redis. Requests are the same in both.

#[cfg(test)]
mod fuzz_tests;
mod inline;
mod parser;
mod reply;
#[cfg(test)]
mod tests;

pub(crate) use parser::{Parser, ProtocolError, request_bytes};
pub use reply::{Reply, Version};
