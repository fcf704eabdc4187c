#![allow(clippy::unwrap_used, clippy::print_stdout)]
use super::*;
use std::env;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout};
use std::sync::{Condvar, Mutex};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Interval in which the observed process prints its clocks, by its own monotonic clock.
const TICK: Duration = Duration::from_millis(20);
/// Limit for the process to start and for a change to take effect.
const SOON: Duration = Duration::from_secs(20);

/// Milliseconds of the wall clock.
fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Not a test of its own: the process whose clocks the tests below change.
#[test]
#[ignore = "the other tests start it"]
fn prints_its_clocks() {
    let started = Instant::now();
    let (lock, never) = (Mutex::new(()), Condvar::new());
    while started.elapsed() < 2 * SOON {
        println!("\nclocks {} {}", wall_ms(), started.elapsed().as_millis());
        drop(never.wait_timeout(lock.lock().unwrap(), TICK).unwrap());
    }
}

struct Observed {
    clock: FakeClock,
    process: Child,
    output: BufReader<ChildStdout>,
    _dir: tempfile::TempDir,
}

impl Drop for Observed {
    fn drop(&mut self) {
        // Fails only if the process has ended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Starts a process with a clock of its own. `None` if the clock cannot be changed here.
fn observed() -> Option<Observed> {
    let dir = tempfile::tempdir().unwrap();
    let member = Member::Node(0);
    let clock = match FakeClock::create_all(dir.path(), &[member]) {
        Ok(mut clocks) => clocks.remove(&member).unwrap(),
        Err(ClockError::Unsupported(why)) => {
            crate::skip(&why);
            return None;
        }
        Err(error) => panic!("{error}"),
    };
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--ignored", "--exact", "--nocapture", "fake_clock::tests::prints_its_clocks"]);
    let mut process = command.envs(clock.env()).stdout(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(process.stdout.take().unwrap());
    Some(Observed { clock, process, output, _dir: dir })
}

impl Observed {
    /// The next output: how far the wall clock is ahead, and the time since the start, in milliseconds.
    fn read(&mut self) -> (i64, i64) {
        loop {
            let mut line = String::new();
            assert!(self.output.read_line(&mut line).unwrap() > 0, "the process has ended");
            let Some(clocks) = line.strip_prefix("clocks ") else { continue };
            let (wall, elapsed) = clocks.trim().split_once(' ').unwrap();
            return (wall.parse::<i64>().unwrap() - wall_ms(), elapsed.parse().unwrap());
        }
    }

    /// Reads until the wall clock is ahead by `seconds`. Returns the time since the start.
    fn wait_until_ahead_by(&mut self, seconds: i64) -> i64 {
        let deadline = Instant::now() + SOON;
        loop {
            let (ahead, elapsed) = self.read();
            if (ahead - seconds * 1000).abs() < 1000 {
                return elapsed;
            }
            assert!(Instant::now() < deadline, "ahead by {ahead} ms, not {seconds} s");
        }
    }
}

#[test]
fn the_wall_clock_jumps_in_both_directions_and_the_monotonic_clock_continues() {
    let Some(mut observed) = observed() else { return };
    let mut last = observed.wait_until_ahead_by(0);
    let started = Instant::now();
    for seconds in [7200, -7200, 0] {
        observed.clock.jump(seconds).unwrap();
        let elapsed = observed.wait_until_ahead_by(seconds);
        assert!(elapsed >= last && elapsed - last <= 1000 + started.elapsed().as_millis() as i64);
        last = elapsed;
    }
}

#[test]
fn both_clocks_run_at_the_given_rate_without_going_back() {
    let Some(mut observed) = observed() else { return };
    observed.wait_until_ahead_by(0);
    for percent in [100, -50] {
        observed.clock.set_rate(percent).unwrap();
        // The old rate still applies to what is read at first.
        let settled = Instant::now() + 4 * LEAD;
        let mut first = observed.read().1;
        while Instant::now() < settled {
            first = observed.read().1;
        }
        let (mut last, started) = (first, Instant::now());
        let mut waits = 0;
        while started.elapsed() < Duration::from_secs(1) {
            let elapsed = observed.read().1;
            assert!(elapsed >= last, "{elapsed} after {last}");
            (last, waits) = (elapsed, waits + 1);
        }
        let real = started.elapsed().as_millis() as i64;
        let expected = real * (100 + percent) / 100;
        assert!((last - first - expected).abs() < expected / 4, "{} in {real} ms", last - first);
        // Waits last as long as they should: the process does not spin.
        assert!(waits <= 2 + real / TICK.as_millis() as i64, "{waits} waits in {real} ms");
    }
    observed.clock.heal().unwrap();
    observed.wait_until_ahead_by(0);
}
