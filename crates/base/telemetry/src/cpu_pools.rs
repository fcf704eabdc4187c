//! The CPU that this process shares with others: the cores of its machine, and the quota of its control group.

use crate::control_groups::{cpu_quota_group, read};
use isotherm_types::load::CpuPool;
use rustix::thread::{CpuSet, sched_getaffinity};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Interval at which changes of the affinity and of quotas are noticed.
const DISCOVER_EVERY: Duration = Duration::from_secs(5);

/// Measures how busy the machine and the control group of this process are.
#[derive(Debug, Default)]
pub struct PoolMeter {
    discovered: Option<Instant>,
    /// The machine, then the quota.
    pools: [Option<Watched>; 2],
}

#[derive(Debug, PartialEq)]
enum Source {
    Cores(Vec<usize>),
    Group(PathBuf),
}

#[derive(Debug)]
struct Watched {
    pool: CpuPool,
    source: Source,
    /// The last reading of the used CPU seconds.
    last: Option<(Instant, f64)>,
}

impl PoolMeter {
    /// The machine, and the quota if it is less. Neither is known in a simulation.
    pub fn measure(&mut self) -> [Option<CpuPool>; 2] {
        if isotherm_task::is_simulated() {
            return [None, None];
        }
        if self.discovered.is_none_or(|at| at.elapsed() > DISCOVER_EVERY) {
            self.discovered = Some(Instant::now());
            for (known, found) in self.pools.iter_mut().zip(discover().unwrap_or_default()) {
                match (known.as_mut(), found) {
                    (Some(old), Some(new)) if old.source == new.source => {
                        old.pool.cores = new.pool.cores
                    }
                    (_, found) => *known = found,
                }
            }
        }
        self.pools.each_mut().map(|watched| watched.as_mut().map(Watched::measure))
    }
}

impl Watched {
    fn new(name: &str, cores: f64, source: Source) -> Self {
        // FNV-1a: unlike the hasher of the standard library, it is the same in every release.
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let id = name.bytes().fold(0xcbf2_9ce4_8422_2325, mix);
        Self { pool: CpuPool { id, cores, busy_cores: 0.0 }, source, last: None }
    }

    fn measure(&mut self) -> CpuPool {
        let used = match &self.source {
            Source::Cores(cores) => busy_ticks(&read(Path::new("/proc"), "stat"), cores)
                .map(|ticks| ticks / rustix::param::clock_ticks_per_second() as f64),
            Source::Group(group) => used_seconds(group),
        };
        let reading = used.map(|used| (Instant::now(), used));
        if let Some(((then, before), (now, used))) = self.last.zip(reading) {
            let seconds = now.saturating_duration_since(then).as_secs_f64().max(1e-6);
            let busy = (used - before).max(0.0) / seconds;
            self.pool.busy_cores += (busy - self.pool.busy_cores) * (1.0 - (-seconds).exp());
        }
        self.last = reading;
        CpuPool { busy_cores: self.pool.busy_cores.min(self.pool.cores), ..self.pool }
    }
}

fn discover() -> Option<[Option<Watched>; 2]> {
    // All containers of a host have the same boot id, and clones of a virtual machine do not.
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let allowed = sched_getaffinity(None).ok()?;
    let cores: Vec<_> = (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core)).collect();
    let count = cores.len() as f64;
    let quota = cpu_quota_group().filter(|(quota, _)| *quota < count).and_then(|(quota, group)| {
        // Each container sees its own group under the same path.
        let inode = group.metadata().ok()?.ino();
        Some(Watched::new(&format!("{boot}{inode}"), quota, Source::Group(group)))
    });
    let name = format!("{boot}{cores:?}");
    Some([Some(Watched::new(&name, count, Source::Cores(cores))), quota])
}

/// Clock ticks in which `cores` were not available, according to the text of `/proc/stat`.
fn busy_ticks(stat: &str, cores: &[usize]) -> Option<f64> {
    let of_line = |line: &str| {
        let (core, ticks) = line.strip_prefix("cpu")?.split_once(' ')?;
        cores.binary_search(&core.parse::<usize>().ok()?).ok()?;
        // Columns 3 and 4 are idle time. Those from 8 on, for guests, are contained in the first ones.
        let busy =
            ticks.split_whitespace().take(8).enumerate().filter(|(n, _)| !matches!(n, 3 | 4));
        busy.map(|(_, ticks)| ticks.parse::<f64>().ok()).sum::<Option<f64>>()
    };
    stat.lines().filter_map(of_line).reduce(|a, b| a + b)
}

/// CPU time of a control group. Version 1 has it only where `cpuacct` is mounted together with `cpu`.
fn used_seconds(group: &Path) -> Option<f64> {
    let stat = read(group, "cpu.stat");
    match stat.lines().find_map(|line| line.strip_prefix("usage_usec ")) {
        Some(micros) => Some(micros.parse::<f64>().ok()? / 1e6),
        None => Some(read(group, "cpuacct.usage").trim().parse::<f64>().ok()? / 1e9),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_busy_time_of_the_allowed_cores_counts() {
        let stat = "cpu  9 9 9 9\ncpu0 1 2 3 400 500 6 7 8 900 0\ncpu1 10 0 0 5\ncpu2 x\nintr 5\n";
        assert_eq!(busy_ticks(stat, &[0]), Some(27.0));
        assert_eq!(busy_ticks(stat, &[0, 1]), Some(37.0));
        assert_eq!(busy_ticks(stat, &[2, 3]), None);
    }

    #[test]
    fn cpu_time_of_both_versions_of_control_groups_is_read() {
        let group = tempfile::tempdir().unwrap();
        assert_eq!(used_seconds(group.path()), None);
        std::fs::write(group.path().join("cpuacct.usage"), "1500000000\n").unwrap();
        assert_eq!(used_seconds(group.path()), Some(1.5));
        std::fs::write(group.path().join("cpu.stat"), "usage_usec 250000\n").unwrap();
        assert_eq!(used_seconds(group.path()), Some(0.25));
    }

    #[test]
    fn meters_on_one_machine_name_the_same_pools() {
        let ids = || PoolMeter::default().measure().map(|pool| pool.map(|pool| pool.id));
        let (first, second) = (ids(), ids());
        assert_eq!(first, second);
        assert_ne!(first[0], first[1]);
    }
}
