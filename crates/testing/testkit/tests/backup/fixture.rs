//! A small cluster, and commands that run in a directory for backups.

use crate::common::script::{CommandOutput, Script};
use crate::common::{client, eventually, ranges};
use isotherm_client::Client;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

pub struct Fixture {
    pub client: Client,
    pub script: Script,
    env: BTreeMap<String, String>,
    pub cluster: ProcessCluster,
    dir: TempDir,
}

impl Fixture {
    pub async fn start() -> Self {
        Self::with(ClusterOptions::default()).await
    }

    /// The commands get the same environment as the cluster.
    pub async fn with(options: ClusterOptions) -> Self {
        Self::with_nodes(1, options).await
    }

    /// Two nodes. The returned one has only the keys from `key` on, and the other one has the rest.
    pub async fn divided_at(key: &str) -> (Self, Member) {
        let f = Self::with_nodes(2, ClusterOptions::default()).await;
        f.ok("config set scheduler.enabled false");
        f.split(key).await;
        let range = ranges(&f.client).await.remove(1).descriptor;
        let (from, id) = (range.replicas[0].node, |node| node_id(&f.cluster, node));
        let to = f.cluster.nodes().into_iter().find(|node| id(*node) != from.get()).unwrap();
        f.ok(&format!(
            "range move {} --from {from} --to {} --wait --timeout 60s",
            range.id,
            id(to)
        ));
        (f, to)
    }

    async fn with_nodes(nodes: usize, options: ClusterOptions) -> Self {
        let options = ClusterOptions { nodes, replicas: 1, ranges: 1, ..options };
        let mut cluster = ProcessCluster::start(&options).unwrap();
        cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
        Self {
            client: client(&cluster),
            script: Script { meta: cluster.meta_addresses().join(",") },
            env: options.env,
            cluster,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn command(&self, line: &str) -> Command {
        let mut command = self.script.command(&line.split_whitespace().collect::<Vec<_>>());
        command.current_dir(self.dir.path()).envs(&self.env);
        command
    }

    pub fn run(&self, line: &str) -> CommandOutput {
        self.command(line).output().unwrap().into()
    }

    /// Runs a command that must end with `code`, and have `text` on stderr.
    #[track_caller]
    pub fn ends(&self, line: &str, code: i32, text: &str) -> CommandOutput {
        let output = self.run(line);
        assert!(output.code == code && output.err.contains(text), "{line}: {output:?}");
        output
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> CommandOutput {
        self.ends(line, 0, "")
    }

    /// Splits the only range, and waits until the meta service knows both.
    pub async fn split(&self, key: &str) {
        self.client.admin().split(String::from(key)).await.unwrap();
        eventually(Duration::from_secs(30), async || {
            (ranges(&self.client).await.len() == 2).then_some(()).ok_or_else(String::new)
        })
        .await;
    }

    /// A file of rows of a backup.
    pub fn object(&self, backup: &str) -> PathBuf {
        let mut files = fs::read_dir(self.path(backup)).unwrap().map(|entry| entry.unwrap().path());
        files.find(|file| file.extension().is_some_and(|e| e == "rows")).unwrap()
    }

    /// Changes a manifest, which then has no checksum, like those of the first backups.
    pub fn edit_manifest(&self, backup: &str, edit: impl FnOnce(&mut Value)) {
        let path = self.path(backup).join("manifest.json");
        let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        manifest.as_object_mut().unwrap().remove("checksum");
        edit(&mut manifest);
        fs::write(path, manifest.to_string()).unwrap();
    }

    /// Creates or moves a symbolic link.
    pub fn link(&self, link: &str, to: &str) {
        let _ = fs::remove_file(self.path(link));
        std::os::unix::fs::symlink(to, self.path(link)).unwrap();
    }
}

fn node_id(cluster: &ProcessCluster, node: Member) -> u64 {
    let identity = fs::read(cluster.process(node).spec().data_dir.join("identity.json")).unwrap();
    serde_json::from_slice::<Value>(&identity).unwrap()["node"].as_u64().unwrap()
}
