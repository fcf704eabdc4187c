//! The settings and services of the Debian package, as processes on loopback. `make test SUITE=deb` runs them under systemd.

use crate::common::eventually;
use crate::common::script::CommandOutput;
use isotherm_net::Credentials;
use isotherm_testkit::redis::RedisClient;
use isotherm_testkit::{PortBlock, Process, ProcessSpec, Spawner, isotherm_binary};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(60);

fn read(path: &str) -> String {
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..");
    std::fs::read_to_string(root.join(path)).unwrap()
}

fn settings(kind: &str) -> String {
    read(&format!("deploy/debian/{kind}.env"))
}

/// Up to three machines, numbered from 1. Ports of the test stand for the addresses in their settings.
struct Machines {
    processes: Vec<Process>,
    spawner: Spawner,
    addresses: BTreeMap<String, SocketAddr>,
    dir: TempDir,
    _ports: PortBlock,
}

impl Machines {
    fn new() -> Self {
        let mut ports = PortBlock::take().unwrap();
        let mut addresses = BTreeMap::new();
        for machine in 1..=3 {
            for port in [7400, 7410, 7420, 7430] {
                addresses.insert(format!("10.0.0.{machine}:{port}"), ports.next_address().unwrap());
            }
        }
        let (spawner, dir) = (Spawner::start().unwrap(), tempfile::tempdir().unwrap());
        Self { processes: Vec::new(), spawner, addresses, dir, _ports: ports }
    }

    /// Starts a service with the variables of `settings`, of which the last of a name counts, as in systemd.
    fn start(&mut self, kind: &str, machine: u8, settings: &str) {
        let mut text = settings
            .replace("127.0.0.1:", "10.0.0.1:")
            .replace("_LISTEN=10.0.0.1:", &format!("_LISTEN=10.0.0.{machine}:"))
            .replace("_ID=1", &format!("_ID={machine}"))
            .replace("/etc/isotherm", self.dir.path().to_str().unwrap());
        for (written, used) in &self.addresses {
            text = text.replace(written.as_str(), &used.to_string());
        }
        assert!(!text.contains("10.0.0."), "an address is not on loopback: {text}");
        let mut env: BTreeMap<String, String> = BTreeMap::new();
        for line in text.lines().filter(|line| line.starts_with("ISOTHERM_")) {
            let (name, value) = line.split_once('=').unwrap();
            env.insert(name.to_owned(), value.to_owned());
        }
        let name = format!("{kind}-{machine}");
        let data_dir = self.dir.path().join(&name);
        let mut process = Process::new(ProcessSpec {
            program: isotherm_binary().unwrap(),
            args: vec![kind.into(), "--data-dir".into(), data_dir.clone().into()],
            listen: env["ISOTHERM_LISTEN"].parse().unwrap(),
            log: data_dir.with_extension("log"),
            name,
            env,
            data_dir,
        });
        process.start(&self.spawner).unwrap();
        self.processes.push(process);
    }

    fn run(&self, line: &str) -> CommandOutput {
        let members =
            self.processes.iter().map(Process::spec).filter(|spec| spec.name.starts_with("meta"));
        let members: Vec<_> = members.map(|spec| spec.listen.to_string()).collect();
        let mut command = Command::new(isotherm_binary().unwrap());
        command.env_clear().env("ISOTHERM_META", members.join(","));
        if self.dir.path().join("admin").exists() {
            command.env("ISOTHERM_CERTS", "admin");
        }
        command.args(line.split(' ')).current_dir(self.dir.path()).output().unwrap().into()
    }

    async fn until(&self, line: &str, is_right: impl Fn(&CommandOutput) -> bool) {
        eventually(PATIENCE, || {
            let ended = self.run(line);
            let is_done = ended.code == 0 && is_right(&ended);
            std::future::ready(if is_done { Ok(()) } else { Err(format!("{line}: {ended:?}")) })
        })
        .await;
    }

    async fn until_success(&self, line: &str) {
        self.until(line, |_| true).await;
    }
}

