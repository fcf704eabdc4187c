//! The background work for the columns of a node (ADR 0041, ADR 0053).
//!
//! | file | what |
//! |---|---|
//! | `trim.rs` | frees the memory of idle columns |
//! | `keeper.rs` | decides which chunks are stored, merged with their patches, checked and dropped |
//! | `builder.rs` | does that work, within a share of the CPU |
//! | `announce.rs`, `wire.rs` | tell followers what to store, and learn who has stored it |
//! | `space.rs` | gives the disk space of stored columns back |

mod announce;
mod builder;
#[cfg(test)]
mod fuzz_tests;
mod keeper;
mod space;
mod trim;
mod wire;

pub use announce::{announce_columns, answer_wanted_columns};
pub use keeper::ColumnKeeper;
pub use space::{drop_columns_if_short, watch_column_space};
pub use trim::trim_columns;
