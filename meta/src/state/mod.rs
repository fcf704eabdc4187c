//! The replicated state of the meta service.
//!
//! The state machine is deterministic: it uses no clock and no random numbers; both are part of commands.
//! Every command is one Raft entry, and its proposer gets a [`Reply`].

mod apply;
mod catalog;
#[cfg(test)]
mod catalog_tests;
mod clock_leads;
mod command;
mod copy;
#[cfg(test)]
mod fuzz_tests;
mod ledger;
mod members;
mod merges;
mod meta_state;
mod moves;
mod nodes;
mod operation;
mod operations;
mod recovery;
#[cfg(test)]
mod recovery_tests;
mod replica_count;
mod reply;
mod revision;
pub mod sizes;
mod snapshot;
#[cfg(test)]
mod stored_tests;
#[cfg(test)]
mod tests;
mod window;

pub use catalog::{Catalog, CatalogCommand, Entry, Kind, StoredGrant};
pub use clock_leads::ClockLeads;
pub use command::{Command, Founding};
pub use copy::NextGeneration;
pub use ledger::OperationList;
pub use members::MemberTable;
pub use merges::{Merge, MergeCommand};
pub use meta_state::{MetaState, SEED_NUMBER};
pub use moves::{Move, MoveCommand};
pub use nodes::{LogPosition, NodeDetails, NodeIntent, NodeRecord};
pub use operation::{OperationState, Progress, Tracked, Undo};
pub use recovery::{PossibleLoss, RecoveryCommand};
pub use reply::Reply;
pub use revision::Revision;
pub use window::{LeaderId, Window};
