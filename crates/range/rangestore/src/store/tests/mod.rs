//! Tests of whole stores: the nodes of a cluster run in one process (`crate::testing`).
#![allow(clippy::unwrap_used)]

mod catch_up;
mod cluster;
mod columns;
mod compaction_pace;
mod confirm;
mod crash;
mod damage;
mod disk_budget;
mod force;
mod free_space;
mod hand_over;
mod hibernation;
mod history;
mod incomplete;
mod index;
mod lease;
mod merge;
mod merge_leftover;
mod moves;
mod numbered;
mod oracle_lease;
mod payload;
mod read;
mod removal;
mod reservation;
mod rule;
mod snapshot;
mod space;
mod stall;
mod state_lock;
mod stored_columns;
mod transaction;
mod version;
