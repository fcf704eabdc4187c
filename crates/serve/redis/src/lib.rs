//! Serves Redis clients: every node appears as one standalone Redis, and executes through its gateway.
//!
//! Each module imports only those above it:
//!
//! | module | what |
//! |---|---|
//! | `resp` | parses requests and encodes replies |
//! | `command` | the table of commands, and their arguments |
//! | `host` | what the node provides |
//! | `data` | commands on single keys, and optimistic transactions |
//! | `span` | commands over spans of keys |
//! | `script` | Lua |
//! | `session` | the state of a connection, and the order of its commands |
//! | `server` | connections, with their limits in bytes and time |

pub mod command;
mod data;
mod host;
pub mod resp;
mod script;
mod server;
mod session;
mod span;

use isotherm_types::metrics;

pub use data::TIMEOUT;
pub use host::{CallError, Host, Topic};
pub use server::RedisServer;
