//! Faults of the disk under a running process: `strace` changes the results of its system calls.
//!
//! Only the threads that write to the disk are traced, so the rest of the process keeps its speed, and no
//! other system call fails. `strace` logs each call that it changed, which shows whether the fault had an
//! effect.

use std::env;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::spawner::Spawner;

/// Thread that writes and syncs the log of a process.
const LOG_THREAD: &str = "log-writer";
/// Start of the names of the threads that write tables.
const TABLE_THREADS: &str = "rocksdb:";
const SYNCS: &str = "fsync,fdatasync";
const WRITES: &str = "write,pwrite64";
const ATTACH_MAX: Duration = Duration::from_secs(5);
const DETACH_MAX: Duration = Duration::from_secs(5);

/// A fault of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// The `nth` sync of the log from now on fails with EIO; the first has the number 1. Calls of `fsync` and
    /// `fdatasync` are counted separately, so one of each may fail.
    LogSyncFails {
        /// Number of the sync.
        nth: u32,
    },
    /// The `nth` write to the log from now on fails with EIO; the first has the number 1.
    LogWriteFails {
        /// Number of the write.
        nth: u32,
    },
    /// The next sync of a table fails with EIO.
    TableSyncFails,
    /// Every sync takes this much longer.
    SyncsTake(Duration),
    /// Syncs return success, but store nothing.
    SyncsDoNothing,
}

impl DiskFault {
    fn affects(self, thread: &str) -> bool {
        let (is_log, is_table) = (thread == LOG_THREAD, thread.starts_with(TABLE_THREADS));
        match self {
            Self::LogSyncFails { .. } | Self::LogWriteFails { .. } => is_log,
            Self::TableSyncFails => is_table,
            Self::SyncsTake(_) | Self::SyncsDoNothing => is_log || is_table,
        }
    }

    /// The system calls that the fault changes, and how, in the syntax of `strace`.
    fn injection(self) -> (&'static str, String) {
        match self {
            Self::LogSyncFails { nth } => (SYNCS, format!("error=EIO:when={nth}")),
            Self::LogWriteFails { nth } => (WRITES, format!("error=EIO:when={nth}")),
            Self::TableSyncFails => (SYNCS, "error=EIO:when=1".to_owned()),
            Self::SyncsTake(time) => (SYNCS, format!("delay_exit={}", time.as_micros())),
            Self::SyncsDoNothing => (SYNCS, "retval=0".to_owned()),
        }
    }
}

/// A [`DiskFault`] in effect. It ends when this value is dropped, or when the process ends.
#[derive(Debug)]
pub struct ActiveDiskFault {
    strace: Child,
    calls: PathBuf,
}

impl ActiveDiskFault {
    /// Injects `fault` into the process `pid`, whose log is in the directory `log`. `calls`: file for the
    /// changed system calls.
    pub(crate) fn inject(
        spawner: &Spawner,
        fault: DiskFault,
        (pid, log): (u32, &Path),
        calls: PathBuf,
    ) -> anyhow::Result<Self> {
        let threads = threads_of(pid, |name| fault.affects(name)).context("list the threads")?;
        let mut paths = Vec::new();
        if matches!(fault, DiskFault::LogWriteFails { .. }) {
            // The log's thread also writes to other files: it wakes threads through an eventfd.
            paths = files_in(log, "log").context("list the files of the log")?;
        }
        Self::attach(spawner, fault.injection(), &threads, &paths, calls)
    }

    /// Why faults cannot be injected on this machine; `None` if they can.
    pub fn unsupported() -> Option<String> {
        let probe = || -> anyhow::Result<()> {
            let spawner = Spawner::start()?;
            let mut command = Command::new("sleep");
            command.arg("60");
            let mut child = spawner.spawn(command)?;
            let calls = env::temp_dir().join(format!("isotherm-strace-{}", child.id()));
            let how = DiskFault::SyncsDoNothing.injection();
            let attached = Self::attach(&spawner, how, &[child.id()], &[], calls.clone());
            child.kill()?;
            child.wait()?;
            drop(attached?);
            fs::remove_file(calls)?;
            Ok(())
        };
        probe().err().map(|error| format!("strace cannot change system calls here: {error:#}"))
    }

    /// Number of system calls that were changed so far.
    pub fn changed_calls(&self) -> io::Result<usize> {
        let calls = fs::read_to_string(&self.calls)?;
        Ok(calls.lines().filter(|l| l.ends_with("(INJECTED)") || l.ends_with("(DELAYED)")).count())
    }

