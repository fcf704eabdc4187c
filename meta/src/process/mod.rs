//! The process of one member.
//!
//! | task | what it does | ends |
//! |---|---|---|
//! | readmission | initializes a new group, or readmits a member that lost its data | when it votes |
//! | leader | while the member leads: founds the cluster, updates the map and the safe point | at shutdown |
//! | members | follows the table of members | when this member is removed, which ends the process |
//! | zones | asks the other members for their zones | at shutdown |
//! | disk | watches the free space, and whether the disk responds | at shutdown |
//! | identity | writes the cluster id into the data directory once it is known | when it is written |
//! | policy | admits users once the member has caught up, and follows their rights | at shutdown |
//! | generation | ends a member that a recovery has replaced | at shutdown |
//! | oracle | see `oracle` | at shutdown |
//! | gRPC and HTTP servers | | after leadership was transferred |
//!
//! Shutdown order: the tasks end, leadership is transferred, the servers end, the group ends, the log is
//! closed.

mod backup_attempts;
mod backups;
mod follow_members;
mod founder;
mod gauges;
mod generation_watch;
mod health;
mod join;
mod leader;
mod own_members;
mod policy;
mod removal;
mod run;
mod storage;

#[cfg(test)]
pub(crate) use generation_watch::compare_after_pause;
#[cfg(test)]
pub(crate) use leader::Leader;
pub(crate) use removal::clear_removal;
pub use removal::successors_of_removed;
pub use run::{ConsoleRoutes, run};
pub(crate) use storage::close_log;
