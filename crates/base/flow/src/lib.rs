//! The parts from which all flow control is built. None of them reads a clock, takes a lock or waits: that is left to its user.
//!
//! | type | users |
//! |---|---|
//! | [`FairQueue`] | the requests that wait for admission, and the jobs of the pacer |
//! | [`TokenBucket`] | the CPU budget of the pacer, the retry budget of the client, and [`Throttle`] |
//! | [`Throttle`] | the client for each node, and the gateway for each connection |
//! | [`RateLimiter`] | outgoing snapshots, and gentle imports |

mod fair_queue;
mod rate_limiter;
mod throttle;
mod token_bucket;

pub use fair_queue::FairQueue;
pub use rate_limiter::RateLimiter;
pub use throttle::Throttle;
pub use token_bucket::TokenBucket;
