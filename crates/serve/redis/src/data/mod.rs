//! Executes commands on named keys through the gateway.
//!
//! | module | what |
//! |---|---|
//! | `limits`, `error` | bounds, and replies for failures |
//! | `unix_time` | deadlines that have passed only for the cluster |
//! | `combiner`, `snapshots` | reads that connections share |
//! | `database`, `plan` | from the keys of a command to rows that its sender may use |
//! | `read` | one row, or several at a snapshot |
//! | `watch` | rows that must not change |
//! | `bulk` | many sets and deletes, merged by key |
//! | `results` | how many commands that return values can share a transaction |
//! | `write` | operations that their ranges evaluate |
//! | `contention` | pauses and reservations after conflicts |
//! | `draft` | optimistic transactions, which this node evaluates |

mod bulk;
mod combiner;
mod database;
mod draft;
mod error;
mod limits;
mod plan;
mod read;
mod results;
mod snapshots;
mod unix_time;
mod watch;
mod write;

pub use bulk::Bulk;
pub use database::{Database, may_write};
pub use draft::Draft;
pub use error::{error_reply, is_not_applied, is_too_large, is_violation};
pub use isotherm_gateway::{Conflict, Contention};
pub use limits::{TIMEOUT, check_read_bytes};
pub use plan::{Ops, Plan};
pub use read::{read_all, read_group, read_one};
pub use results::{LARGE_RESULTS_MAX, count_with_small_results};
pub use snapshots::Snapshots;
pub use watch::Watched;
pub use write::{Written, write_block, write_bulk, write_group, write_one};
