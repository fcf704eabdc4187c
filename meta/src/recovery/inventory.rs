//! Finds the nodes of a cluster, and the newest copy of the state of its meta service.

use super::error::MetaRecoveryError;
use crate::member::ask_all;
use crate::service::{GrpcMembers, MetaBackupClient, MetaBackupReport};
use crate::state::{MetaState, NodeIntent, Revision};
use futures::future::{join_all, try_join_all};
use isotherm_types::{ClusterId, NodeId};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tonic::Status;

/// For this long no node must have had a response of the meta service: many times what an election takes.
const SILENCE_MIN: Duration = Duration::from_secs(4);
/// For this long a leader may still respond after it has lost its quorum.
const LAST_RESPONSES: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(250);

/// A node that has responded.
pub(super) struct RespondingNode {
    pub address: String,
    pub client: MetaBackupClient,
    pub report: MetaBackupReport,
}

impl RespondingNode {
    async fn ask(address: String) -> Result<Self, MetaRecoveryError> {
        let failed = |status: Status| MetaRecoveryError::of_node(&address, &status);
        let client = MetaBackupClient::new(&address).map_err(failed)?;
        let report = client.report().await.map_err(failed)?;
        Ok(Self { address, client, report })
    }

    /// Awaits a request to this node, whose failure ends the attempt.
    pub async fn require<T>(
        &self,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, MetaRecoveryError> {
        request.await.map_err(|status| match MetaRecoveryError::of_node(&self.address, &status) {
            MetaRecoveryError::Unreachable(why) => {
                MetaRecoveryError::Unreachable(format!("{why}. Run the command again"))
            }
            other => other,
        })
    }

    async fn refresh(&mut self) -> Result<(), MetaRecoveryError> {
        self.report = self.require(self.client.report()).await?;
        Ok(())
    }
}

/// The nodes that respond.
#[derive(Default)]
pub(super) struct NodeInventory {
    pub nodes: Vec<RespondingNode>,
    asked: BTreeSet<String>,
    failures: Vec<String>,
}

/// The addresses of the nodes that still belong to the cluster.
pub(super) fn addresses(state: &MetaState) -> Vec<String> {
    let nodes =
        state.nodes().iter().filter(|(id, _)| state.intent(**id) != NodeIntent::Decommissioned);
    nodes.map(|(_, record)| record.details.address.clone()).collect()
}

impl NodeInventory {
    /// Asks the addresses that were not asked before. With a `cluster`, skips the nodes of others.
    pub async fn ask(
        &mut self,
        mut addresses: Vec<String>,
        cluster: Option<ClusterId>,
    ) -> Result<(), MetaRecoveryError> {
        addresses.retain(|address| self.asked.insert(address.clone()));
        for asked in join_all(addresses.into_iter().map(RespondingNode::ask)).await {
            match asked {
                Ok(other) if cluster.is_some_and(|own| own != other.report.cluster) => {
                    self.failures.push(format!(
                        "{} belongs to cluster {}",
                        other.address, other.report.cluster
                    ));
                }
                Ok(node) => self.nodes.push(node),
                Err(MetaRecoveryError::Unreachable(why)) => self.failures.push(why),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The cluster of all nodes so far.
    pub fn cluster(&self) -> Result<ClusterId, MetaRecoveryError> {
        let Some(first) = self.nodes.first() else {
            return Err(MetaRecoveryError::Unreachable(format!(
                "no node responds ({}). Stop all members of the meta service, start the nodes, and name one with --node",
                self.failures.join("; ")
            )));
        };
        match self.nodes.iter().find(|other| other.report.cluster != first.report.cluster) {
            None => Ok(first.report.cluster),
            Some(other) => Err(MetaRecoveryError::Invalid(format!(
                "{} and {} belong to different clusters: name only nodes of one",
                first.address, other.address
            ))),
        }
    }

    /// Waits until no node has had a meta service for a while. Fails if one still has.
    pub async fn wait_for_silence(&mut self) -> Result<(), MetaRecoveryError> {
        let begun = Instant::now();
        loop {
            let waited = begun.elapsed();
            try_join_all(self.nodes.iter_mut().map(RespondingNode::refresh)).await?;
            let reports = self.nodes.iter().map(|node| node.report);
            let last = reports.min_by_key(|report| report.silence);
            let Some(last) = last.filter(|last| last.silence < SILENCE_MIN) else { return Ok(()) };
            if last.silence + LAST_RESPONSES < waited {
                return Err(MetaRecoveryError::Refused(format!(
                    "the meta service responds to node {}, so it needs no recovery, and nothing was changed. For a single \
                     lost member use `isotherm meta replace`",
                    last.node
                )));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Fails if one of `members`, or of those that the nodes know, leads a quorum of `generation` or a later one. The
    /// nodes that respond may merely be cut off from it.
    pub async fn check_no_leader(
        &self,
        mut members: BTreeSet<(NodeId, String)>,
        generation: u64,
    ) -> Result<(), MetaRecoveryError> {
        let cluster = self.cluster()?;
        let mut requests = Vec::new();
        for node in &self.nodes {
            requests.push(node.require(node.client.members()));
        }
        for table in try_join_all(requests).await? {
            members.extend(table.addresses);
        }
        for (_, response) in ask_all(&GrpcMembers, Vec::from_iter(members)).await {
            if let Ok(report) = response
                && report.cluster == Some(cluster)
                && report.leader == Some(report.member)
                && !report.is_replaced_by(generation)
            {
                return Err(MetaRecoveryError::Refused(format!(
                    "member {} leads a quorum, so the meta service needs no recovery, and nothing was changed. Check the \
                     network and the --meta of the nodes, which get no response from it",
                    report.member.get()
                )));
            }
        }
        Ok(())
    }

    /// The newest copy of any node. Each copy may name more nodes, which may have newer ones.
    pub async fn newest_copy(
        &mut self,
        cluster: ClusterId,
    ) -> Result<Option<MetaState>, MetaRecoveryError> {
        let (mut newest, mut revision) = (None, Revision::default());
        loop {
            self.wait_for_silence().await?;
            let best = self.nodes.iter().max_by_key(|node| node.report.copy);
            let Some(best) = best.filter(|best| best.report.copy > revision) else {
                return Ok(newest);
            };
            revision = best.report.copy;
            let copy = best.require(best.client.copy()).await?;
            self.ask(addresses(&copy), Some(cluster)).await?;
            newest = Some(copy);
        }
    }
}
