//! Runs the programs of `client/examples` on a cluster, and compares their output with the output that their
//! documentation shows.

use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The lines after the command in the block of a program's documentation.
fn shown(source: &str) -> Vec<&str> {
    let block = source.split("//! ```").nth(1).unwrap();
    let lines = block.lines().filter_map(|line| line.strip_prefix("//! "));
    lines.filter(|line| !line.starts_with("$ ")).collect()
}

/// Whether `printed` matches `shown`, in which a first line `…` matches any number of lines.
fn is_as_shown(shown: &[&str], printed: &[&str]) -> bool {
    match shown {
        ["…", shown @ ..] => printed.ends_with(shown),
        shown => shown == printed,
    }
}

/// The compiled example `name`, which is in `<target>/release/examples`; this test is in
/// `<target>/release/deps`.
fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let program = test.ancestors().nth(2).unwrap().join("examples").join(name);
    assert!(
        program.is_file(),
        "{} is missing: build it with `cargo build --release --workspace --examples`",
        program.display()
    );
    program
}

#[tokio::test(flavor = "multi_thread")]
async fn every_example_prints_what_its_documentation_shows() {
    // The programs are written for a local cluster without certificates.
    let options = ClusterOptions { certs: None, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    // Read at run time, because several checkouts can share a target directory.
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let mut names = Vec::new();
    for entry in fs::read_dir(Path::new(&package).join("../../../client/examples")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let source = fs::read_to_string(&path).unwrap();
        let output = Command::new(program(&name))
            .env("ISOTHERM_META", &cluster.meta_addresses()[0])
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout.clone()).unwrap();
        let printed: Vec<_> = printed.lines().collect();
        assert!(
            output.status.success() && is_as_shown(&shown(&source), &printed),
            "{name} should print {:#?}, but: {output:#?}",
            shown(&source)
        );
        names.push(name);
    }
    assert!(names.len() >= 4, "{names:?}");
}
