//! A model of a replica, in which every read is compared with a scan.

mod history;
mod world;

pub use history::History;
pub use world::{KEYS, World, key, named, nested, second};
