//! The supported commands: what a request means, and what its reply looks like. Nothing here does I/O.
//!
//! Errors have the texts of Redis 7.0 and are checked in its order, because clients match them.
//!
//! | module | what |
//! |---|---|
//! | `table`, `spec` | one entry for each command, and the lookup |
//! | `parsed` | what the parsers return |
//! | `connection`, `strings`, `expiry`, `keys`, `hashes`, `scripts` | the parsers |
//! | `arguments`, `errors` | what they share |
//! | `shape`, `subsequence` | replies from the results of operations |
//! | `describe`, `syntax` | `COMMAND` and `HELP` |
//! | `pattern` | glob patterns |

mod arguments;
mod connection;
mod describe;
mod errors;
mod expiry;
#[cfg(test)]
mod fuzz_tests;
mod hashes;
mod keys;
#[cfg(test)]
mod page_tests;
mod parsed;
pub mod pattern;
mod scripts;
mod shape;
mod spec;
mod strings;
mod subsequence;
mod syntax;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use errors::refusal;
pub use parsed::{Command, Data, Eval, Script, SessionCommand, Source, Span};
pub use shape::Shape;
pub use spec::Spec;
pub use table::lookup;
