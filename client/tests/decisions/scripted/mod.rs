//! A cluster of one meta member and two nodes on loopback whose responses are scripted by the test.

mod cluster;
mod meta;
mod node;
mod reply;
mod requests;
mod state;

pub use cluster::{Scripted, TIMEOUT};
pub use reply::{
    Received, Reply, done, epoch_mismatch, error, found, not_leader, page, point, range,
    retry_after,
};
pub use requests::{Open, PATIENCE, Requests};
