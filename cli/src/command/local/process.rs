//! A process of a local cluster, as stored in `cluster.json`.

use super::ports;
use crate::environment::PROCESS_VARIABLES;
use crate::failure::{Failure, UNEXPECTED};
use procfs::process::{Process as Running, all_processes};
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

/// Number of log lines in the error for a process that ended early.
const TAIL_LINES: usize = 5;
/// The memory is passed in a variable and not a flag, because the command line is stored, and the memory can differ at the
/// next start.
const MEMORY_VARIABLE: &str = "ISOTHERM_MEMORY_BYTES";
/// The delay is passed in a variable too, because an older binary would refuse the flag.
const STOP_DELAY_VARIABLE: &str = "ISOTHERM_STOP_DELAY";

/// The processes that this command has started.
static STARTED: Mutex<Vec<Process>> = Mutex::new(Vec::new());

/// A process of the cluster, running or stopped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Process {
    pub id: u64,
    pub address: String,
    pub http: String,
    /// The address for Redis clients, if it is a node that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis: Option<String>,
    /// The address for PostgreSQL clients, if it is a node that has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<String>,
    /// 0 if the process was stopped or not started yet.
    pub pid: u32,
    pub data_dir: PathBuf,
    pub log: PathBuf,
    pub argv: Vec<String>,
}

/// The arguments of a process without the program name.
type Arguments = Vec<String>;

fn arguments(process: &Running) -> Arguments {
    process.cmdline().unwrap_or_default().into_iter().skip(1).collect()
}

/// The pids of all processes of this machine, by their arguments.
pub fn by_arguments() -> HashMap<Arguments, u32> {
    let all = all_processes().into_iter().flatten().flatten();
    let all = all.map(|process| (arguments(&process), process.pid.cast_unsigned()));
    all.filter(|(args, _)| !args.is_empty()).collect()
}

impl Process {
    /// All addresses at which it listens.
    pub fn addresses(&self) -> impl Iterator<Item = &String> {
        [&self.address, &self.http].into_iter().chain(&self.redis).chain(&self.postgres)
    }

    /// Whether it listens on all addresses of the machine.
    pub fn listens_everywhere(&self) -> bool {
        self.argument("--listen").is_some_and(|address| address.starts_with("0.0.0.0:"))
    }

    /// Whether it is a member that was removed from the meta service.
    pub fn is_removed(&self) -> bool {
        isotherm_meta::successors_of_removed(&self.data_dir).is_some()
    }

    fn own_arguments(&self) -> Arguments {
        self.argv.iter().skip(1).filter(|arg| !arg.is_empty()).cloned().collect()
    }

    /// The process that has the stored pid, which may be another program by now.
    fn holder_of_pid(&self) -> Option<Running> {
        Running::new(self.pid.cast_signed()).ok()
    }

    /// Whether the process runs. Compares the arguments too, because the pid may have been reused.
    pub fn is_running(&self) -> bool {
        self.holder_of_pid().is_some_and(|process| arguments(&process) == self.own_arguments())
    }

    /// Updates the pid if the process runs under another one than stored. The command that started it may
    /// have been killed before it could save the pid.
    pub fn update_pid(&mut self, running: &HashMap<Arguments, u32>) {
        if !self.is_running() {
            self.pid = running.get(&self.own_arguments()).copied().unwrap_or(0);
        }
    }

    /// The value of a flag in the stored command line.
    pub fn argument(&self, flag: &str) -> Option<&str> {
        let at = self.argv.iter().position(|arg| arg == flag)?;
        self.argv.get(at + 1).map(String::as_str)
    }

    /// Starts the process. A node sizes its caches for `memory_bytes`, unless the environment names another size.
    pub fn start(&mut self, memory_bytes: Option<u64>) -> Result<(), Failure> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = Command::new(&self.argv[0]);
        for name in PROCESS_VARIABLES {
            command.env_remove(name);
        }
        if let Some(bytes) = memory_bytes
            && std::env::var_os(MEMORY_VARIABLE).is_none_or(|given| given.is_empty())
        {
            command.env(MEMORY_VARIABLE, bytes.to_string());
        }
        // All nodes stop together, so a load balancer would have none to turn to.
        command.env(STOP_DELAY_VARIABLE, "0s");
        let child = command
            .args(&self.argv[1..])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C must reach only `up`, which then stops the processes in order.
            .process_group(0)
            .spawn();
        let child =
            child.map_err(|e| Failure::new(UNEXPECTED, format!("{}: {e}", self.argv[0])))?;
        self.pid = child.id();
        STARTED.lock().unwrap_or_else(PoisonError::into_inner).push(self.clone());
        Ok(())
    }

    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = Pid::from_raw(self.pid as i32).filter(|_| self.is_running()) {
            let _ = kill_process(pid, signal);
        }
    }

    /// Whether the process exists. Unlike `is_running` this includes a process that has just started, whose
    /// command line the kernel does not show yet.
    pub fn exists(&self) -> bool {
        // A child process that has ended is a zombie until it is waited for.
        reap();
        let Some(process) = self.holder_of_pid() else { return false };
        let is_starting = process.cmdline().is_ok_and(|line| line.is_empty()) && process.is_alive();
        is_starting || self.is_running()
    }

    /// Whether this process, and not another one, listens at its address.
    pub fn is_serving(&self) -> bool {
        self.is_running() && ports::is_served_by(&self.address, self.pid)
    }

    /// The failure for a process that has ended, with the last lines of its log.
    pub fn exit_failure(&self) -> Failure {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = text.lines().rev().take(TAIL_LINES).collect();
        let tail = lines.into_iter().rev().collect::<Vec<_>>().join("\n");
        let (address, log) = (&self.address, self.log.display());
        let why = format!("the process of {address} has ended; the last lines of {log}:\n{tail}");
        Failure::new(UNEXPECTED, why)
    }
}

/// Kills the processes that this command has started. They would outlive it, because they have their own process groups.
pub fn kill_children() {
    STARTED
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .iter()
        .for_each(|process| process.signal(Signal::KILL));
}

/// Reaps child processes that have ended.
pub fn reap() {
    use rustix::process::{WaitOptions, wait};
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}
