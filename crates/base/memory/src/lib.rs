//! The memory of a process.
//!
//! A [`MemoryPlan`] divides it into named [`Pool`]s. Caches evict to stay within theirs. Requests take from a [`ByteBudget`],
//! by three rules:
//!
//! 1. A request is charged for what it holds, not for what it might get.
//! 2. Small requests have a part that large ones cannot use ([`Tiers`]).
//! 3. A request that waits for a range or for its consumer gives its memory back when another one waits for it
//!    ([`ByteBudget::wanted`]).

mod budget;
mod buffers;
mod plan;
mod tiers;

pub use budget::{ByteBudget, BytesHeld, Waiter};
pub use buffers::{BufferAccount, BufferBudget};
pub use plan::{MemoryPlan, Pool};
pub use tiers::{Charge, Tiers};
