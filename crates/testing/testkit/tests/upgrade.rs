//! A cluster is upgraded process by process under load, is downgraded, and is upgraded for good.
//!
//! The newer software is the program with fault switches: it supports a later cluster version than a release does,
//! with another log entry (a request for a checksum).

mod release;

use crate::common::load::{Load, counted};
use crate::common::{client, eventually, replicas_are_equal};
use isotherm_client::{Client, ErrorKind, UpgradeStatus};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, faults_binary, isotherm_binary};
use isotherm_types::ClusterVersion;
use std::path::PathBuf;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const NOW: ClusterVersion = ClusterVersion::CURRENT;
const NEXT: ClusterVersion = ClusterVersion::REHEARSAL;

/// Both binaries, and a cluster that runs one of them in each process.
struct Upgrade {
    older: PathBuf,
    newer: PathBuf,
    cluster: ProcessCluster,
    client: Client,
}

impl Upgrade {
    /// Starts a cluster of the older binary.
    async fn start(newer: PathBuf) -> Self {
        let options = ClusterOptions { meta_nodes: 3, ranges: 6, ..ClusterOptions::default() };
        let mut cluster = ProcessCluster::start(&options).unwrap();
        cluster.wait_ready(TIMEOUT).await.unwrap();
        let client = client(&cluster);
        Self { older: isotherm_binary().unwrap(), newer, cluster, client }
    }

    async fn stop(&mut self, member: Member) {
        self.cluster.process_mut(member).terminate().unwrap();
        self.cluster.process_mut(member).wait_ended(TIMEOUT).await.unwrap();
    }

    /// Restarts one process with another binary.
    async fn restart(&mut self, member: Member, program: PathBuf) {
        self.stop(member).await;
        self.cluster.process_mut(member).spec_mut().program = program;
        self.cluster.start_member(member).unwrap();
        self.cluster.wait_ready(TIMEOUT).await.unwrap();
    }

    /// Waits until every process has reported the versions that it supports, and returns the status.
    async fn status(&self) -> UpgradeStatus {
        let admin = self.client.admin();
        eventually(TIMEOUT, async || {
            let status = admin.upgrade_status().await.map_err(|e| e.to_string())?;
            if status.blockers.is_empty() { Ok(()) } else { Err(status.blockers.join("; ")) }
        })
        .await;
        admin.upgrade_status().await.unwrap()
    }

    async fn upgrade_every_process_while_clients_write(&mut self, load: &Load) {
        for member in self.cluster.members() {
            self.restart(member, self.newer.clone()).await;
            let now = self.status().await;
            assert_eq!(now.cluster_version, NOW, "only `finalize` may raise the version");
            let before = load.done();
            let goes_on =
                async || if load.done() > before { Ok(()) } else { Err("no write".to_owned()) };
            eventually(TIMEOUT, goes_on).await;
        }
        assert_eq!(self.status().await.supported_by_all, NEXT);
        replicas_are_equal(&self.client).await;
    }

    /// A downgrade is possible, because nothing was written that only the newer software knows.
    async fn downgrade_two_processes_and_upgrade_them_again(&mut self) {
        let members = [Member::Node(1), Member::Meta(0)];
        for member in members {
            self.restart(member, self.older.clone()).await;
        }
        let back = self.status().await;
        assert_eq!((back.cluster_version, back.supported_by_all), (NOW, NOW));
        assert_eq!(
            self.client.admin().finalize_upgrade().await.unwrap(),
            NOW,
            "not above the lowest supported version"
        );
        replicas_are_equal(&self.client).await;
        for member in members {
            self.restart(member, self.newer.clone()).await;
        }
    }

    /// The upgrade cannot be finalized while a process is down, because its version is unknown.
    async fn try_to_finalize_while_a_process_is_down(&mut self) {
        for (stopped, kind) in [(Member::Node(2), "node"), (Member::Meta(2), "meta member")] {
            // A process that was just restarted is a blocker too, but only for a moment.
            self.status().await;
            self.cluster.kill(&[stopped]).unwrap();
            // Until the process counts as down, its version is known, and the upgrade could be finalized.
            eventually(TIMEOUT, async || match self.client.admin().upgrade_status().await {
                Ok(status) if status.blockers.iter().any(|why| why.starts_with(kind)) => Ok(()),
                _ => Err(format!("{stopped} does not count as down")),
            })
            .await;
            eventually(TIMEOUT, async || match self.client.admin().finalize_upgrade().await {
                Err(error) if error.kind == ErrorKind::Condition => Ok(()),
                // While the meta service elects another leader.
                other => Err(format!("{other:?}")),
            })
            .await;
            self.cluster.start_member(stopped).unwrap();
            self.cluster.wait_ready(TIMEOUT).await.unwrap();
        }
        assert_eq!(self.status().await.cluster_version, NOW);
    }

    async fn finalize(&self) {
        eventually(TIMEOUT, async || match self.client.admin().finalize_upgrade().await {
            Ok(NEXT) => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        let raised = self.status().await;
        assert_eq!((raised.cluster_version, raised.replicas_behind), (NEXT, 0));
        // These checksums use the log entry that only the newer software knows.
        replicas_are_equal(&self.client).await;
    }

    /// After `finalize` the older software refuses to start and says what to do.
    async fn try_to_downgrade_a_node(&mut self) {
        let node = Member::Node(0);
        self.stop(node).await;
        self.cluster.process_mut(node).spec_mut().program = self.older.clone();
        self.cluster.start_member(node).unwrap();
        let ended = self.cluster.process_mut(node).wait_ended(TIMEOUT).await.unwrap();
        assert!(ended.is_some_and(|status| !status.success()), "{ended:?}");
        let log = std::fs::read_to_string(self.cluster.process(node).log()).unwrap();
        assert!(
            log.contains(&format!("supports {NOW} at most")),
            "{}",
            &log[log.len().saturating_sub(1000)..]
        );
        self.cluster.process_mut(node).spec_mut().program = self.newer.clone();
        self.cluster.start_member(node).unwrap();
        self.cluster.wait_ready(TIMEOUT).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_can_be_downgraded_until_its_upgrade_is_finalized() {
    let mut upgrade = Upgrade::start(faults_binary().unwrap()).await;
    let began = upgrade.status().await;
    assert_eq!((began.cluster_version, began.supported_by_all), (NOW, NOW));
    let load = Load::increments(&upgrade.client, 8, 50);

    upgrade.upgrade_every_process_while_clients_write(&load).await;
    upgrade.downgrade_two_processes_and_upgrade_them_again().await;
    upgrade.try_to_finalize_while_a_process_is_down().await;
    upgrade.finalize().await;
    upgrade.try_to_downgrade_a_node().await;

    let acknowledged = load.finish().await;
    assert_eq!(
        counted(&upgrade.client).await,
        acknowledged,
        "increments were lost or applied twice"
    );
    replicas_are_equal(&upgrade.client).await;
}
