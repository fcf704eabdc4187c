//! Version of this build.

use isotherm_types::has_fault_switches;
use serde::Serialize;

/// Version of a build, and what this process does with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct BuildInfo {
    /// Version of the release.
    pub version: &'static str,
    /// Version of the on-disk format that this build writes.
    pub format: u32,
    /// Whether this process reads the fault switches for tests. Never in a release.
    pub faults: bool,
}

/// The information of this process.
pub fn build_info() -> BuildInfo {
    BuildInfo { version: env!("CARGO_PKG_VERSION"), format: 1, faults: has_fault_switches() }
}
