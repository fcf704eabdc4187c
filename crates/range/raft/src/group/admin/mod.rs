//! Requests to a member, one file each.

mod check_votes;
mod configure;
mod ensure_leadership;
mod initialize;
mod propose;
mod transfer_away;

pub use configure::Configuration;
