//! The memory that this process can use.

use crate::control_groups::memory_limit;
use procfs::{Current, Meminfo};

/// The memory of the machine in bytes, or the limit of a control group of this process if that is lower.
pub fn available_memory() -> Option<u64> {
    let machine = Meminfo::current().ok().map(|memory| memory.mem_total);
    machine.into_iter().chain(memory_limit()).min()
}
