//! Clocks of a process that a test changes while the process runs.
//!
//! A small library, which is compiled from `fake_clock.c` and loaded through `LD_PRELOAD`, takes the place of
//! the C library's clocks. It reads the settings from a file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use thiserror::Error;

use crate::member::Member;

const SOURCE: &str = include_str!("fake_clock.c");
/// Size of a setting: four numbers of 8 bytes.
const SETTING_BYTES: u64 = 32;
/// Number of settings that a clock can have in its life.
const SETTINGS_MAX: u64 = 4096;
/// Time from a change until it takes effect. It is later than the moment at which the process can read the
/// change, so that the monotonic clock never goes back.
const LEAD: Duration = Duration::from_millis(50);

/// Why a clock could not be created or changed.
#[derive(Debug, Error)]
pub enum ClockError {
    /// There is no C compiler, or it cannot build the library.
    #[error("cannot change the clock of a process here (needs cc and glibc): {0}")]
    Unsupported(String),
    /// The file of the clock could not be written.
    #[error("file of a clock: {0}")]
    Io(#[from] io::Error),
    /// The clock was changed too often.
    #[error("a clock can change {SETTINGS_MAX} times")]
    TooManyChanges,
}

/// What the clocks show from `since` on, a time of the real monotonic clock. All times are in nanoseconds.
#[derive(Debug, Clone, Copy, Default)]
struct Setting {
    since: i64,
    /// Time that both clocks gained until `since`.
    gained: i64,
    /// How much faster both clocks run, in millionths.
    rate_ppm: i64,
    /// Additional difference of the wall clock.
    wall: i64,
}

impl Setting {
    fn bytes(self) -> Vec<u8> {
        let Self { since, gained, rate_ppm, wall } = self;
        [since, gained, rate_ppm, wall].into_iter().flat_map(i64::to_ne_bytes).collect()
    }
}

/// The wall clock and the monotonic clock of one process. They are right at first.
#[derive(Debug)]
pub struct FakeClock {
    library: PathBuf,
    path: PathBuf,
    file: File,
    current: Setting,
    changes: u64,
}

impl FakeClock {
    /// Creates a clock for each of `members`, with its files in `dir`.
    pub(crate) fn create_all(
        dir: &Path,
        members: &[Member],
    ) -> Result<BTreeMap<Member, Self>, ClockError> {
        let library = dir.join("fake_clock.so");
        compile(&library)?;
        let clock = |member: &Member| {
            let path = dir.join(format!("{member}.clock"));
            Ok((*member, Self::create(library.clone(), path)?))
        };
        members.iter().map(clock).collect()
    }

    fn create(library: PathBuf, path: PathBuf) -> Result<Self, ClockError> {
        let file = File::create_new(&path)?;
        file.set_len(SETTINGS_MAX * SETTING_BYTES)?;
        Ok(Self { library, path, file, current: Setting::default(), changes: 0 })
    }

    /// Environment of the process.
    pub(crate) fn env(&self) -> [(String, String); 2] {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        [
            ("LD_PRELOAD".to_owned(), text(&self.library)),
            ("ISOTHERM_FAKE_CLOCK".to_owned(), text(&self.path)),
        ]
    }

    /// Sets the wall clock `seconds` ahead of the real time, or behind it. The monotonic clock, which every
    /// system protects from such jumps, is not affected.
    pub fn jump(&mut self, seconds: i64) -> Result<(), ClockError> {
        // Cancels what the clock gained by its rate.
        let gained = self.next().gained;
        self.change(self.current.rate_ppm, seconds * 1_000_000_000 - gained)
    }

    /// Makes both clocks run faster by `percent`, or slower, from their current times on.
    pub fn set_rate(&mut self, percent: i64) -> Result<(), ClockError> {
        self.change(percent * 10_000, self.current.wall)
    }

    /// Corrects the wall clock and the rate. The monotonic clock keeps what it gained.
    pub fn heal(&mut self) -> Result<(), ClockError> {
        if self.current.rate_ppm != 0 || self.current.wall != -self.current.gained {
            self.set_rate(0)?;
            self.jump(0)?;
        }
        Ok(())
    }

    /// Blocks until all changes have taken effect, for [`LEAD`] at most.
    pub(crate) fn wait_for_changes(&self) {
        let rest = u64::try_from(self.current.since - monotonic_nanos()).unwrap_or(0);
        std::thread::sleep(Duration::from_nanos(rest));
    }

    /// The current setting, continued at the next possible change.
    fn next(&self) -> Setting {
        let since = monotonic_nanos() + LEAD.as_nanos() as i64;
        // The order of changes is kept if two of them follow at once.
        let since = since.max(self.current.since);
        let gained = (since - self.current.since) / 1000 * self.current.rate_ppm / 1000;
        Setting { since, gained: self.current.gained + gained, ..self.current }
    }

    fn change(&mut self, rate_ppm: i64, wall: i64) -> Result<(), ClockError> {
        if self.changes + 1 >= SETTINGS_MAX {
            return Err(ClockError::TooManyChanges);
        }
        self.current = Setting { rate_ppm, wall, ..self.next() };
        self.changes += 1;
        self.file.write_all_at(&self.current.bytes(), self.changes * SETTING_BYTES)?;
        Ok(())
    }
}

fn monotonic_nanos() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}

fn compile(library: &Path) -> Result<(), ClockError> {
    let unsupported = |error: io::Error| ClockError::Unsupported(format!("cc: {error}"));
    let size = format!("-DSETTINGS_BYTES={}", SETTINGS_MAX * SETTING_BYTES);
    let mut compiler = Command::new("cc")
        .args(["-O2", "-shared", "-fPIC", &size, "-x", "c", "-", "-o"])
        .arg(library)
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(unsupported)?;
    let mut input = compiler.stdin.take().expect("the input is a pipe");
    let written = input.write_all(SOURCE.as_bytes());
    drop(input);
    let output = compiler.wait_with_output().map_err(unsupported)?;
    if !output.status.success() {
        return Err(ClockError::Unsupported(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    written.map_err(unsupported)
}

#[cfg(test)]
mod tests;
