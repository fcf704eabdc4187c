//! Execution of the decisions of the scheduler, while this member leads.
//!
//! | module | what |
//! |---|---|
//! | `view` | the state of the cluster as input of the scheduler |
//! | `dispatcher` | the loop: builds a view, decides, executes; completes decommissions |
//! | `execute` | execution of one action |
//! | `journal` | the newest decisions about each range, for operators |
//! | `meta_leader` | the move of this leadership to the zone of the range leaders |
//!
//! `crates/logic/scheduler` makes the decisions. It has no IO and is tested without a cluster.

mod dispatcher;
mod execute;
mod journal;
mod meta_leader;
mod view;

pub(crate) use dispatcher::Dispatcher;
pub(crate) use journal::JournalEntry;
pub(crate) use meta_leader::MetaLeaderMover;
#[cfg(test)]
pub(crate) use view::Views;
