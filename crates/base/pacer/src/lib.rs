//! The pacer: shares the CPU time that point requests and replication leave among all other work of a node (ADR 0057).
//!
//! Work is charged to an [`Account`], and runs on a thread of the pacer while it has a *slot*. There is one slot per core, and a
//! job gets it for the few milliseconds of a *grant*. Long work calls [`checkpoint`] often, which pauses its thread between two grants.
//!
//! | file | what |
//! |---|---|
//! | `pacer.rs` | [`Pacer`], and the [`Account`] through which work is submitted |
//! | `class.rs` | the classes and their floors |
//! | `signals.rs` | what the foreground reports |
//! | `budget.rs` | when a class may run |
//! | `job_queue.rs` | whose work is next |
//! | `permits.rs` | how many jobs compete for slots |
//! | `pool.rs` | hands out slots and threads |
//! | `running.rs` | [`checkpoint`], and the rest of what running work can ask |
//! | `cpu_time.rs` | the clocks |

mod budget;
mod class;
mod cpu_time;
mod job_queue;
mod pacer;
mod permits;
mod pool;
mod running;
mod signals;
#[cfg(test)]
mod tests;

pub use class::Class;
pub use cpu_time::thread_time;
pub use pacer::{Account, Failed, Pacer, inherit, run, run_blocking};
pub use pool::StuckJob;
pub use running::{checkpoint, is_abandoned, is_slice_over, paused_time};
