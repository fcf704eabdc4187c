//! Changes of the members of the meta service (ADR 0033).
//!
//! | module | what |
//! |---|---|
//! | `fault` | which members count for a quorum now |
//! | `order` | checks what an operator asks for, and records it in the table of members |
//! | `driver` | makes the Raft group follow that table |

mod driver;
mod fault;
mod order;
mod transfer;

pub(crate) use driver::drive_members;
pub(crate) use fault::{MemberFault, find_faults};
pub(crate) use order::{MemberOrder, order_members};
pub(crate) use transfer::transfer_leader;
