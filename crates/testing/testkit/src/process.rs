//! A real process that a test can start, kill, pause, and start again with the same arguments.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use isotherm_types::default_http_address;
use rustix::process::{Pid, Signal, kill_process};

use crate::http;
use crate::spawner::Spawner;

/// Command line, environment and files of a process, used for every start.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    /// Name for error messages, such as `node-2`.
    pub name: String,
    /// Path of the program.
    pub program: PathBuf,
    /// Arguments after the program's name.
    pub args: Vec<OsString>,
    /// Environment variables, added to those of the test.
    pub env: BTreeMap<String, String>,
    /// Address of the gRPC server; the HTTP server listens on this port plus 1000.
    pub listen: SocketAddr,
    /// Data directory that `args` names.
    pub data_dir: PathBuf,
    /// File for standard output and standard error; later starts append to it.
    pub log: PathBuf,
}

/// A process of a test, running or not. Dropping it kills and reaps the process.
#[derive(Debug)]
pub struct Process {
    spec: ProcessSpec,
    child: Option<Child>,
    paused: bool,
    starts: u32,
    last_end: Option<ExitStatus>,
}

impl Process {
    /// Creates the handle; does not start the process.
    pub fn new(spec: ProcessSpec) -> Self {
        Self { spec, child: None, paused: false, starts: 0, last_end: None }
    }

    /// The settings for every start.
    pub fn spec(&self) -> &ProcessSpec {
        &self.spec
    }

    /// The settings, to change them for the next start.
    pub fn spec_mut(&mut self) -> &mut ProcessSpec {
        &mut self.spec
    }

    /// Number of starts so far.
    pub fn starts(&self) -> u32 {
        self.starts
    }

    /// How the process ended when it last did so by itself.
    pub fn last_end(&self) -> Option<ExitStatus> {
        self.last_end
    }

    /// Process id; `None` unless the process runs. A paused process counts as running.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Whether [`Process::pause`] has stopped the process.
    pub fn is_paused(&self) -> bool {
        self.paused
    }

    /// Address of the process's HTTP server.
    pub fn http(&self) -> SocketAddr {
        default_http_address(self.spec.listen)
    }

    /// File with the output of the process.
    pub fn log(&self) -> &Path {
        &self.spec.log
    }

    /// Starts the process unless it runs.
    pub fn start(&mut self, spawner: &Spawner) -> anyhow::Result<()> {
        if self.is_running()? {
            return Ok(());
        }
        let spec = &self.spec;
        let log = File::options()
            .create(true)
            .append(true)
            .open(&spec.log)
            .with_context(|| format!("open {}", spec.log.display()))?;
        let mut command = Command::new(&spec.program);
        command.args(&spec.args).envs(&spec.env).stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        let child = spawner
            .spawn(command)
            .with_context(|| format!("start {} ({})", spec.name, spec.program.display()))?;
        self.child = Some(child);
        self.starts += 1;
        Ok(())
    }

    /// Whether the process runs. Reaps it if it has ended by itself.
    pub fn is_running(&mut self) -> io::Result<bool> {
        Ok(self.child.is_some() && self.reap_if_ended()?.is_none())
    }

    /// Sends SIGKILL and waits until the process has ended.
    pub fn kill(&mut self) -> io::Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        self.paused = false;
        Ok(())
    }

    /// Sends SIGKILL without waiting, so that several processes end at the same moment. Call
    /// [`Process::kill`] afterwards, which waits.
    pub fn kill_no_wait(&mut self) -> io::Result<()> {
        self.child.as_mut().map_or(Ok(()), Child::kill)
    }

    /// Sends SIGSTOP: the process keeps its connections and does not respond.
    pub fn pause(&mut self) -> io::Result<()> {
        self.signal(Signal::STOP)?;
        self.paused = self.child.is_some();
        Ok(())
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) -> io::Result<()> {
        self.paused = false;
        self.signal(Signal::CONT)
    }

    /// Sends SIGTERM, which asks for a clean shutdown.
    pub fn terminate(&mut self) -> io::Result<()> {
        self.signal(Signal::TERM)
    }

    /// Waits until the process ends by itself. Returns `None` if it does not run, and an error if it
    /// still runs after `timeout`.
    pub async fn wait_ended(&mut self, timeout: Duration) -> anyhow::Result<Option<ExitStatus>> {
        let deadline = Instant::now() + timeout;
        while self.child.is_some() {
            if let Some(status) = self.reap_if_ended()? {
                return Ok(Some(status));
            }
            if Instant::now() >= deadline {
                bail!("{} still runs after {timeout:?}", self.spec.name);
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(None)
    }

    /// Waits until `GET /ready` returns 200. Fails at `deadline`, or as soon as the process ends.
    pub async fn wait_ready(&mut self, deadline: Instant) -> anyhow::Result<()> {
        let mut last = "no request yet".to_owned();
        loop {
            if let Some(status) = self.reap_if_ended()? {
                bail!("{} ended ({status}) before it was ready", self.spec.name);
            }
            match http::get(self.http(), "/ready", Duration::from_secs(1)).await {
                Ok((200, _)) => return Ok(()),
                Ok((status, body)) => last = format!("{status} {}", body.trim()),
                Err(error) => {
                    last = format!("{error} (before: {last})").chars().take(200).collect()
                }
            }
            if Instant::now() >= deadline {
                bail!("{} is not ready in time: {last}", self.spec.name);
            }
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
    }

    fn reap_if_ended(&mut self) -> io::Result<Option<ExitStatus>> {
        let Some(child) = self.child.as_mut() else { return Ok(None) };
        let status = child.try_wait()?;
        if status.is_some() {
            self.last_end = status;
            self.child = None;
            self.paused = false;
        }
        Ok(status)
    }

    fn signal(&mut self, signal: Signal) -> io::Result<()> {
        // A child keeps its process id until it is reaped, so no other process can get the signal.
        match self.child.as_ref().and_then(|c| Pid::from_raw(c.id().cast_signed())) {
            Some(pid) => Ok(kill_process(pid, signal)?),
            None => Ok(()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // An error can be ignored: the kernel kills the process when the spawner ends.
        let _ = self.kill();
    }
}
