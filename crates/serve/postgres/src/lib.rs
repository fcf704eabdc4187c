//! Serves PostgreSQL clients, which can only read.

mod command;
mod settings;
mod transaction;
