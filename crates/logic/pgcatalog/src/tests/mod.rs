//! Tests through the public functions.

#![allow(clippy::unwrap_used)]

pub(crate) mod caller;
mod cases;
mod limits;
mod own;
