//! The time and memory that one script may take.

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Processor time of one script. Unlike elapsed time, it does not run out because the machine is busy.
pub(in crate::script) const CPU_TIME_MAX: Duration = Duration::from_millis(500);
/// Memory of an interpreter: 16 MiB of live data, half as much garbage (see `library.lua`), and one new value.
pub(in crate::script) const MEMORY_BYTES_MAX: usize = (16 + 8 + 2) * 1024 * 1024;
/// How the error of a script begins that has reached a limit.
pub(in crate::script) const CUT_OFF: &str = "ERR the script was cut off and was not applied";
/// How long a reading of the processor time serves later runs. A script gets at most this much beyond its limit.
const READING_AGE_MAX: Duration = Duration::from_millis(1);

thread_local! {
    /// When this thread last read its processor time for the start of a run, and the result.
    static READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// Decides when a script is cut off. After that every check fails, so the script cannot catch the error and go on.
///
/// The lock is never contended. The functions of an interpreter hold its budget, and move between threads with it.
pub(super) struct Budget(Mutex<Limits>);

struct Limits {
    cpu_time: Duration,
    cpu_start: Duration,
    deadline: Instant,
    /// No limit can be reached earlier. Reading the processor time is a system call.
    next_check: Instant,
    stopped: Option<String>,
}

impl Budget {
    /// Starts to count the time of this thread.
    pub(super) fn new(cpu_time: Duration, deadline: Instant) -> Self {
        let now = Instant::now();
        let (cpu_start, next_check) = (thread_time_at_most(now), deadline.min(now + cpu_time));
        Self(Mutex::new(Limits { cpu_time, cpu_start, deadline, next_check, stopped: None }))
    }

    /// Becomes the budget of the `next` run.
    pub(super) fn renew(&self, next: Self) {
        *self.0.lock() = next.0.into_inner();
    }

    /// Fails if the script has to end.
    pub(super) fn check(&self) -> mlua::Result<()> {
        self.0.lock().check()
    }

    /// Ends the script. The first reason is kept.
    pub(super) fn cut_off(&self, reason: &str) -> mlua::Error {
        self.0.lock().cut_off(reason)
    }

    /// The error for the client, if the script was cut off.
    pub(super) fn stopped(&self) -> Option<String> {
        self.0.lock().stopped.clone()
    }
}

impl Limits {
    fn check(&mut self) -> mlua::Result<()> {
        if let Some(message) = &self.stopped {
            return Err(mlua::Error::runtime(message));
        }
        let now = Instant::now();
        if now < self.next_check {
            return Ok(());
        }
        if now >= self.deadline {
            return Err(self.cut_off("it did not end in time"));
        }
        let Some(left) = (self.cpu_start + self.cpu_time).checked_sub(thread_time()) else {
            let ms = self.cpu_time.as_millis();
            return Err(self.cut_off(&format!("it computed for more than {ms} ms")));
        };
        self.next_check = self.deadline.min(now + left);
        Ok(())
    }

    fn cut_off(&mut self, reason: &str) -> mlua::Error {
        mlua::Error::runtime(self.stopped.get_or_insert_with(|| format!("{CUT_OFF}: {reason}")))
    }
}

/// A string that a function in Rust builds for its script. The interpreter does not count this buffer, and needs as
/// much for its copy.
pub(super) struct Buffer<'a> {
    bytes: Vec<u8>,
    capacity: usize,
    budget: &'a Budget,
}

impl<'a> Buffer<'a> {
    pub(super) fn new(lua: &mlua::Lua, budget: &'a Budget) -> Self {
        let capacity = MEMORY_BYTES_MAX.saturating_sub(lua.used_memory()) / 2;
        Self { bytes: Vec::new(), capacity, budget }
    }

    /// Cuts the script off if its memory has no room for `part`.
    pub(super) fn append(&mut self, part: &[u8]) -> mlua::Result<()> {
        if self.bytes.len() + part.len() > self.capacity {
            return Err(self.budget.cut_off("it used too much memory"));
        }
        self.bytes.extend_from_slice(part);
        Ok(())
    }

    pub(super) fn finish(self, lua: &mlua::Lua) -> mlua::Result<mlua::LuaString> {
        lua.create_string(self.bytes)
    }
}

/// An upper bound of the processor time of this thread. Short scripts that follow each other share one system call.
fn thread_time_at_most(now: Instant) -> Duration {
    if let Some((at, time)) = READING.get()
        && now - at < READING_AGE_MAX
    {
        return time + (now - at);
    }
    let time = thread_time();
    READING.set(Some((now, time)));
    time
}

fn thread_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
