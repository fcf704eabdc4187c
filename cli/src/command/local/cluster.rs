//! `cluster.json`: the processes of a local cluster.

use super::process::{Process, by_arguments};
use crate::args::Up;
use crate::failure::{CONDITION, Failure, UNEXPECTED};
use isotherm_types::HTTP_PORT_OFFSET;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

/// Directory of the certificates of all processes, below that of the cluster.
pub const NODE_CERTS: &str = "certs/node";

/// Distance of the first node's port from `--base-port`.
const NODES_FROM: u16 = 10;
/// The default of `meta --bootstrap-ranges`.
const RANGES_DEFAULT: usize = 8;

/// Upper bounds for the processes in `cluster.json`.
const NODES_MAX: usize = 90;
const META_MAX: usize = 5;
/// Size limit of `cluster.json` in bytes: for each process five paths (program, data and log, some of them
/// twice) of 4096 bytes, each of which can take six in JSON, and 4096 bytes for everything else.
const CLUSTER_BYTES_MAX: usize = (NODES_MAX + META_MAX) * (5 * 6 * 4096 + 4096);

/// The contents of `cluster.json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Cluster {
    /// Id of the cluster in decimal digits; known after the first successful start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Whether the cluster has never been ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
    pub meta: Vec<Process>,
    pub nodes: Vec<Process>,
}

/// The parameters that a cluster is created with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Shape {
    nodes: usize,
    meta_nodes: usize,
    base_port: u16,
    replicas: usize,
}

impl Shape {
    /// The flags of `up`, completed by the defaults.
    fn of(args: &Up) -> Self {
        Self {
            nodes: args.nodes.unwrap_or(3),
            meta_nodes: args.meta_nodes.unwrap_or(1),
            base_port: args.base_port.unwrap_or(7400),
            replicas: args.replicas.unwrap_or(3),
        }
    }
}

impl Cluster {
    /// Describes a new cluster in `dir`. Does not create or start anything.
    pub fn plan(args: &Up, dir: &Path, log_filter: &str) -> Result<Self, Failure> {
        if args.listen_all && !args.secure && !args.insecure {
            let why = "with --listen-all, every machine that reaches this one can read and change all data: add --secure, or \
                       accept that with --insecure";
            return Err(Failure::usage(why));
        }
        let shape = Shape::of(args);
        let exe = std::env::current_exe()?.to_string_lossy().into_owned();
        let port = |offset: u16| {
            let port = shape.base_port.checked_add(offset);
            let port = port.filter(|p| *p < u16::MAX - HTTP_PORT_OFFSET);
            port.ok_or_else(|| Failure::usage("--base-port is too high for this number of nodes"))
        };
        let process = |kind: &str, id: u64, port: u16, mut rest: Vec<String>| {
            let data_dir = dir.join(format!("{kind}-{id}"));
            let address = format!("127.0.0.1:{port}");
            let mut argv = vec![exe.clone(), kind.to_owned()];
            match args.listen_all {
                true => argv.extend([
                    "--listen".to_owned(),
                    format!("0.0.0.0:{port}"),
                    "--advertise".to_owned(),
                    address.clone(),
                ]),
                false => argv.extend(["--listen".to_owned(), address.clone()]),
            }
            argv.extend(args.insecure.then(|| "--insecure".to_owned()));
            argv.extend(["--data-dir".to_owned(), data_dir.to_string_lossy().into_owned()]);
            argv.extend(["--log".to_owned(), log_filter.to_owned()]);
            if args.secure {
                let certs = dir.join(NODE_CERTS).to_string_lossy().into_owned();
                argv.extend(["--certs".to_owned(), certs]);
            }
            argv.append(&mut rest);
            Process {
                id,
                address,
                http: format!("127.0.0.1:{}", port + HTTP_PORT_OFFSET),
                redis: None,
                postgres: None,
                pid: 0,
                log: dir.join(format!("{kind}-{id}.log")),
                data_dir,
                argv,
            }
        };
        let meta_ports =
            (0..shape.meta_nodes as u16).map(port).collect::<Result<Vec<_>, Failure>>()?;
        let joined: Vec<_> =
            (1..).zip(&meta_ports).map(|(id, p): (u64, _)| format!("{id}=127.0.0.1:{p}")).collect();
        let addresses: Vec<_> = meta_ports.iter().map(|p| format!("127.0.0.1:{p}")).collect();
        let meta = (1..).zip(&meta_ports).map(|(id, p)| {
            let rest = [
                ("--id", id.to_string()),
                ("--join", joined.join(",")),
                ("--bootstrap-nodes", shape.nodes.to_string()),
                ("--replicas", shape.replicas.to_string()),
            ];
            // Only if it was given: the scheduler keeps boundaries that were asked for.
            let ranges = args.ranges.map(|ranges| ("--bootstrap-ranges", ranges.to_string()));
            let rest = rest.into_iter().chain(ranges);
            process("meta", id, *p, rest.flat_map(|(k, v)| [k.to_owned(), v]).collect())
        });
        let meta = meta.collect();
        let node = |i: u16| {
            let rest = vec!["--meta".to_owned(), addresses.join(",")];
            Ok(process("node", u64::from(i) + 1, port(NODES_FROM + i)?, rest))
        };
        let nodes = (0..shape.nodes as u16).map(node).collect::<Result<Vec<_>, Failure>>()?;
        Ok(Self { cluster_id: None, is_unfinished: true, meta, nodes })
    }

