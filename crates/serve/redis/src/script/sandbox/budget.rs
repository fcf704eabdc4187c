//! The time and memory that one script may take.

use rustix::time::{ClockId, clock_gettime};
use std::cell::{Cell, OnceCell};
use std::time::{Duration, Instant};

/// Processor time of one script. Unlike elapsed time, it does not run out because the machine is busy.
pub(in crate::script) const CPU_TIME_MAX: Duration = Duration::from_millis(500);
/// Memory of an interpreter: 16 MiB of live data, half as much garbage (see `library.lua`), and one new value.
pub(super) const MEMORY_BYTES_MAX: usize = (16 + 8 + 2) * 1024 * 1024;
/// How the error of a script begins that has reached a limit.
pub(in crate::script) const CUT_OFF: &str = "ERR the script was cut off and was not applied";

/// Decides when a script is cut off. After that every check fails, so the script cannot catch the error and go on.
pub(super) struct Budget {
    cpu_time: Duration,
    cpu_start: Duration,
    deadline: Instant,
    /// No limit can be reached earlier. Reading the processor time is a system call.
    next_check: Cell<Instant>,
    stopped: OnceCell<String>,
}

impl Budget {
    /// Starts to count the time of this thread.
    pub(super) fn new(cpu_time: Duration, deadline: Instant) -> Self {
        let next_check = Cell::new(deadline.min(Instant::now() + cpu_time));
        Self { cpu_time, cpu_start: thread_time(), deadline, next_check, stopped: OnceCell::new() }
    }

    /// Fails if the script has to end.
    pub(super) fn check(&self) -> mlua::Result<()> {
        if let Some(message) = self.stopped() {
            return Err(mlua::Error::runtime(message));
        }
        let now = Instant::now();
        if now < self.next_check.get() {
            return Ok(());
        }
        if now >= self.deadline {
            return Err(self.cut_off("it did not end in time"));
        }
        let Some(left) = (self.cpu_start + self.cpu_time).checked_sub(thread_time()) else {
            let ms = self.cpu_time.as_millis();
            return Err(self.cut_off(&format!("it computed for more than {ms} ms")));
        };
        self.next_check.set(self.deadline.min(now + left));
        Ok(())
    }

    /// Ends the script. The first reason is kept.
    pub(super) fn cut_off(&self, reason: &str) -> mlua::Error {
        let message = || format!("{CUT_OFF}: {reason}");
        mlua::Error::runtime(self.stopped.get_or_init(message))
    }

    /// The error for the client, if the script was cut off.
    pub(super) fn stopped(&self) -> Option<&str> {
        self.stopped.get().map(String::as_str)
    }
}

fn thread_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
