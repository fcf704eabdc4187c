//! Finds the release binary that the processes are started from.

use std::env;
use std::path::PathBuf;

use anyhow::{Context, bail};

/// Environment variable that names the binary to test.
pub const BINARY_ENV: &str = "ISOTHERM_BIN";

/// Environment variable that names the binary with fault switches.
const FAULTS_BINARY_ENV: &str = "ISOTHERM_FAULTS_BIN";

/// Path of the `isotherm` binary: `ISOTHERM_BIN` if set, otherwise the binary in the target
/// directory of the running test.
pub fn isotherm_binary() -> anyhow::Result<PathBuf> {
    find(BINARY_ENV, "isotherm", "build")
}

/// Path of the program `isotherm` with fault switches (`cli/examples`): `ISOTHERM_FAULTS_BIN` if set, otherwise the
/// one in the target directory of the running test.
pub fn faults_binary() -> anyhow::Result<PathBuf> {
    find(FAULTS_BINARY_ENV, "examples/isotherm-faults", "test-binary")
}

/// Finds the binary `name`, which `make target` builds.
fn find(variable: &str, name: &str, target: &str) -> anyhow::Result<PathBuf> {
    if let Some(path) = env::var_os(variable) {
        let path = PathBuf::from(path);
        if !path.is_file() {
            bail!("{variable} names {}, which is not a file", path.display());
        }
        return Ok(path);
    }
    let exe = env::current_exe().context("find the path of this test")?;
    // Tests are in <target>/release/deps, binaries in <target>/release.
    let found = exe.ancestors().skip(1).take(3).map(|dir| dir.join(name)).find(|p| p.is_file());
    found.with_context(|| {
        let exe = exe.display();
        format!("no binary `{name}` beside {exe}: call `make {target}`, or set {variable}")
    })
}