    fn attach(
        spawner: &Spawner,
        (syscalls, how): (&str, String),
        threads: &[u32],
        paths: &[PathBuf],
        calls: PathBuf,
    ) -> anyhow::Result<Self> {
        if threads.is_empty() {
            bail!("the process has no thread that writes to the disk");
        }
        let errors = calls.with_extension("errors");
        let mut command = Command::new("strace");
        command.args(["-qq", "-e", &format!("trace={syscalls}")]);
        command.args(["-e", &format!("inject={syscalls}:{how}")]);
        command.arg("-o").arg(&calls);
        for path in paths {
            command.arg("-P").arg(path);
        }
        for thread in threads {
            command.arg("-p").arg(thread.to_string());
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&errors)?);
        let strace = spawner.spawn(command).context("start strace")?;
        let mut active = Self { strace, calls };
        let attached = active.wait_attached(threads);
        let said = fs::read_to_string(&errors).unwrap_or_default();
        // The file only serves the message below.
        let _ = fs::remove_file(errors);
        attached.with_context(|| said.trim().to_owned())?;
        Ok(active)
    }

    fn wait_attached(&mut self, threads: &[u32]) -> anyhow::Result<()> {
        let deadline = Instant::now() + ATTACH_MAX;
        while !threads.iter().all(|thread| is_traced(*thread)) {
            if let Some(status) = self.strace.try_wait()? {
                bail!("strace ended: {status}");
            }
            if Instant::now() >= deadline {
                bail!("strace did not attach in time");
            }
            thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    /// Asks `strace` to release the threads, and waits until it has ended.
    fn detach(&mut self) -> io::Result<()> {
        let deadline = Instant::now() + DETACH_MAX;
        if let Some(pid) = Pid::from_raw(self.strace.id().cast_signed())
            && self.strace.try_wait()?.is_none()
        {
            kill_process(pid, Signal::TERM)?;
        }
        while self.strace.try_wait()?.is_none() {
            if Instant::now() >= deadline {
                // The kernel releases the threads of a killed tracer.
                self.strace.kill()?;
                self.strace.wait()?;
            }
            thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }
}

impl Drop for ActiveDiskFault {
    fn drop(&mut self) {
        // An error can be ignored: the kernel kills `strace` when the spawner ends.
        let _ = self.detach();
    }
}

fn threads_of(pid: u32, affects: impl Fn(&str) -> bool) -> io::Result<Vec<u32>> {
    let mut threads = Vec::new();
    for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
        let entry = entry?;
        let name = fs::read_to_string(entry.path().join("comm")).unwrap_or_default();
        if affects(name.trim()) {
            threads.extend(entry.file_name().to_string_lossy().parse::<u32>());
        }
    }
    Ok(threads)
}

fn is_traced(thread: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    status.lines().any(|l| l.strip_prefix("TracerPid:").is_some_and(|pid| pid.trim() != "0"))
}

/// The files in `dir` with this extension, as the kernel names them.
fn files_in(dir: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir.canonicalize()?)? {
        let path = entry?.path();
        if path.extension() == Some(OsStr::new(extension)) {
            files.push(path);
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::io::Write;
    use std::sync::mpsc;

    /// The result of each write and sync with its duration, and the number of changed calls.
    type Rounds = (Vec<(io::Result<()>, Duration)>, usize);

    /// Runs a thread that writes to a file in `dir` and syncs it whenever it is told to, as the writer of
    /// a log does, `times` times, with `fault` injected into this process.
    fn rounds(fault: DiskFault, times: usize) -> Option<Rounds> {
        if let Some(reason) = ActiveDiskFault::unsupported() {
            crate::skip(&reason);
            return None;
        }
        let dir = tempfile::tempdir().unwrap();
        let mut file = File::create(dir.path().join("1.log")).unwrap();
        let (go, told) = mpsc::channel::<()>();
        let (done, results) = mpsc::channel();
        let writer = thread::Builder::new().name(LOG_THREAD.to_owned()).spawn(move || {
            for () in told {
                let started = Instant::now();
                let result = file.write_all(b"entry").and_then(|()| file.sync_data());
                done.send((result, started.elapsed())).unwrap();
            }
        });
        let round = |_| {
            go.send(()).unwrap();
            results.recv_timeout(Duration::from_secs(20)).unwrap()
        };
        // A thread gets its name when it begins to run.
        round(0).0.unwrap();
        let spawner = Spawner::start().unwrap();
        let process = (std::process::id(), dir.path());
        let active =
            ActiveDiskFault::inject(&spawner, fault, process, dir.path().join("calls")).unwrap();
        let results: Vec<_> = (0..times).map(round).collect();
        let changed = active.changed_calls().unwrap();
        drop(active);
        drop(go);
        writer.unwrap().join().unwrap();
        Some((results, changed))
    }

    /// One test, because a thread has at most one tracer, and the tests of this module find each other's
    /// threads if they run in one process.
    #[test]
    fn syncs_and_writes_fail_or_are_delayed_as_ordered() {
        let eio = |result: &io::Result<()>| {
            result.as_ref().is_err_and(|error| error.raw_os_error() == Some(5))
        };
        let Some((results, changed)) = rounds(DiskFault::LogSyncFails { nth: 2 }, 3) else {
            return;
        };
        let failed: Vec<bool> = results.iter().map(|(result, _)| eio(result)).collect();
        assert_eq!((failed, changed), (vec![false, true, false], 1));

        let (results, changed) = rounds(DiskFault::LogWriteFails { nth: 1 }, 2).unwrap();
        let failed: Vec<bool> = results.iter().map(|(result, _)| eio(result)).collect();
        assert_eq!((failed, changed), (vec![true, false], 1));

        let delay = Duration::from_millis(200);
        let (results, changed) = rounds(DiskFault::SyncsTake(delay), 2).unwrap();
        assert!(results.iter().all(|(result, time)| result.is_ok() && *time >= delay));
        assert_eq!(changed, 2);

        let (results, changed) = rounds(DiskFault::SyncsDoNothing, 2).unwrap();
        assert!(results.iter().all(|(result, _)| result.is_ok()));
        assert_eq!(changed, 2);
    }
}
