//! A cluster as its operator handles it: by commands, signals and directories.

use super::script::{CommandOutput, Script};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

pub const PATIENCE: Duration = Duration::from_secs(60);
/// Number of rows that [`Operated::start`] writes: `a` to `z`, each with its key as the value.
const ROWS: usize = 26;

pub struct Operated {
    pub cluster: ProcessCluster,
    pub script: Script,
}

impl Operated {
    /// A healthy cluster with some rows.
    pub async fn start(options: ClusterOptions) -> Self {
        let operator = Self::start_empty(options).await;
        let file = operator.path("rows.tsv");
        fs::write(&file, ('a'..='z').map(|key| format!("{key}\t{key}\n")).collect::<String>())
            .unwrap();
        operator.ok(&format!("import {}", file.display()));
        operator
    }

    pub async fn start_empty(options: ClusterOptions) -> Self {
        let mut cluster = ProcessCluster::start(&options).unwrap();
        cluster.wait_ready(PATIENCE).await.unwrap();
        let operator =
            Self { script: Script { meta: cluster.meta_addresses().join(",") }, cluster };
        operator.eventually_ok("status");
        operator
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir().join(name)
    }

    pub fn run(&self, line: &str) -> CommandOutput {
        self.script.run(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> CommandOutput {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    #[track_caller]
    pub fn until(&self, line: &str, is_right: impl Fn(&CommandOutput) -> bool) -> CommandOutput {
        let output = self.script.until(&line.split(' ').collect::<Vec<_>>(), &is_right);
        assert!(is_right(&output), "{line}: {output:?}");
        output
    }

    #[track_caller]
    pub fn eventually_ok(&self, line: &str) -> CommandOutput {
        self.until(line, |output| output.code == 0)
    }

    /// Waits for a status that `is_right`.
    #[track_caller]
    pub fn status_when(&self, is_right: impl Fn(&Value) -> bool) -> Value {
        self.until("status", |output| !output.out.is_empty() && is_right(&output.json())).json()
    }

    /// Asserts that the first rows can all be read and written.
    #[track_caller]
    pub fn assert_serves(&self) {
        let rows = self.ok("scan --from a --to { --timeout 20s").out;
        let is_of_no_table = |row: &&str| !row.contains('/');
        assert_eq!(rows.lines().filter(is_of_no_table).count(), ROWS, "{rows}");
        self.ok(&format!("import {} --timeout 20s", self.path("rows.tsv").display()));
    }

    /// The node id in the directory of `node`.
    pub fn id(&self, node: Member) -> u64 {
        let identity = fs::read(self.data_dir(node).join("identity.json")).unwrap();
        serde_json::from_slice::<Value>(&identity).unwrap()["node"].as_u64().unwrap()
    }

    pub fn data_dir(&self, member: Member) -> PathBuf {
        self.cluster.process(member).spec().data_dir.clone()
    }

    pub fn log(&self, member: Member) -> String {
        fs::read_to_string(self.cluster.process(member).log()).unwrap()
    }

    pub fn launch(&mut self, members: &[Member]) {
        members.iter().for_each(|member| self.cluster.start_member(*member).unwrap());
    }

    pub fn kill(&mut self, members: &[Member]) {
        self.cluster.kill(members).unwrap();
    }

    /// Stops a process cleanly.
    pub async fn stop(&mut self, member: Member) {
        self.cluster.process_mut(member).terminate().unwrap();
        assert_eq!(self.exit_code(member).await, Some(0));
    }

    /// Waits until a process ends by itself.
    pub async fn exit_code(&mut self, member: Member) -> Option<i32> {
        self.cluster.process_mut(member).wait_ended(PATIENCE).await.unwrap()?.code()
    }

    pub fn lose_disks(&mut self, members: &[Member]) {
        self.kill(members);
        members.iter().for_each(|member| fs::remove_dir_all(self.data_dir(*member)).unwrap());
    }

    /// Copies the directories of the meta service, which is stopped meanwhile.
    pub fn copy_meta(&mut self) {
        let members = self.cluster.metas();
        self.kill(&members);
        for member in &members {
            let (dir, copy) = (self.data_dir(*member), self.path(&format!("{member}-copy")));
            assert!(Command::new("cp").arg("-a").args([dir, copy]).status().unwrap().success());
        }
        self.launch(&members);
        self.eventually_ok("status");
    }

    /// Replaces the directories of the meta service by their copies, and starts it.
    pub fn start_meta_from_copy(&mut self) {
        let members = self.cluster.metas();
        self.lose_disks(&members);
        for member in &members {
            fs::rename(self.path(&format!("{member}-copy")), self.data_dir(*member)).unwrap();
        }
        self.launch(&members);
    }

    /// Changes a flag for the next start of a process, or removes it. Returns its former value.
    pub fn set_flag(&mut self, member: Member, flag: &str, value: Option<&str>) -> Option<String> {
        let args = &mut self.cluster.process_mut(member).spec_mut().args;
        let at = args.iter().position(|arg| arg == flag);
        let former = at.and_then(|at| args.drain(at..at + 2).next_back());
        args.extend(value.into_iter().flat_map(|value| [flag.into(), value.into()]));
        former.map(|value| value.into_string().unwrap())
    }
}

/// Three nodes with two ranges, and `meta_nodes` members.
pub fn with_members(meta_nodes: usize) -> ClusterOptions {
    ClusterOptions { meta_nodes, ranges: 2, ..ClusterOptions::default() }
}

/// Nodes with Redis ports, and one range with one replica.
pub fn with_redis(nodes: usize) -> ClusterOptions {
    ClusterOptions { nodes, replicas: 1, ranges: 1, redis: true, ..ClusterOptions::default() }
}
