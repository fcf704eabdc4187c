//! Runs many lives, each in a process of its own.
#![allow(clippy::print_stdout)]

use crate::life::Life;
use crate::rules::Rule;
use isotherm_jepsen::lives::Record;
use isotherm_jepsen::lives::Summary;
use std::io;
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Instant;

/// Number of log lines that a failure prints.
const LINES: usize = 50;
/// Number of lives between two lines of progress.
const PROGRESS_EVERY: u64 = 50;
/// Largest number of faults and changes in a life.
const EVENTS_MAX: usize = 20;

/// Prints the result of one life.
pub fn report(seed: u64, lived: anyhow::Result<Summary>) -> ExitCode {
    match lived {
        Ok(summary) => {
            println!("{}", serde_json::to_string(&summary).expect("texts and numbers"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            println!("seed {seed} failed: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Lives to run.
#[derive(Debug)]
pub struct Runner {
    /// First seed. Ignored with a record, which says where to continue.
    pub from: u64,
    /// Number of lives; with a record, those in it included.
    pub count: u64,
    /// Number of lives at the same time.
    pub jobs: usize,
    /// The rule that is broken.
    pub without: Option<Rule>,
    /// Where lives that pass are recorded.
    pub record: Option<Record>,
}

impl Runner {
    /// Runs all lives. Ends at the first failure.
    pub fn run(mut self) -> anyhow::Result<ExitCode> {
        let mut record = self.record.take();
        let before = record.as_ref().map_or(0, |record| record.passed().seeds);
        let from = if record.is_some() { before + 1 } else { self.from };
        let end = from.saturating_add(self.count.saturating_sub(before));
        let (next, failed) = (AtomicU64::new(from), AtomicBool::new(false));
        let work = |ended: mpsc::Sender<_>| {
            while !failed.load(Ordering::Relaxed) {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                let is_wanted = seed < end;
                if !is_wanted || ended.send((seed, self.live(Life::of(seed)))).is_err() {
                    return;
                }
            }
        };
        std::thread::scope(|scope| {
            let (ended, lives) = mpsc::channel();
            for _ in 0..self.jobs.max(1) {
                let ended = ended.clone();
                scope.spawn(|| work(ended));
            }
            drop(ended);
            let (mut green, started) = (0, Instant::now());
            let mut saved = started;
            for (seed, life) in lives {
                match life {
                    Ok(output) if output.status.success() => {
                        green += 1;
                        if let Some(record) = &mut record {
                            record.add(serde_json::from_slice(&output.stdout)?);
                        }
                    }
                    life if !failed.swap(true, Ordering::Relaxed) => self.print_failure(seed, life),
                    _ => {}
                }
                if green % PROGRESS_EVERY == 0 {
                    let per_second = green as f64 / started.elapsed().as_secs_f64();
                    println!("{} of {}, {per_second:.2} per second", before + green, self.count);
                    if let Some(record) = &mut record {
                        record.save(std::mem::replace(&mut saved, Instant::now()).elapsed())?;
                    }
                }
            }
            record.map_or(Ok(()), |mut record| record.save(saved.elapsed()))
        })?;
        if failed.into_inner() {
            return Ok(ExitCode::FAILURE);
        }
        println!("{} seeds green", self.count);
        Ok(ExitCode::SUCCESS)
    }

    fn live(&self, life: Life) -> io::Result<Output> {
        let mut command = self.command(life)?;
        command.stdin(Stdio::null()).output()
    }

    fn command(&self, Life { seed, events, .. }: Life) -> io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--seed", &seed.to_string()]);
        if let Some(events) = events {
            command.args(["--events", &events.to_string()]);
        }
        if let Some(rule) = self.without {
            command.envs(rule.switches.iter().copied());
        }
        Ok(command)
    }

    /// Prints the end of the log and the result, for a small number of faults and changes that fails.
    fn print_failure(&self, seed: u64, ended: io::Result<Output>) {
        let fails = |events: &usize| {
            let ended = self.live(Life { events: Some(*events), ..Life::of(seed) });
            ended.is_ok_and(|output| !output.status.success())
        };
        // A life with more events need not fail as well, so the bisection finds a small number, not always the least.
        let counts: Vec<_> = (0..EVENTS_MAX).collect();
        let events = counts.get(counts.partition_point(|events| !fails(events))).copied();
        let life = Life { events, ..Life::of(seed) };
        let ended = if life.events.is_some() { self.live(life) } else { ended };
        match ended {
            Ok(output) => {
                let log = String::from_utf8_lossy(&output.stderr);
                let lines: Vec<&str> = log.lines().collect();
                for line in &lines[lines.len().saturating_sub(LINES)..] {
                    println!("{line}");
                }
                print!("{}", String::from_utf8_lossy(&output.stdout));
            }
            Err(error) => println!("seed {seed} cannot be run: {error}"),
        }
        if let Ok(command) = self.command(life) {
            let switches = command.get_envs().filter_map(|(name, value)| Some((name, value?)));
            let switches =
                switches.map(|(name, value)| format!("{}={} ", name.display(), value.display()));
            let arguments = command.get_args().map(|argument| format!(" {}", argument.display()));
            let (switches, arguments) =
                (switches.collect::<String>(), arguments.collect::<String>());
            println!("repeat it with: {switches}{}{arguments}", command.get_program().display());
        }
    }
}
