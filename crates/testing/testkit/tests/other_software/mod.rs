//! Isotherm agrees with the software around it: TLS libraries, name servers, file systems, control groups.

mod certificates;
mod control_groups;
mod files;
mod network;

use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::{PortBlock, Process, ProcessSpec, Spawner, isotherm_binary, skip};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A directory in which commands and servers run. Each has only the certificates that its command line names.
struct Machine {
    servers: Vec<Process>,
    spawner: Spawner,
    /// Variables of all that is started from now on.
    env: BTreeMap<String, String>,
    meta: SocketAddr,
    ports: PortBlock,
    dir: TempDir,
}

impl Machine {
    fn new() -> Self {
        let mut ports = PortBlock::take().unwrap();
        let meta = ports.next_address().unwrap();
        let env = BTreeMap::from([("ISOTHERM_META".to_owned(), meta.to_string())]);
        let (spawner, dir) = (Spawner::start().unwrap(), tempfile::tempdir().unwrap());
        Self { servers: Vec::new(), spawner, env, meta, ports, dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn run(&self, line: &str) -> CommandOutput {
        let args: Vec<&str> = line.split(' ').collect();
        let mut command = Script { meta: self.meta.to_string() }.command(&args);
        command.env_remove("ISOTHERM_CERTS").envs(&self.env).current_dir(self.dir.path());
        command.output().unwrap().into()
    }

    #[track_caller]
    fn ok(&self, line: &str) -> CommandOutput {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    /// Repeats a command until it succeeds with `text` in its output.
    #[track_caller]
    fn until(&self, line: &str, text: &str) {
        let deadline = Instant::now() + Duration::from_secs(40);
        loop {
            let output = self.run(line);
            if output.code == 0 && output.out.contains(text) {
                return;
            }
            assert!(Instant::now() < deadline, "{line}: {output:?}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Runs another program, which must succeed. Without that program the test is skipped, and this returns `false`.
    #[track_caller]
    fn tool(&self, program: &str, args: &[&str]) -> bool {
        let Ok(output) = Command::new(program).args(args).current_dir(self.dir.path()).output()
        else {
            skip(&format!("{program} is not installed"));
            return false;
        };
        assert!(output.status.success(), "{program} {args:?}: {output:?}");
        true
    }

    /// Compiles a library that replaces functions of the C library. `false`: the test is skipped.
    fn preload(&mut self, source: &str) -> bool {
        self.write("preload.c", source);
        let library = self.path("preload.so").display().to_string();
        self.env.insert("LD_PRELOAD".to_owned(), library);
        self.tool("cc", &["-shared", "-fPIC", "preload.c", "-o", "preload.so", "-ldl"])
    }

    /// Starts a server with the data directory `name`.
    fn serve(&mut self, name: &str, listen: SocketAddr, line: &str) {
        let mut args: Vec<OsString> =
            vec!["-C".into(), self.dir.path().into(), isotherm_binary().unwrap().into()];
        let line = format!("{line} --listen {listen} --data-dir {name}");
        args.extend(line.split_whitespace().map(OsString::from));
        let mut server = Process::new(ProcessSpec {
            name: name.to_owned(),
            program: "env".into(),
            args,
            env: self.env.clone(),
            listen,
            data_dir: self.path(name),
            log: self.path(&format!("{name}.log")),
        });
        server.start(&self.spawner).unwrap();
        self.servers.push(server);
    }

    /// Starts the servers `meta` and `node` with these `flags`, and writes the key `k`.
    fn cluster(&mut self, flags: &str) {
        let (meta, node) = (self.meta, self.ports.next_address().unwrap());
        self.serve(
            "meta",
            meta,
            &format!("meta --bootstrap-nodes 1 --bootstrap-ranges 1 --replicas 1 {flags}"),
        );
        self.serve("node", node, &format!("node {flags}"));
        self.until(format!("put k 1 {flags}").trim(), "");
    }
}
