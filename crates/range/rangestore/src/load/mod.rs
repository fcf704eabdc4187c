//! Load: what each range costs this node, and which of its keys cause it.
//!
//! | file | what |
//! |---|---|
//! | `counters.rs` | counters of reads and writes: a few atomic additions per batch |
//! | `demand.rs` | finds the keys that are read too often for one node |
//! | `sampler.rs` | a sample of the keys: about the same number per second, however hot the range is |
//! | `scanned.rs` | a sample of the rows of a scan, which share its cost |
//!
//! The store turns the counters into rates (`store/load_meter.rs`).
//! Operations take no lock here, except those whose keys are sampled.

mod counters;
mod demand;
mod sampler;
mod scanned;

pub(crate) use counters::{Counted, LoadCounters};
pub(crate) use demand::Demand;
pub(crate) use sampler::Sampler;
pub(crate) use scanned::ScannedRows;
