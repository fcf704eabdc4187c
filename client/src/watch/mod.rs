//! Watches: the changes of a span as they happen, and totals that follow them (ADR 0043).
//!
//! A read at a timestamp makes the rows up to it final. So a watch is a loop of *rounds*: it waits for a hint, takes a later
//! timestamp, and reads the changes up to that from every range. No node knows its position.
//!
//! | file | what |
//! |---|---|
//! | `types.rs` | options and results |
//! | `feed.rs` | the loop |
//! | `hints.rs` | when a round is worth it |
//! | `round.rs`, `memory.rs` | reads the changes of a round, within a limit |
//! | `quiet.rs` | which sleeping ranges it can leave out |
//! | `ready.rs` | divides them into messages |
//! | `history.rs` | ends a watch whose changes a recovery may have dropped |
//! | `live_aggregate.rs`, `live_query.rs` | totals |
//! | `backlog.rs` | the changes of a past time in one pass, for backups |

mod backlog;
mod feed;
mod hints;
mod history;
mod live_aggregate;
mod live_query;
mod memory;
mod quiet;
mod ready;
mod recording;
mod round;
mod types;

pub use backlog::Backlog;
pub use feed::Watch;
pub use live_aggregate::{LiveAggregate, Refresh};
pub use live_query::LiveQuery;
pub use memory::WatchPool;
pub use types::{Change, ChangeKind, Changes, WatchOptions, WatchStart};
