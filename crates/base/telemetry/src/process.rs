//! Resource usage and limits of this process, from the kernel.

use procfs::process::Process;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fmt::Write;

/// Maximum number of open files of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileLimit(u64);

/// Used if the system sets no limit.
const FILES_WITHOUT_LIMIT: u64 = 1 << 20;
const CONNECTIONS_MIN: u64 = 64;
const CONNECTIONS_MAX: u64 = 16 << 10;
const REDIS_CONNECTIONS_MAX: u64 = 64 << 10;
const POSTGRES_CONNECTIONS_MAX: u64 = 4 << 10;
/// The most tables that the data engine keeps open.
const TABLE_FILES_MAX: u64 = 4096;
/// For the log engine, HTTP clients and outgoing connections, 256 each.
const OTHER_FILES: u64 = 768;

impl FileLimit {
    /// The current limit.
    pub fn now() -> Self {
        Self(getrlimit(Resource::Nofile).current.unwrap_or(FILES_WITHOUT_LIMIT))
    }

    /// Maximum number of connections that a server accepts: a quarter of the files. Databases may use half of
    /// them, and the process also opens connections itself.
    pub fn connections_max(self) -> usize {
        (self.0 / 4).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX) as usize
    }

    /// Maximum number of connections to the Redis port, in a node that may also have a PostgreSQL port.
    pub fn redis_connections_max(self, has_postgres: bool) -> usize {
        let taken = if has_postgres { self.postgres_connections_max() as u64 } else { 0 };
        self.spare().saturating_sub(taken).clamp(CONNECTIONS_MIN, REDIS_CONNECTIONS_MAX) as usize
    }

    /// Maximum number of connections to the PostgreSQL port.
    pub fn postgres_connections_max(self) -> usize {
        (self.spare() / 4).clamp(CONNECTIONS_MIN, POSTGRES_CONNECTIONS_MAX) as usize
    }

    /// The files that are left when the databases and the gRPC server use all of theirs. So the clients of other ports
    /// cannot lock out nodes.
    fn spare(self) -> u64 {
        let reserved =
            TABLE_FILES_MAX.min(self.0 / 2) + self.connections_max() as u64 + OTHER_FILES;
        self.0.saturating_sub(reserved)
    }
}

/// Raises the limit of open files to the maximum that the system allows. The initial limit (1,024 on many
/// systems) is meant for programs that cannot handle more. Returns the new limit.
pub fn raise_file_limit() -> FileLimit {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
    let now = FileLimit::now();
    tracing::debug!(files = now.0, "limit of open files");
    now
}

/// The type, name and help text of each metric of resource usage, and its value if that can be read.
pub(crate) fn usage() -> [(&'static str, &'static str, &'static str, Option<f64>); 6] {
    let open = Process::myself().and_then(|own| own.fd_count()).ok().map(|files| files as f64);
    let limit = getrlimit(Resource::Nofile).current.map(|files| files as f64);
    let resident = resident_bytes().map(|bytes| bytes as f64);
    let (allocated, held) = allocator_bytes().unzip();
    [
        ("gauge", "process_resident_memory_bytes", "Resident memory", resident),
        (
            "gauge",
            "process_allocated_memory_bytes",
            "Memory that the program has allocated",
            allocated,
        ),
        ("gauge", "process_allocator_memory_bytes", "Memory that the allocator holds for it", held),
        ("counter", "process_cpu_seconds_total", "User and system CPU time", cpu_seconds()),
        ("gauge", "process_max_fds", "Files that the process may have open", limit),
        ("gauge", "process_open_fds", "Files that the process has open", open),
    ]
}

/// Memory, CPU time and open files in the text format of Prometheus. Values that cannot be read are omitted.
/// Does not use the recorder: its counters are integers, and CPU time is a counter with fractions.
pub(crate) fn render() -> String {
    let mut text = String::new();
    for (kind, name, help, value) in usage() {
        if let Some(value) = value {
            let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n\n");
        }
    }
    text
}

/// The resident memory of this process; `None` without `/proc`.
pub fn resident_bytes() -> Option<u64> {
    Some(Process::myself().ok()?.statm().ok()?.resident * procfs::page_size())
}

/// Allocated bytes, and resident bytes of the pages that the allocator holds. `None` if the program does not
/// use jemalloc.
fn allocator_bytes() -> Option<(f64, f64)> {
    use tikv_jemalloc_ctl::{epoch, stats};
    // The statistics are updated only when the epoch advances.
    epoch::advance().ok()?;
    let allocated = stats::allocated::read().ok()?;
    let resident = stats::resident::read().ok()?;
    (allocated > 0).then_some((allocated as f64, resident as f64))
}

fn cpu_seconds() -> Option<f64> {
    let stat = Process::myself().ok()?.stat().ok()?;
    Some((stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn redis_clients_get_the_files_that_tables_and_peers_leave() {
        for (files, clients) in
            [(1024, 64), (4096, 256), (20_000, 10_136), (65_536, 44_288), (1 << 20, 65_536)]
        {
            assert_eq!(FileLimit(files).redis_connections_max(false), clients, "{files} files");
        }
        let both = FileLimit(20_000);
        assert_eq!(
            (both.redis_connections_max(true), both.postgres_connections_max()),
            (7602, 2534)
        );
    }

    #[test]
    fn file_limit_is_raised_to_the_maximum() {
        let before = getrlimit(Resource::Nofile);
        let low = Rlimit { current: Some(256), ..before };
        setrlimit(Resource::Nofile, low).unwrap();
        assert_eq!(FileLimit::now(), FileLimit(256));
        assert_eq!(FileLimit(256).connections_max(), 64);
        let raised = raise_file_limit();
        assert_eq!(Some(raised.0), before.maximum.or(Some(FILES_WITHOUT_LIMIT)));
        assert!(raised.connections_max() >= 64);
        setrlimit(Resource::Nofile, before).unwrap();
    }

    #[test]
    fn memory_and_cpu_time_of_the_process_are_read() {
        assert!(resident_bytes().is_some_and(|bytes| bytes > 100_000));
        assert!(cpu_seconds().is_some_and(|seconds| seconds >= 0.0));
    }
}
