//! Operations, that is moves and merges, and their execution by the leader of the meta service.
//!
//! | module | what |
//! |---|---|
//! | `operation` | both kinds as one thing, above the types of the agreed state |
//! | `order` | starts, cancels and lists operations |
//! | `driver` | the loop: plans, executes, proposes the end |
//! | `plan` | what can be planned |
//! | `plan_move` | the next step of a move, from the descriptor of the range alone |
//! | `plan_merge`, `merge_round` | the next round of a merge, and its steps |
//! | `step_runner` | runs steps and keeps notes on them |
//! | `orphans` | undoes operations that an older copy of the state lacks |
//! | `ages` | time limits, by a clock that does not jump |
//!
//! The loop keeps no progress: after a crash of the leader or of a node, the next step is planned from the
//! current map.

mod ages;
mod driver;
mod merge_round;
mod operation;
mod order;
mod orphans;
mod plan;
mod plan_merge;
mod plan_move;
mod step_runner;

pub(crate) use driver::Driver;
pub(crate) use operation::{Operation, now_ms};
pub(crate) use order::{Listed, NewOperation};
pub(crate) use orphans::Orphans;
