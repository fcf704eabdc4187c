//! CPU usage and CPU limit of this process.

use crate::control_groups::cpu_quota;
use rustix::thread::sched_getaffinity;
use rustix::time::{ClockId, clock_gettime};
use std::time::Instant;

/// Measures the CPU usage of this process between two calls.
#[derive(Debug)]
pub struct CpuMeter {
    measured_at: Instant,
    seconds: f64,
}

impl Default for CpuMeter {
    fn default() -> Self {
        Self { measured_at: Instant::now(), seconds: used_seconds() }
    }
}

impl CpuMeter {
    /// Cores in use since the last call.
    pub fn cores(&mut self) -> f64 {
        let (now, seconds) = (Instant::now(), used_seconds());
        let lasted = now.saturating_duration_since(self.measured_at).as_secs_f64();
        let used = (seconds - self.seconds).max(0.0);
        (self.measured_at, self.seconds) = (now, seconds);
        if lasted > 0.0 { used / lasted } else { 0.0 }
    }
}

fn used_seconds() -> f64 {
    if isotherm_task::is_simulated() {
        // The CPU time of the machine would make two runs differ.
        return 0.0;
    }
    let used = clock_gettime(ClockId::ProcessCPUTime);
    used.tv_sec as f64 + used.tv_nsec as f64 / 1e9
}

/// The CPU limit of this process, in cores: the cores of the host, or the lowest quota of its control groups
/// (version 1 or 2) if that is less.
pub fn cpu_capacity() -> f64 {
    if isotherm_task::is_simulated() {
        // rustix asks the kernel directly, so the cores and the quota of the machine would make two runs differ.
        return 1.0;
    }
    let cores = match sched_getaffinity(None) {
        Ok(allowed) => f64::from(allowed.count()),
        // Only as a substitute, because it includes the quota, rounded down.
        Err(_) => std::thread::available_parallelism().map_or(1.0, |cores| cores.get() as f64),
    };
    cpu_quota().map_or(cores, |quota| quota.min(cores))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn cpu_usage_of_a_busy_loop_is_measured() {
        let mut meter = CpuMeter::default();
        let busy = Instant::now();
        while busy.elapsed().as_millis() < 100 {
            std::hint::black_box(fs::metadata("/proc/self").is_ok());
        }
        let cores = meter.cores();
        assert!((0.1..8.0).contains(&cores), "{cores}");
    }
}
