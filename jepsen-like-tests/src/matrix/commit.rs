//! The version of the code that the matrix tests.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

/// The code that runs in a cluster and its clients, without tests and their support. Telemetry is part of it: its
/// health checks say when a process is ready. Backups, the console's pages and the packages for other languages are
/// not: no workload uses them.
const CODE: [&str; 19] = [
    ":/Cargo.lock",
    ":/crates",
    ":/node",
    ":/meta",
    ":/client",
    ":(top,exclude)client/cases",
    ":(top,exclude)client/python",
    ":(top,exclude)client/typescript",
    ":(top,exclude)crates/operate/backup",
    ":(top,exclude)crates/operate/copier",
    ":(top,exclude)crates/serve/console/pages",
    ":(top,exclude)crates/testing/fuzz",
    ":(top,exclude)crates/testing/simulation",
    ":(top,exclude)crates/testing/testkit",
    ":(top,exclude,glob)**/fuzz/**",
    ":(top,exclude,glob)**/testing/**",
    ":(top,exclude,glob)**/tests/**",
    ":(top,exclude,glob)**/tests.rs",
    ":(top,exclude,glob)**/*_tests.rs",
];

/// The last commit that changed the code of the cluster, in the repository that contains `folder`. If the code has
/// changes that are not committed, the name ends in `-dirty`; with `must_be_clean` they are an error.
pub fn tested_commit(folder: &Path, must_be_clean: bool) -> anyhow::Result<String> {
    let changes = git(folder, &["status", "--porcelain"])?;
    ensure!(changes.is_empty() || !must_be_clean, "commit these changes first:\n{changes}");
    let commit = git(folder, &["log", "-1", "--abbrev=10", "--format=%h"])?;
    Ok(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}

fn git(folder: &Path, command: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git")
        .current_dir(folder)
        .args(command)
        .arg("--")
        .args(CODE)
        .output()
        .context("start git")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git {}: {stderr}", command.join(" "));
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
