//! Starts child processes that end with the test.
//!
//! Each child asks the kernel to kill it when its parent ends (`PR_SET_PDEATHSIG`). For the kernel,
//! the parent is the *thread* that forked, and an async runtime ends idle worker threads. Therefore
//! a dedicated thread forks all children and runs as long as the [`Spawner`] exists.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};

struct Job {
    command: Command,
    reply: mpsc::Sender<io::Result<Child>>,
}

/// Handle of the thread that forks. Dropping it kills the children, so reap them first.
#[derive(Debug)]
pub struct Spawner {
    jobs: Option<mpsc::Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Spawner {
    /// Starts the forking thread.
    pub fn start() -> io::Result<Self> {
        let (jobs, inbox) = mpsc::channel::<Job>();
        let thread = thread::Builder::new().name("spawner".to_owned()).spawn(move || {
            for Job { mut command, reply } in inbox {
                // Without a receiver, the handle is dropped here; the child ends with this thread.
                let _ = reply.send(spawn(&mut command));
            }
        })?;
        Ok(Self { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Starts `command` in a new process group, so that a Ctrl-C for the test does not reach it.
    pub fn spawn(&self, command: Command) -> io::Result<Child> {
        let (reply, result) = mpsc::channel();
        let ended = || io::Error::other("the spawner has ended");
        let jobs = self.jobs.as_ref().ok_or_else(ended)?;
        jobs.send(Job { command, reply }).map_err(|_| ended())?;
        result.recv().map_err(|_| ended())?
    }
}

impl Drop for Spawner {
    fn drop(&mut self) {
        drop(self.jobs.take());
        if let Some(thread) = self.thread.take() {
            // The thread only forwards spawn results; a panic there has nothing to clean up.
            let _ = thread.join();
        }
    }
}

#[allow(unsafe_code)]
fn spawn(command: &mut Command) -> io::Result<Child> {
    let parent = getpid();
    command.process_group(0);
    // SAFETY: the closure runs in the child between fork and exec, where only async-signal-safe
    // calls are allowed: prctl and getppid are bare system calls, and nothing allocates.
    unsafe {
        command.pre_exec(move || {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            // If the parent ended before the call above, the kernel would never send the signal.
            if getppid() == Some(parent) { Ok(()) } else { Err(io::Error::other("orphaned")) }
        });
    }
    command.spawn()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::process::ExitStatusExt;

    #[test]
    fn dropping_the_spawner_kills_its_children() {
        let spawner = Spawner::start().unwrap();
        let mut command = Command::new("sleep");
        command.arg("60");
        let mut child = spawner.spawn(command).unwrap();
        assert!(child.try_wait().unwrap().is_none());
        drop(spawner);
        assert_eq!(child.wait().unwrap().signal(), Some(9));
    }

    #[test]
    fn a_missing_program_is_an_error() {
        let spawner = Spawner::start().unwrap();
        assert!(spawner.spawn(Command::new("/no/such/program")).is_err());
    }
}
