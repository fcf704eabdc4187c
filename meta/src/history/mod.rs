//! How much history the nodes keep: versions that were replaced before the safe point may be removed.

mod beginning;
mod holders;
mod pressure;
mod protected_timestamps;
mod safe_point;

pub(crate) use beginning::{begin_history, history_beginning, note_acknowledgement};
pub(crate) use holders::holder_warnings;
pub(crate) use safe_point::SafePointKeeper;
