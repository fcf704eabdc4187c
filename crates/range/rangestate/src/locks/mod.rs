//! The intents and records of a range. They are stored in `lock`; apply and readers use a table in memory, because
//! the engine lags.
//!
//! | file | what |
//! |---|---|
//! | `shared.rs` | the table behind its mutex, and what the store asks of it |
//! | `table.rs` | all queues and records |
//! | `capacity.rs` | how many intents a range admits |
//! | `awaited.rs` | results of queued operations that a request on this node waits for |
//! | `guards.rs` | whether guards hold, and operations may join a queue |
//! | `queue.rs` | the intents of one key, in the order of their positions |
//! | `access.rs` | what operations do to a key, as far as conflicts depend on it |
//! | `stored.rs` | an intent and a record |
//! | `usage.rs` | what queued operations count against the limits |

mod access;
mod awaited;
mod capacity;
mod guards;
mod queue;
mod shared;
mod stored;
mod table;
mod usage;

pub use access::OpCounts;
pub use awaited::{Collected, Ticket};
pub(crate) use awaited::{RESPONSE_BYTES_MAX, ResultId};
pub(crate) use guards::{GuardOutcome, Seen, check_guards};
pub use shared::{LockSummary, Locks, Undecided};
pub use stored::{Intent, LockEntry, TxnRecord};
pub use table::LockMemory;
pub(crate) use table::Table;
pub(crate) use usage::Usage;
