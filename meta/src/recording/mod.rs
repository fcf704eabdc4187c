//! Records the histories of load and activity: the leader measures them, the other members copy them, and each member
//! keeps them in its data directory. So a new leader continues with them.

mod kept;
mod recorder;
mod source;

pub(crate) use recorder::Recorder;
pub(crate) use source::{ActivityPage, HistorySource, LoadPage};
