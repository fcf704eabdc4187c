//! openraft's network over a [`PeerSender`](crate::sender::PeerSender), and its server side.
//!
//! | message | how |
//! |---|---|
//! | append entries | one stream per follower, pipelined (`append_stream.rs`, `serve_stream`) |
//! | heartbeat, vote, pre-vote, leadership transfer | a call each (`serve_call`) |
//! | snapshot | its own stream of chunks, made by a [`SnapshotSender`] |
//!
//! To ensure correctness:
//! * the responses of a replication stream have the order of its requests, and the stream ends when the
//!   requests have ended and all responses are delivered: openraft probes a follower with a stream of one
//!   request, and replication would hang otherwise;
//! * openraft times out neither a call nor a stuck stream: this module ends them with an error after some time
//!   without a response;
//! * a frame that may be missing ends the stream: openraft starts a new one after the last log id that is
//!   known to match.

mod ack_tracker;
mod append_stream;
mod campaign;
mod client;
mod error;
mod factory;
mod ignored_leader;
mod lazy_requests;
mod method;
mod pacing;
mod provisional;
mod serve;
mod snapshot;
#[cfg(test)]
mod window_tests;

pub use campaign::CampaignOrder;
pub(crate) use campaign::campaign;
pub use factory::Factory;
pub(crate) use ignored_leader::IgnoredLeader;
pub use method::Method;
pub(crate) use pacing::Pacing;
pub use pacing::PeerTimes;
pub use serve::VoteGate;
pub(crate) use serve::{serve_call, serve_stream};
pub use snapshot::SnapshotSender;
