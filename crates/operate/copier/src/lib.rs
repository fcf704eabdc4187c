//! Copies rows of a cluster into a backup, piece by piece, and back ([`restore`], which writes with [`bulk`]).
//!
//! A [`Driver`] hands out the [`Pieces`] and completes the backup: the command `backup create`, or the leader of the meta
//! service if that command has ended ([`resume()`]). The nodes copy what they lead ([`Copier`]). Each piece needs only the
//! files of the backup and a client, so that the command can copy what no node can write.
//!
//! [`follow`] writes every change between the backups, so that a restore reaches any instant.
//!
//! [`undo`] needs no backup: it takes old rows from the history of the cluster.

mod begun;
pub mod bulk;
mod completion;
mod copier;
mod digest;
mod error;
pub mod follow;
mod last_recovery;
mod pace;
mod piece_writer;
mod pieces;
mod registration;
pub mod restore;
mod resume;
pub mod tables;
pub mod undo;

pub use begun::BegunBackup;
pub use completion::settings_to_copy;
pub use copier::Copier;
pub use digest::digest;
pub use error::{CopyError, Result};
pub use pace::CopyPace;
pub use pieces::{Driver, Pieces};
pub use registration::PendingBackup;
pub use resume::resume;
