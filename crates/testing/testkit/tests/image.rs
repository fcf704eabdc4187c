//! The default command of the Docker image, as the first process of its own namespaces. No Docker engine takes part.

use crate::common::script::CommandOutput;
use isotherm_testkit::{isotherm_binary, skip};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const NAMESPACES: [&str; 5] = ["--net", "--pid", "--mount-proc", "--kill-child", "sh"];

/// Its end also ends all processes in its namespaces.
struct Container(Child, PathBuf);

impl Drop for Container {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Container {
    /// Runs `CMD` with `ENV`, and waits until the cluster is ready.
    fn start(volume: &Path) -> Self {
        let root = std::env::var("CARGO_MANIFEST_DIR").unwrap();
        let file =
            fs::read_to_string(Path::new(&root).join("../../../deploy/docker/Dockerfile")).unwrap();
        let line = |word| file.lines().find_map(|line| line.strip_prefix(word)).unwrap();
        let variables = line("ENV ").split(' ').map(|pair| pair.split_once('=').unwrap());
        let mut command = Command::new("unshare");
        command.args(NAMESPACES).args(["-c", r#"ip link set lo up && exec "$0" "$@""#]);
        command
            .arg(isotherm_binary().unwrap())
            .args(serde_json::from_str::<Vec<String>>(line("CMD ")).unwrap());
        command.envs(
            variables.map(|(name, value)| (name, value.replace("/data", volume.to_str().unwrap()))),
        );
        let mut container = Self(
            command.current_dir("/proc").stdout(Stdio::piped()).spawn().unwrap(),
            volume.to_owned(),
        );
        let mut ready = String::new();
        BufReader::new(container.0.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
        assert!(ready.starts_with("ready: 3 nodes"), "{ready}");
        container
    }

    /// Runs a program in its network and its volume, with the variable of the image that names the volume.
    fn try_run(&self, program: impl AsRef<Path>, line: &str) -> CommandOutput {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/proc/{}/ns/net", self.0.id()))
            .arg(program.as_ref())
            .args(line.split(' '))
            .env_remove("ISOTHERM_CERTS")
            .env("ISOTHERM_DIR", &self.1)
            .current_dir(&self.1);
        command.output().unwrap().into()
    }

    fn run(&self, program: impl AsRef<Path>, line: &str) -> String {
        let output = self.try_run(program, line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output.out
    }

    /// As `docker stop`.
    fn stop(mut self) {
        let id = self.0.id();
        let is_first = |entry: &fs::DirEntry| {
            fs::read_to_string(entry.path().join("status"))
                .is_ok_and(|status| status.contains(&format!("\nPPid:\t{id}\n")))
        };
        let first = fs::read_dir("/proc").unwrap().flatten().find(is_first).unwrap().file_name();
        kill_process(
            Pid::from_raw(first.to_str().unwrap().parse().unwrap()).unwrap(),
            Signal::TERM,
        )
        .unwrap();
        assert!(self.0.wait().unwrap().success());
    }
}

#[test]
fn one_container_runs_a_cluster_and_keeps_its_data() {
    let probe = Command::new("unshare")
        .args(NAMESPACES)
        .args(["-c", "ip link set lo up && redis-cli --version"])
        .output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        return skip("it needs root, ip and redis-cli");
    }
    let (volume, binary) = (tempfile::tempdir().unwrap(), isotherm_binary().unwrap());
    for count in ["1", "2"] {
        let container = Container::start(volume.path());
        // A port that is bound to 127.0.0.1 does not respond at this address, as it would not to a published port.
        let tls = "--tls --cacert certs/admin/ca.crt --cert certs/admin/tls.crt --key certs/admin/tls.key";
        let counted =
            container.run("redis-cli", &format!("-h 127.0.0.2 -p 7422 {tls} INCR starts"));
        assert_eq!(counted.trim(), count);
        assert!(container.run(&binary, "get redis/0/starts --certs certs/admin").contains(count));
        let stranger =
            container.try_run(&binary, "get redis/0/starts --meta 127.0.0.2:7400 --timeout 1s");
        assert_eq!(stranger.code, 3, "{stranger:?}");
        container.run(&binary, "healthcheck 127.0.0.1:8410");
        let log = fs::metadata(volume.path().join("node-1.log")).unwrap();
        assert_eq!(log.permissions().mode() & 0o777, 0o600);
        container.stop();
    }
    let refused = isotherm_testkit::isotherm_command()
        .args(["up", "--listen-all", "--dir"])
        .arg(volume.path().join("other"))
        .output();
    let refused = CommandOutput::from(refused.unwrap());
    assert!(refused.code == 2 && refused.err.contains("--insecure"), "{refused:?}");
}
