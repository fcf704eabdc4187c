//! The data directory of a process: format, lock, identity, last start, and free disk space.

mod damage;
mod data_dir;
mod format;
#[cfg(test)]
mod fuzz_tests;
mod identity;
mod last_start;
mod read_only;
mod small_files;
mod space;
mod spare;

pub use damage::Damage;
pub use data_dir::DataDir;
pub use format::NodeFormat;
pub use identity::Identity;
pub use last_start::{KnownPeer, LastStart, Place};
pub use read_only::ReadOnlyDir;
pub use small_files::HistoryFile;
pub use space::{DiskSpace, free_space, simulate_disks};
