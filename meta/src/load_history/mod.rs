//! The load of the key space over time, for the heat map of the console. Pure data: no clock, no I/O.
//!
//! | module | what |
//! |---|---|
//! | `load_column` | the load of all keys during one interval |
//! | `load_event` | a change that the scheduler made |
//! | `history` | columns of several widths and events, within a limit of memory |

#[cfg(test)]
mod fuzz_tests;
mod history;
mod load_column;
mod load_event;

pub(crate) use history::LoadHistory;
pub(crate) use load_column::{LoadColumn, SpanLoad};
pub(crate) use load_event::LoadEvent;
