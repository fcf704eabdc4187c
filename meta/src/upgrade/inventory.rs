//! The cluster versions that all processes support.

use isotherm_types::ClusterVersion;

/// The reason why `process`, which `supports` this version at most, cannot run beside this release, if it cannot.
pub(crate) fn too_old(process: &str, supports: ClusterVersion) -> Option<String> {
    let (oldest, release) = (ClusterVersion::OLDEST, ClusterVersion::OLDEST_RELEASE);
    (supports < oldest).then(|| {
        format!(
            "{process} supports cluster version {supports} at most, and newer releases need {oldest}: first upgrade all \
             processes to {release}, and run `isotherm upgrade finalize`"
        )
    })
}

/// One process of the cluster and what it supports.
#[derive(Debug)]
pub(crate) struct Process {
    pub kind: ProcessKind,
    pub id: u64,
    pub address: String,
    pub software: String,
    /// `None`: the process does not respond.
    pub supports: Option<ClusterVersion>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessKind {
    Meta,
    Node,
}

/// What the processes of the cluster support.
#[derive(Debug)]
pub(crate) struct VersionInventory {
    /// The version that the cluster uses.
    pub version: ClusterVersion,
    pub processes: Vec<Process>,
    /// Number of replicas that have not been raised to `version` yet.
    pub replicas_behind: u64,
    /// Number of node starts so far: nodes that start later are not part of the inventory.
    pub starts: u64,
}

impl VersionInventory {
    /// The newest version that every process that responded supports.
    pub fn supported_by_all(&self) -> ClusterVersion {
        let supports = self.processes.iter().filter_map(|process| process.supports);
        supports.min().unwrap_or(self.version).max(self.version)
    }

    /// Describes the processes that do not respond, or that are too old to run beside this one.
    pub fn unfit_processes(&self) -> Vec<String> {
        let fault = |Process { kind, id, address, supports, .. }: &Process| {
            let name = match kind {
                ProcessKind::Node => format!("node {id} ({address})"),
                ProcessKind::Meta => format!("meta member {id} ({address})"),
            };
            match (supports, kind) {
                (Some(supports), _) => too_old(&name, *supports),
                (None, ProcessKind::Node) => Some(format!(
                    "{name} has not said which version it supports: start it, or decommission it"
                )),
                (None, ProcessKind::Meta) => Some(format!("{name} does not answer: start it")),
            }
        };
        self.processes.iter().filter_map(fault).collect()
    }

    /// Reasons why the version must not be raised now.
    pub fn blockers(&self) -> Vec<String> {
        let mut blockers = self.unfit_processes();
        if self.replicas_behind > 0 {
            blockers.push(format!(
                "{} replicas are still being raised to version {}: wait a moment",
                self.replicas_behind, self.version
            ));
        }
        blockers
    }
}
