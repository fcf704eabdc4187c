//! Every operation on a row: the native ones, and those with the semantics of Redis 7.0.
//!
//! [`ops::Op::evaluate`] takes a row, and returns its [`Change`] and a result. Replicas call it when they apply the log,
//! so **what an operation does never changes**: other behaviour needs a new variant and a cluster version. Interactive
//! transactions and scripts run the same code to read their own writes. No IO, no clock, no hardware floats.
//!
//! | module | what |
//! |---|---|
//! | [`ops`] | all operations, one file each, and their stored forms; one of them contains a [`ValueOp`] |
//! | `stored`, `op`, `result` | rows, the operations of Redis commands, and their results |
//! | `evaluate` | what each operation does, with `string_ops` and `hash_ops` |
//! | [`hash`] | the encoding of hashes |
//! | `tally` | the row of a group of a counter, and the operation that changes it |
//! | `integer`, `float` | numbers as text |
//! | `work` | how long each operation takes |
//! | [`sizes`] | the largest encoded sizes |

mod evaluate;
mod float;
#[cfg(test)]
mod fuzz_tests;
#[cfg(test)]
mod golden_tests;
pub mod hash;
mod hash_ops;
mod integer;
mod limits;
mod op;
pub mod ops;
mod result;
pub mod sizes;
mod stored;
mod string_ops;
mod tally;
#[cfg(test)]
mod tests;
mod work;

pub use float::check_float;
pub use integer::parse_integer;
pub use op::{Deadline, ExpireIf, Presence, ValueOp};
pub use result::{ValueError, ValueResult};
pub use stored::{Change, Stored};
pub use tally::{Addend, Tally, Total, decimal_text};
pub use work::scan_work;
