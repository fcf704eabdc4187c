//! Serves PostgreSQL clients through the gateway (ADR 0055, ADR 0081).
//!
//! Each module imports only those above it:
//!
//! | module | what |
//! |---|---|
//! | `host` | what the node provides |
//! | `end`, `frames`, `socket` | the messages of a connection, with their limits in bytes and time |
//! | `login`, `backends` | who a client is, and how its statements are cancelled |
//! | `command` | tells queries and writes from the other statements, and parses those |
//! | `settings`, `transaction` | what those statements change |
//! | `session` | the protocol after the login |
//! | `server` | accepts connections |

mod backends;
mod command;
mod end;
mod frames;
mod host;
mod login;
mod server;
mod session;
mod settings;
mod socket;
#[cfg(test)]
mod socket_tests;
mod transaction;

pub use host::{Host, Proof, Signal};
pub use server::PostgresServer;
