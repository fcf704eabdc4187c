//! The settings of a run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use isotherm_testkit::{ClusterOptions, Member};

use crate::cluster_target::Reading;
use crate::nemesis::{Fault, names};
use crate::workload::{Pace, Workload};

/// Replicas of a range, unless there are fewer nodes.
const REPLICAS: usize = 3;
/// Members of the meta service in runs with faults that concern its leader.
const META_MEMBERS: usize = 3;
/// Longest time without a success while no fault has an effect. On a machine whose two cores ran builds at the same
/// time, the longest was 0.25 s.
const CALM_MAX: Duration = Duration::from_secs(1);
/// Size of a disk with simulated power loss; its image is sparse.
const DISK_MIB: u64 = 4096;

/// Settings of a run.
#[derive(Debug, Clone)]
pub struct RunOptions {
    /// Workload of the clients.
    pub workload: Workload,
    /// Faults to inject; may be empty.
    pub nemesis: Vec<Fault>,
    /// Duration of the run under faults, in seconds.
    pub seconds: u64,
    /// Seed of the fault schedule and of the clients.
    pub seed: u64,
    /// File to write the history to.
    pub history: Option<PathBuf>,
    /// Folder in which a run that fails leaves its history and logs, in a folder of their own.
    pub keep_failed: Option<PathBuf>,
    /// Number of data nodes; some faults need at least four and raise it.
    pub nodes: usize,
    /// Number of members of the meta service; some faults need three and raise it.
    pub meta_nodes: usize,
    /// Number of ranges at the start.
    pub ranges: usize,
    /// Number of clients.
    pub clients: usize,
    /// How scans and totals read several ranges.
    pub reading: Reading,
    /// How often the clients work. With idle periods, idle ranges also hibernate soon.
    pub pace: Pace,
    /// Whether watchers, a continuous backup and a live total run beside the clients.
    pub watches: bool,
    /// Longest time without a success while no fault has an effect; it is also added to the longest interruption
    /// by each fault.
    pub calm_max: Duration,
    /// The binary to run; the default is the result of [`isotherm_testkit::isotherm_binary`].
    pub binary: Option<PathBuf>,
    /// Environment variables of the data nodes, such as fault switches.
    pub node_env: BTreeMap<String, String>,
}

impl RunOptions {
    /// A run with eight clients on three nodes and three members of the meta service.
    pub fn new(workload: Workload, nemesis: &[Fault], seconds: u64, seed: u64) -> Self {
        Self {
            workload,
            nemesis: nemesis.to_vec(),
            seconds,
            seed,
            history: None,
            keep_failed: None,
            nodes: 3,
            meta_nodes: 3,
            ranges: workload.ranges(),
            clients: 8,
            reading: Reading::default(),
            pace: Pace::default(),
            watches: false,
            calm_max: CALM_MAX,
            binary: None,
            node_env: BTreeMap::new(),
        }
    }

    pub(crate) fn nemesis_names(&self) -> String {
        if self.nemesis.is_empty() {
            return "none".to_owned();
        }
        names(&self.nemesis)
    }

    pub(crate) fn command_line(&self) -> String {
        let Self { seconds, seed, nodes, meta_nodes, ranges, clients, .. } = self;
        let reading = match self.reading {
            Reading::Snapshot => "",
            Reading::PerRangeNewest => " --reading per-range-newest",
        };
        let rate = self.pace.rate.map(|rate| format!(" --rate {rate}")).unwrap_or_default();
        let idle_periods = if self.pace.idle_periods { " --idle-periods" } else { "" };
        let watches = if self.watches { " --watches" } else { "" };
        format!(
            "jepsen --workload {} --nemesis {} --seconds {seconds} --seed {seed} --nodes {nodes} \
             --meta-nodes {meta_nodes} --ranges {ranges} --clients {clients}{reading}{rate}{idle_periods}{watches}",
            self.workload.name(),
            self.nemesis_names(),
        )
    }

    /// Number of nodes to start.
    fn nodes(&self) -> usize {
        let needs_spare = self.nemesis.iter().any(|fault| fault.needs_spare_node());
        if needs_spare { self.nodes.max(REPLICAS + 1) } else { self.nodes }
    }

    /// Number of members of the meta service to start.
    fn meta_nodes(&self) -> usize {
        let needs_followers = self.nemesis.iter().any(|fault| fault.needs_meta_followers());
        if needs_followers { META_MEMBERS } else { self.meta_nodes }
    }

    pub(crate) fn cluster(&self) -> ClusterOptions {
        ClusterOptions {
            nodes: self.nodes(),
            meta_nodes: self.meta_nodes(),
            cut_network: self.nemesis.iter().any(|fault| fault.needs_network()),
            fake_clocks: self.nemesis.iter().any(|fault| fault.needs_clocks()),
            redis: self.workload.is_redis(),
            ranges: self.ranges,
            replicas: self.nodes().min(REPLICAS),
            disk_mib: self.needs_disks().then_some(DISK_MIB),
            binary: self.binary.clone(),
            env: self.env(),
            member_env: (0..self.nodes()).map(|n| (Member::Node(n), self.env_of_node(n))).collect(),
            ..ClusterOptions::default()
        }
    }

    /// Whether the workload has totals that no index answers.
    pub(crate) fn reads_columns(&self) -> bool {
        matches!(self.workload, Workload::Ledger | Workload::Expiry)
    }

    fn env_of_node(&self, number: usize) -> BTreeMap<String, String> {
        let switches = self.nemesis.iter().flat_map(|fault| fault.switches());
        let variables =
            switches.map(|(switch, value)| (switch.variable().to_owned(), value.to_string()));
        // The workloads have few rows, which chunks of the usual size would not cache.
        let mut columns = vec![("ISOTHERM_COLUMN_CHUNK_ROWS", "4")];
        if self.reads_columns() && number < 2 {
            // Only a flush lets stored chunks outlast a kill. The other nodes still replay long logs.
            columns.push(("ISOTHERM_FLUSH_INTERVAL", "1s"));
            // So every total reads the disk there.
            columns.extend((number == 1).then_some(("ISOTHERM_COLUMN_MEMORY_BYTES", "1")));
        }
        if self.workload == Workload::Dashboard && number.is_multiple_of(2) {
            // A node that verifies its answers replaces a wrong one, and the clients would have nothing to find.
            columns.push(("ISOTHERM_VERIFY_INDEXES", "false"));
        }
        let columns = columns.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        variables.chain(columns).chain(self.node_env.clone()).collect()
    }

    /// Data is written to tables soon if tables are to be damaged. With the default interval, a short run would meet no flush.
    fn env(&self) -> BTreeMap<String, String> {
        let damages =
            self.nemesis.iter().any(|f| matches!(f, Fault::Flip | Fault::Rot | Fault::DiskError));
        let interval = if damages { "1s" } else { "10s" };
        BTreeMap::from([("ISOTHERM_FLUSH_INTERVAL".to_owned(), interval.to_owned())])
    }

    pub(crate) fn needs_disks(&self) -> bool {
        self.nemesis.iter().any(|fault| fault.needs_disks())
    }
}