fn has_three_copies(listed: &CommandOutput) -> bool {
    let ranges = listed.json();
    let ranges = ranges.as_array().unwrap();
    !ranges.is_empty()
        && ranges.iter().all(|range| range["replicas"].as_array().unwrap().len() == 3)
}

#[tokio::test(flavor = "multi_thread")]
async fn recipe_for_three_machines_survives_the_loss_of_one() {
    let mut machines = Machines::new();
    machines.until_success("cert create-ca ca").await;
    machines.until_success("cert create-node --ca ca --out certs 127.0.0.1").await;
    machines.until_success("cert create-client --ca ca --out admin --admin root").await;
    for machine in 1..=3 {
        for kind in ["meta", "node"] {
            machines.start(kind, machine, &settings(kind).replace("#ISOTHERM_", "ISOTHERM_"));
        }
    }
    machines.until_success("put key value").await;
    let listed = machines.run("range list");
    assert!(has_three_copies(&listed), "the first write has fewer copies: {listed:?}");
    machines.until_success("status").await;

    for process in &mut machines.processes[..2] {
        process.kill().unwrap();
    }
    machines.until("get key -o table", |got| got.out.trim() == "value").await;
    machines.until_success("put key other").await;

    let admin = Credentials::load(&machines.dir.path().join("admin"), None).unwrap();
    let mut redis =
        RedisClient::connect_as(machines.addresses["10.0.0.2:7420"], &admin).await.unwrap();
    assert_eq!(redis.run("PING").await.text(), "PONG");
}

#[tokio::test(flavor = "multi_thread")]
async fn unchanged_settings_work_on_one_node_and_grow_to_three_copies() {
    let mut machines = Machines::new();
    // One range, to wait for two moves only.
    machines.start("meta", 1, &format!("{}ISOTHERM_BOOTSTRAP_RANGES=1\n", settings("meta")));
    machines.start("node", 1, &settings("node"));
    machines.until_success("put key value").await;
    machines.until_success("status").await;
    for machine in [2, 3] {
        machines.start("node", machine, &settings("node"));
    }
    machines.until("range list", has_three_copies).await;
}

/// An upgrade of the package replaces settings that were not edited.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_that_was_created_with_one_copy_runs_with_the_present_settings() {
    let mut machines = Machines::new();
    machines.start("meta", 1, &format!("{}ISOTHERM_REPLICAS=1\n", settings("meta")));
    machines.start("node", 1, &settings("node"));
    machines.until_success("put key value").await;
    for mut process in machines.processes.drain(..) {
        process.kill().unwrap();
    }
    for kind in ["meta", "node"] {
        machines.start(kind, 1, &settings(kind));
    }
    machines.until("get key -o table", |got| got.out.trim() == "value").await;
    machines.until_success("put key other").await;
    machines.until_success("status").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_with_a_wrong_setting_is_not_restarted() {
    for (kind, wrong) in [("meta", "ISOTHERM_JOIN=no-id"), ("node", "ISOTHERM_LABEL=no-value")] {
        let mut machines = Machines::new();
        machines.start(kind, 1, &format!("{}{wrong}\n", settings(kind)));
        let ended = machines.processes[0].wait_ended(PATIENCE).await.unwrap().unwrap();
        let code = ended.code().unwrap().to_string();
        let unit = read(&format!("deploy/systemd/isotherm-{kind}.service"));
        let codes = unit.lines().find_map(|line| line.strip_prefix("RestartPreventExitStatus="));
        assert!(codes.unwrap_or("").split(' ').any(|listed| listed == code), "{kind}: {code}");
    }
}

/// Without them the client for object stores cannot be created.
#[test]
fn package_depends_on_the_certificates_of_public_authorities() {
    let script = read("scripts/deb.sh");
    let depends = script.lines().find_map(|line| line.strip_prefix("Depends: ")).unwrap();
    assert!(depends.split(", ").any(|package| package == "ca-certificates"), "{depends}");
}
