//! Writes the rows of a backup as ordinary writes, into a cluster of any size.
//!
//! The span must be empty, or is emptied first. It is divided into ranges as it was when the backup was made. Writing
//! the same rows twice changes nothing, so an interrupted restore can simply be repeated. At the end the cluster
//! computes the digest of the span, which must be that of the rows of the backup that have not expired by then.
//!
//! [`ChosenBackup::find`] reads the manifests and any segments, and [`RestorePlan::check`] checks all that can be checked without a change.
//! Only [`RestorePlan::run`] writes, with the client and the options that were checked.

mod additions;
mod chosen;
mod contents;
mod counters;
mod empty;
mod error;
mod event;
mod expired;
mod instant;
mod notice;
mod options;
mod plan;
mod run;
mod settings;

pub use additions::Additions;
pub use chosen::ChosenBackup;
pub use error::{RestoreError, RestoreStage, RunError};
pub use event::{RestoreEvent, RestoreWarning};
pub use instant::chain_at;
pub use notice::Notice;
pub use options::{ExistingRows, RestoreOptions};
pub use plan::{RestorePlan, RestoredRows};
pub use run::Restored;
