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
//! | `exec` | runs commands atomically |
//! | `group`, `halt` | which commands of a pipeline run together |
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
mod shared;

pub use dispatch::Session;
pub use shared::Shared;