    /// All processes, those of the meta service first.
    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.meta.iter().chain(&self.nodes)
    }

    /// The processes that have to run. Removed members stay listed, because the first has the initial parameters.
    pub fn wanted(&self) -> impl Iterator<Item = &Process> {
        self.processes().filter(|process| !process.is_removed())
    }

    /// The addresses of the members; if all were removed, those of their successors.
    pub fn meta_addresses(&self) -> Vec<String> {
        let mut addresses: Vec<_> =
            self.meta.iter().filter(|m| !m.is_removed()).map(|m| m.address.clone()).collect();
        if addresses.is_empty() {
            let known =
                self.meta.iter().filter_map(|m| isotherm_meta::successors_of_removed(&m.data_dir));
            addresses.extend(known.flatten());
            addresses.sort();
            addresses.dedup();
        }
        addresses
    }

    fn processes_mut(&mut self) -> impl Iterator<Item = &mut Process> {
        self.meta.iter_mut().chain(&mut self.nodes)
    }

    /// A copy with only the processes that listen at `addresses`.
    pub fn only(&self, addresses: &[String]) -> Self {
        let only = |all: &[Process]| {
            all.iter().filter(|p| addresses.contains(&p.address)).cloned().collect()
        };
        Self { meta: only(&self.meta), nodes: only(&self.nodes), ..self.clone() }
    }

    /// Updates the pids of all processes, including those that a killed `up` started but did not save.
    pub fn find_running(&mut self) {
        let running = by_arguments();
        self.processes_mut().for_each(|process| process.update_pid(&running));
    }

    /// Records that all processes are stopped.
    pub fn note_stopped(&mut self) {
        self.processes_mut().for_each(|process| process.pid = 0);
    }

    /// Sets the log filter of the processes that are not running yet.
    pub fn set_log_filter(&mut self, filter: &str) {
        for process in self.processes_mut().filter(|process| !process.is_running()) {
            let at = process.argv.iter().position(|arg| arg == "--log").map(|at| at + 1);
            if let Some(arg) = at.and_then(|at| process.argv.get_mut(at)) {
                filter.clone_into(arg);
            }
        }
    }

    /// Makes the processes that are not running yet log in JSON.
    pub fn log_in_json(&mut self) {
        for process in self.processes_mut().filter(|process| !process.is_running()) {
            if !process.argv.iter().any(|arg| arg == "--log-json") {
                process.argv.push("--log-json".to_owned());
            }
        }
    }

    /// The initial number of ranges.
    pub fn ranges(&self) -> usize {
        self.initial_value("--bootstrap-ranges").unwrap_or(RANGES_DEFAULT)
    }

    /// A parameter that the cluster was created with, from the command line of the first meta member.
    pub fn initial_value(&self, flag: &str) -> Option<usize> {
        self.meta.first()?.argument(flag)?.parse().ok()
    }

    /// Whether its connections are encrypted and authenticated.
    pub fn is_secure(&self) -> bool {
        self.meta.first().is_some_and(|member| member.argument("--certs").is_some())
    }

    /// Fails if `dir` was copied or moved: the stored processes would use the data of the original directory.
    pub fn check_place(&self, dir: &Path) -> Result<(), Failure> {
        let Some(other) = self.processes().find(|process| !process.data_dir.starts_with(dir))
        else {
            return Ok(());
        };
        let (shown, place) = (dir.display(), other.data_dir.display());
        let why = format!(
            "{shown} was copied or moved: its cluster.json belongs to a cluster with its data in {place}"
        );
        Err(Failure::new(CONDITION, why))
    }

    /// Fails if the given flags differ from the parameters that the cluster was created with.
    pub fn check_flags(&self, dir: &Path, args: &Up) -> Result<(), Failure> {
        // A recovery leaves any one of the members, whose `--join` still names all of them.
        let join = self.meta.first().map(|m| m.argument("--join").unwrap_or(m.address.as_str()));
        let port = join.and_then(|join| join.split(',').next()?.rsplit_once(':')?.1.parse().ok());
        let founders = join.map(|join| join.split(',').count());
        let members = Some(self.meta.len()).filter(|current| args.meta_nodes == Some(*current));
        let initial = |flag| self.initial_value(flag);
        // Nodes may have been decommissioned since: both the initial and the current number are accepted.
        let nodes = Some(self.nodes.len()).filter(|current| args.nodes == Some(*current));
        let flags = [
            ("--nodes", args.nodes, nodes.or_else(|| initial("--bootstrap-nodes"))),
            ("--meta-nodes", args.meta_nodes, members.or(founders)),
            ("--base-port", args.base_port.map(usize::from), port),
            ("--ranges", args.ranges, Some(self.ranges())),
            ("--replicas", args.replicas, initial("--replicas")),
        ];
        let mut differences = Vec::new();
        for (flag, given, stored) in flags {
            if let (Some(given), Some(stored)) = (given, stored)
                && given != stored
            {
                differences.push(format!("{flag} {stored}, not {given}"));
            }
        }
        if args.secure && !self.is_secure() {
            differences.push("no certificates, not --secure".to_owned());
        }
        if args.listen_all && !self.meta.iter().any(Process::listens_everywhere) {
            differences.push("only 127.0.0.1, not --listen-all".to_owned());
        }
        if differences.is_empty() {
            return Ok(());
        }
        let (shown, with) = (dir.display(), differences.join("; "));
        let advice = if self.is_unfinished {
            "It has never been ready: run `isotherm down`, remove the directory and start again"
        } else {
            "Omit the flags to start it, or use another --dir for a new cluster"
        };
        let why = format!("{shown} contains a cluster that was created with {with}. {advice}.");
        Err(Failure::usage(why))
    }
}

