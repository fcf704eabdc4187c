//! Serves PostgreSQL clients, which can only read.
