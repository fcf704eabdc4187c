//! Log entries of a range, and the replies to them.
//!
//! A log entry of a range is one [`Envelope`]: a batch of client writes, a split, a step of a merge, an order
//! for a checksum, or a raise of the range's version. It is opaque to consensus and is decoded only when it
//! is applied.

mod envelope;
mod peek;
mod reply;
mod shared_values;
#[cfg(test)]
mod stored_tests;
mod write;
mod write_op;

pub use crate::ops::{OpResult, Refusal};
pub use envelope::{
    Absorb, Body, Envelope, EnvelopeError, Fence, Freeze, Split, SplitChild, Thaw, WriteEntry,
};
pub use peek::has_writes;
pub use reply::{NotApplied, RangeReply, TooLarge, WriteReply};
pub use shared_values::SHARING_BYTES_MIN;
pub(crate) use shared_values::detach;
pub use write::{WriteOutcome, WriteRequest};
pub use write_op::WriteOp;
