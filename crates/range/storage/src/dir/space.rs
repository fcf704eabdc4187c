//! Size and free space of the disk.

use std::io;
use std::path::Path;
use std::sync::OnceLock;

/// Size of the disk in a simulation, unless that limits it.
const SIMULATED_BYTES: u64 = 1 << 40;

static SIMULATED_DISKS: OnceLock<fn(&Path) -> Option<DiskSpace>> = OnceLock::new();

/// Disk space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// Size of the file system.
    pub total_bytes: u64,
    /// Space that is available to this process.
    pub free_bytes: u64,
}

/// Lets a simulation `measure` the disks that it limits. Only the first call has an effect.
pub fn simulate_disks(measure: fn(&Path) -> Option<DiskSpace>) {
    SIMULATED_DISKS.get_or_init(|| measure);
}

/// The disk space of the file system that contains `dir`.
pub fn free_space(dir: &Path) -> io::Result<DiskSpace> {
    if isotherm_task::is_simulated() {
        let ample = DiskSpace { total_bytes: SIMULATED_BYTES, free_bytes: SIMULATED_BYTES / 2 };
        return Ok(SIMULATED_DISKS.get().and_then(|measure| measure(dir)).unwrap_or(ample));
    }
    let stat = rustix::fs::statvfs(dir)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok(DiskSpace { total_bytes: bytes(stat.f_blocks), free_bytes: bytes(stat.f_bavail) })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_directory_has_no_more_free_space_than_total() {
        let space = free_space(&std::env::temp_dir()).unwrap();
        assert!(space.total_bytes > 0 && space.free_bytes <= space.total_bytes);
        assert!(free_space(Path::new("/nowhere/at/all")).is_err());
    }
}
