//! Backups: the files of a consistent copy of the rows of a span.
//!
//! ```text
//! manifest.json                 what the backup contains; written last, so that a backup without it is incomplete
//! 5c1e07fa-00003-00001.rows     an object: sorted rows in compressed blocks (`object.rs`)
//! plan.json                     only while the backup is made: its timestamp and its pieces
//! 8d20b7c4-00003.json           only while the backup is made: the objects of a complete piece
//! ```
//!
//! Several processes can write pieces of one backup. Each attempt to copy a piece gives its objects names of their own.
//!
//! Every block has a checksum, every object a SHA-256 in the manifest, and the whole backup a digest of its rows
//! (`isotherm_aggregate::Digest`), which the cluster computes too: at the timestamp of the backup, and again after a restore.
//!
//! A backup can be *based* on an earlier one beside it, and then has only the changes since. [`BackupReader`] reads such a chain.
//!
//! A directory of backups can also have [`Segments`] with every change, from which a [`Replay`] gives the rows at any instant:
//!
//! ```text
//! segments/F.json                  the manifest of the changes after timestamp F, which has 20 digits; written last
//! segments/F-5c1e07fa-00000.rows   an object with changes, in which a key can occur several times
//! segments/L.json                  the manifest of merged segments, from timestamp F up to the one after L
//! segments/L-from-F-5c1e07fa-….rows   an object with their changes
//! segments/settings-F-9b0c…        the settings of the cluster, which later segments refer to until they change
//! segments/idle.json               until when nothing has changed after the newest segment
//! ```

mod coverage;
mod error;
#[cfg(test)]
mod fuzz_tests;
mod manifest;
mod merger;
mod object;
mod piece;
mod place;
mod plan;
mod prune;
mod recovery;
mod replay;
mod rows;
mod saved_settings;
mod segment;
#[cfg(test)]
mod segment_tests;

pub use coverage::Coverage;
pub use error::{BackupError, Result};
pub use manifest::{BaseBackup, Manifest};
pub use object::{ObjectReader, ObjectRow, ObjectWriter};
pub use piece::{ObjectEntry, Piece};
pub use place::{Place, Segments};
pub use plan::BackupPlan;
pub use prune::{Prune, PruneError};
pub use recovery::Recovery;
pub use replay::Replay;
pub use rows::{BackupReader, BackupRow};
pub use segment::{SavedSettings, Segment};
