//! How much history the nodes keep: versions that were replaced before the safe point may be removed.

mod beginning;
mod protected_timestamps;
mod safe_point;

pub(crate) use beginning::{begin_history, history_beginning};
pub(crate) use safe_point::SafePoint;
