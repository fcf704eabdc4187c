//! The steps of a transaction and their replies. `ops` defines them, because a step is an operation and contains others.

pub use crate::ops::attempt::{
    Age, Attempt, AttemptId, Conflict, GuardFailure, GuardReason, Outcome, Position,
};
pub use crate::ops::result::StepReply;
pub use crate::ops::step::{STEP_KEYS_MAX, TxnOp, TxnStep};
