//! The state of a connection, and the order of its commands.
//!
//! | module | what |
//! |---|---|
//! | `block_memory` | the share of each user in the memory of blocks |
//! | `shared` | what all sessions of a node use |
//! | `login` | who the client is |
//! | `info` | replies that describe the server |
//! | `client` | the settings of a connection, and the commands for them |
//! | `block` | what `WATCH` and `MULTI` collect |
//! | `unit` | what one request executes |
//! | `exec` | runs commands atomically |
//! | `mixed` | runs any requests of a pipeline in one draft |
//! | `group`, `halt` | which requests of a pipeline run together |
//! | `dispatch` | from requests to replies |

mod block;
mod block_memory;
mod client;
mod dispatch;
mod exec;
mod group;
mod halt;
mod info;
mod login;
mod mixed;
mod shared;
mod unit;

pub use dispatch::Session;
pub use shared::Shared;