pub fn cluster_path(dir: &Path) -> PathBuf {
    dir.join("cluster.json")
}

/// Reads at most one byte more than the size limit.
fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    File::open(path)?.take(CLUSTER_BYTES_MAX as u64 + 1).read_to_end(&mut text)?;
    Ok(text)
}

pub fn load(dir: &Path) -> Result<Option<Cluster>, Failure> {
    let path = cluster_path(dir);
    match read_bounded(&path) {
        Ok(text) if text.len() > CLUSTER_BYTES_MAX => {
            let why = format!("{} has more than {CLUSTER_BYTES_MAX} bytes", path.display());
            Err(Failure::new(UNEXPECTED, why))
        }
        Ok(text) => serde_json::from_slice(&text)
            .map(Some)
            .map_err(|e| Failure::new(UNEXPECTED, format!("{} is damaged: {e}", path.display()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub fn save(dir: &Path, cluster: &Cluster) -> Result<(), Failure> {
    let text = serde_json::to_vec_pretty(cluster).map_err(|e| Failure::new(UNEXPECTED, e))?;
    let tmp = dir.join("cluster.json.tmp");
    let mut file = File::create(&tmp)?;
    file.write_all(&text)?;
    file.sync_all()?;
    Ok(fs::rename(tmp, cluster_path(dir))?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::sizes::{SizeRow, with_rows};

    #[test]
    fn sizes_document_lists_cluster_file() {
        let row = SizeRow {
            name: "cluster.json".to_owned(),
            bytes_max: CLUSTER_BYTES_MAX,
            why: "90 nodes and 5 members by their paths and arguments (`cli/src/command/local/cluster.rs`)"
                .to_owned(),
        };
        let path = std::env::var("CARGO_MANIFEST_DIR").unwrap() + "/../docs/sizes.md";
        let document = fs::read_to_string(&path).unwrap();
        let wanted = with_rows(&document, "cli", &[row]).unwrap();
        if std::env::var_os("WRITE_SIZES").is_some() {
            fs::write(path, wanted).unwrap();
        } else {
            assert!(document == wanted, "run this test with WRITE_SIZES=1");
        }
    }

    #[test]
    fn original_flags_are_accepted_when_only_the_last_member_is_left() {
        let dir = Path::new("data");
        let up = |members: usize, port: u16| Up {
            nodes: None,
            meta_nodes: Some(members),
            dir: dir.to_owned(),
            base_port: Some(port),
            ranges: None,
            replicas: None,
            secure: false,
            redis: false,
            postgres: false,
            listen_all: false,
            insecure: false,
            detach: false,
        };
        let mut cluster = Cluster::plan(&up(3, 9000), dir, "info").unwrap();
        assert!(cluster.check_flags(dir, &up(1, 9000)).is_err());
        cluster.meta.retain(|member| member.id == 3);
        cluster.check_flags(dir, &up(3, 9000)).unwrap();
        cluster.check_flags(dir, &up(1, 9000)).unwrap();
        let refused = cluster.check_flags(dir, &up(3, 9002)).unwrap_err();
        assert!(refused.message.contains("with --base-port 9000,"), "{}", refused.message);
    }

    #[test]
    fn file_above_size_limit_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        // Control characters have the longest escapes in JSON.
        let path = "\u{1}".repeat(4095);
        let process = Process {
            id: u64::MAX,
            address: "127.0.0.1:65535".to_owned(),
            http: "127.0.0.1:65535".to_owned(),
            redis: Some("127.0.0.1:65535".to_owned()),
            postgres: Some("127.0.0.1:65535".to_owned()),
            pid: u32::MAX,
            data_dir: path.clone().into(),
            log: path.clone().into(),
            argv: [path.clone(), path]
                .into_iter()
                .chain(vec!["--argument".to_owned(); 40])
                .collect(),
        };
        let cluster = Cluster {
            cluster_id: Some(u64::MAX.to_string()),
            is_unfinished: true,
            meta: vec![process.clone(); META_MAX],
            nodes: vec![process; NODES_MAX],
        };
        save(dir.path(), &cluster).unwrap();
        assert_eq!(load(dir.path()).unwrap().unwrap().nodes.len(), NODES_MAX);
        let path = cluster_path(dir.path());
        let mut text = fs::read(&path).unwrap();
        assert!(text.len() <= CLUSTER_BYTES_MAX, "{} bytes", text.len());
        text.resize(CLUSTER_BYTES_MAX, b' ');
        fs::write(&path, &text).unwrap();
        assert!(load(dir.path()).unwrap().is_some(), "at the limit");
        text.push(b' ');
        fs::write(&path, &text).unwrap();
        let Err(refused) = load(dir.path()) else { panic!("one byte more") };
        assert!(refused.message.contains("more than"), "{}", refused.message);
    }
}
