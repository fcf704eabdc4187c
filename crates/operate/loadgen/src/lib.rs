//! Offers operations at a schedule of rates, whatever has been answered: an open loop.
//!
//! Clients that wait for answers slow down with the cluster, so they cannot overload it. `bench meter`, the benchmarks and the fault
//! tests share this crate.
//!
//! | module | contents |
//! |---|---|
//! | `step` | one rate of a schedule |
//! | `driver` | begins operations when they are due |
//! | `tries` | the deadline and the repeats of one operation |
//! | `intervals` | what became of the operations of each interval |
//! | `link` | calls by plain gRPC or through the Rust client |
//! | `request_ids` | the ids of writes |
//! | `error` | why a call failed |
//! | `recipe` | the keys, rows and calls of one usage event |
//! | `metering` | usage events as a load, and the account of their outcomes |

mod driver;
mod error;
mod intervals;
mod link;
mod metering;
mod recipe;
mod request_ids;
mod step;
mod tries;

pub use driver::{Offer, Work, top_rate};
pub use error::{CallError, Cause};
pub use intervals::Interval;
pub use link::{Link, Links, Operation};
pub use metering::Metering;
pub use recipe::Recipe;
pub use request_ids::RequestIds;
pub use step::Step;
pub use tries::{Patience, Tries};

#[cfg(test)]
mod tests;
