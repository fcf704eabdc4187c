//! Runs many lives, each in a process of its own.
#![allow(clippy::print_stdout)]

use crate::columns::ColumnCoverage;
use crate::hot_keys::HotCoverage;
use crate::life::Life;
use crate::losses::Loss;
use crate::mistakes::Mistake;
use crate::rules::Rule;
use crate::shortages::Shortage;
use crate::transactions::Coverage;
use crate::zones::ZoneFault;
use clap::ValueEnum;
use isotherm_jepsen::lives::{Kind, Plot, Record, Summary};
use parking_lot::Mutex;
use std::io;
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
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

/// Prints why the life of `seed` has failed.
fn print_result(seed: u64, ended: &io::Result<Output>) {
    match ended {
        Ok(output) if output.stdout.is_empty() => println!("seed {seed} failed: {}", output.status),
        Ok(output) => print!("{}", String::from_utf8_lossy(&output.stdout)),
        Err(error) => println!("seed {seed} cannot be run: {error}"),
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
    /// Whether an operator makes a mistake in each life, and which one if it is always the same.
    pub mistakes: Option<Option<Mistake>>,
    /// The same for a loss of processes.
    pub losses: Option<Option<Loss>>,
    /// The same for a shortage.
    pub shortages: Option<Option<Shortage>>,
    /// The same for a fault of a zone.
    pub zones: Option<Option<ZoneFault>>,
    /// Whether the clients use transactions and expiry.
    pub transactions: bool,
    /// Whether the clocks stand still for the lease of the oracle.
    pub frozen_clocks: bool,
    /// Whether declarations of tables change beside writers.
    pub tables: bool,
    /// Whether watchers follow the changes.
    pub watches: bool,
    /// Whether the seed decides the kind of each life, instead of the fields above.
    pub has_all_kinds: bool,
    /// Where the lives are recorded.
    pub record: Option<Record>,
    /// Whether the other lives still run after one has failed.
    pub keeps_going: bool,
}

impl Runner {
    /// Runs the lives, and prints the progress and each failure.
    pub fn run(mut self) -> anyhow::Result<ExitCode> {
        let mut record = self.record.take();
        let seeds = match &record {
            Some(record) => record.missing(self.count),
            None => (self.from..self.from.saturating_add(self.count)).collect(),
        };
        let before = self.count.saturating_sub(seeds.len() as u64);
        let (seeds, stopped) = (Mutex::new(seeds.into_iter()), AtomicBool::new(false));
        let next = || seeds.lock().next().filter(|_| !stopped.load(Ordering::Relaxed));
        let work = |ended: mpsc::Sender<_>| {
            while let Some(seed) = next()
                && ended.send((seed, self.for_seed(seed).live(Life::of(seed)))).is_ok()
            {
            }
        };
        let (mut failed, mut coverage, mut hot) = (0, Coverage::default(), HotCoverage::default());
        std::thread::scope(|scope| {
            let (ended, lives) = mpsc::channel();
            for _ in 0..self.jobs.max(1) {
                let ended = ended.clone();
                scope.spawn(|| work(ended));
            }
            drop(ended);
            let started = Instant::now();
            let mut saved = started;
            for (done, (seed, life)) in (1..).zip(lives) {
                let passed = life.as_ref().ok().filter(|output| output.status.success());
                let summary = passed.map(|output| serde_json::from_slice(&output.stdout));
                if summary.is_none() {
                    failed += 1;
                    if self.keeps_going {
                        print_result(seed, &life);
                    } else if !stopped.swap(true, Ordering::Relaxed) {
                        self.for_seed(seed).print_failure(seed, life);
                    }
                }
                let summary: Option<Summary> = summary.transpose()?;
                if let Some(summary) = &summary {
                    coverage.add(summary);
                    hot.add(summary);
                }
                if let Some(record) = &mut record {
                    record.add(seed, summary);
                }
                if done % PROGRESS_EVERY == 0 && !stopped.load(Ordering::Relaxed) {
                    let per_second = done as f64 / started.elapsed().as_secs_f64();
                    println!("{} of {}, {per_second:.2} per second", before + done, self.count);
                    if let Some(record) = &mut record {
                        record.save(std::mem::replace(&mut saved, Instant::now()).elapsed())?;
                    }
                }
            }
            record.map_or(Ok(()), |mut record| record.save(saved.elapsed()))
        })?;
        if failed == 0 || self.keeps_going {
            let columns = ColumnCoverage(&coverage.counts);
            let mut thin = columns.thin();
            if self.transactions && !self.has_kinds() {
                print!("{coverage}");
                thin.extend(coverage.thin());
            }
            print!("{columns}");
            if failed == 0 && !thin.is_empty() {
                println!("the seeds have covered too little: {}", thin.join(", "));
                return Ok(ExitCode::FAILURE);
            }
        }
        if failed == 0 && self.watches && coverage.lacks_changes() {
            println!("the seeds have covered too little: changes of watches");
            return Ok(ExitCode::FAILURE);
        }
        if failed == 0 && hot.lives > 0 {
            println!("{hot}");
            if hot.is_thin() {
                println!("the seeds have covered too little: shared or relayed reads");
                return Ok(ExitCode::FAILURE);
            }
        }
        match failed {
            0 => println!("{} seeds green", self.count),
            _ if self.keeps_going => println!("{failed} of {} seeds failed", self.count),
            _ => {}
        }
        Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// A runner for the kind of life that `seed` has.
    fn for_seed(&self, seed: u64) -> Self {
        let same = Self { record: None, ..*self };
        if !self.has_all_kinds {
            return same;
        }
        let Kind { plot, has_watches, .. } = Kind::of(seed);
        Self {
            mistakes: (plot == Plot::Mistakes).then_some(None),
            losses: (plot == Plot::Losses).then_some(None),
            shortages: (plot == Plot::Shortages).then_some(None),
            zones: (plot == Plot::Zones).then_some(None),
            transactions: plot == Plot::Transactions,
            tables: plot == Plot::Tables,
            watches: has_watches,
            ..same
        }
    }

    /// Whether each life has a mistake, a loss, a shortage or zones.
    fn has_kinds(&self) -> bool {
        self.mistakes.is_some()
            || self.losses.is_some()
            || self.shortages.is_some()
            || self.zones.is_some()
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
        if let Some(kind) = self.mistakes {
            command.arg("--mistakes").arg(kind.unwrap_or(Mistake::of(seed)).name());
        }
        if let Some(kind) = self.losses {
            command.arg("--losses").arg(kind.unwrap_or(Loss::of(seed)).name());
        }
        if let Some(kind) = self.shortages {
            command.arg("--shortages").arg(kind.unwrap_or(Shortage::of(seed)).name());
        }
        if let Some(kind) = self.zones {
            command.arg("--zones").arg(kind.unwrap_or(ZoneFault::of(seed)).name());
        }
        if self.transactions {
            command.arg("--transactions");
        }
        if self.frozen_clocks {
            command.arg("--frozen-clocks");
        }
        if self.tables {
            command.arg("--tables");
        }
        if self.watches {
            command.arg("--watches");
        }
        if let Some(rule) = self.without {
            command.envs(
                rule.switches.iter().map(|(fault, value)| (fault.variable(), value.to_string())),
            );
            if let Some(situation) = rule.situation().and_then(|one| one.to_possible_value()) {
                command.args(["--situation", situation.get_name()]);
            }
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
        // A life with a mistake, a loss, a shortage, zones, transactions or frozen clocks has no events to leave out.
        let is_planned = self.has_kinds() || self.transactions || self.frozen_clocks || self.tables;
        let events_max = if is_planned { 0 } else { EVENTS_MAX };
        let counts: Vec<_> = (0..events_max).collect();
        let events = counts.get(counts.partition_point(|events| !fails(events))).copied();
        let life = Life { events, ..Life::of(seed) };
        let ended = if life.events.is_some() { self.live(life) } else { ended };
        if let Ok(output) = &ended {
            let log = String::from_utf8_lossy(&output.stderr);
            let lines: Vec<&str> = log.lines().collect();
            for line in &lines[lines.len().saturating_sub(LINES)..] {
                println!("{line}");
            }
        }
        print_result(seed, &ended);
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
