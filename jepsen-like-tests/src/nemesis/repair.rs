//! Does what the documentation tells an operator to do with a node whose disk failed.
//!
//! Only one node may have damaged data at a time, because a range survives the loss of one replica of
//! three. This node is the suspect. Another disk is damaged only when the suspect got an empty directory,
//! its former id is decommissioned, and every range has all of its replicas again. The suspect itself may be hit
//! again before that, unless a range depends on it.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::Context;
use isotherm_client::{Client, ErrorKind, NodeIntent};
use isotherm_testkit::{Member, tail};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId, ReplicaRole};
use tokio::time::{sleep, timeout};

use super::{Fault, FaultRecord, Nemesis};

/// Time limit of an admin call.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time until a node is ready or refuses to start. With an outdated log it waits for the other nodes for up
/// to 30 seconds.
const START_MAX: Duration = Duration::from_secs(45);
/// Limit on a repair: a new registration, or the rebuild of all replicas. The workload `append` creates more than a hundred
/// ranges, and each takes a second on a machine that runs several clusters.
const REPAIR_MAX: Duration = Duration::from_secs(150);
/// Limit on the wait for a rebuild before the disk of another node may be damaged.
const CHANGE_MAX: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Number of lines at the end of a log in which a process says why it ended.
pub(super) const LAST_LINES: usize = 15;
/// What the last lines contain if a process ended because of its disk, as designed.
const DISK_ENDED_IT: [&str; 2] = ["the process ends", "empty data directory"];
/// Part of the error of a node that does not start before an operator acts.
const REFUSED: &str = "empty data directory";

/// The node whose data may be damaged.
#[derive(Debug)]
pub(super) struct Suspect {
    pub(super) member: Member,
    /// The ids that the node had before it got an empty directory.
    former: Vec<NodeId>,
    /// The replicas that the node had when it was last started with `--clear-damage`. They do not vote, and are
    /// replaced by new ones.
    untrusted: Vec<(RangeId, ReplicaId)>,
}

impl Nemesis<'_> {
    /// The node whose disk may be damaged now: the suspect, or any node if there is none. The error says
    /// why no disk may be damaged.
    pub(super) async fn next_suspect(&mut self) -> Result<Member, String> {
        let member = self.choose_suspect().await?;
        let address = self.cluster.process(member).spec().listen.to_string();
        survives_loss(&self.client, &address).await?;
        self.begin_fault();
        Ok(member)
    }

    async fn choose_suspect(&mut self) -> Result<Member, String> {
        if let Some(suspect) = &self.suspect {
            // Sometimes a node is hit again before its replicas are rebuilt.
            if suspect.former.is_empty() || self.rng.bool() {
                return Ok(suspect.member);
            }
            let deadline = Instant::now() + CHANGE_MAX;
            while replaced(&self.client, &suspect.former).await.is_err()
                || has_any(&self.client, &suspect.untrusted).await
            {
                if Instant::now() >= deadline {
                    return Ok(suspect.member);
                }
                sleep(RETRY_PAUSE).await;
            }
            self.suspect = None;
        }
        complete(&self.client).await?;
        let member = self.rng.choice(self.cluster.nodes()).ok_or("there are no nodes")?;
        self.suspect = Some(Suspect { member, former: Vec::new(), untrusted: Vec::new() });
        Ok(member)
    }

    /// Whether `member` ended because of its damaged disk, as designed.
    pub(super) fn ended_by_disk(&self, member: Member) -> bool {
        let log = tail(self.cluster.process(member).log(), LAST_LINES);
        // Under `rot` alone no operator may be needed.
        (self.records.is_empty() || self.records.iter().any(|record| record.fault != Fault::Rot))
            && self.suspect.as_ref().is_some_and(|suspect| suspect.member == member)
            && DISK_ENDED_IT.iter().any(|text| log.contains(text))
    }

    /// Starts the suspect. If it refuses to start, does what its error says. Returns what happened.
    pub(super) async fn start_suspect(&mut self, member: Member) -> anyhow::Result<String> {
        self.cluster.start_member(member)?;
        if self.is_ready_or_runs(member).await {
            return Ok("started".to_owned());
        }
        let log = tail(self.cluster.process(member).log(), LAST_LINES);
        if !log.contains(REFUSED) {
            self.crashes.push(format!("{member} did not start after damage; its log ends:\n{log}"));
        }
        let data_dir = self.cluster.process(member).spec().data_dir.clone();
        if data_dir.join("DAMAGE").exists() && log.contains(REFUSED) && self.rng.bool() {
            let node = self.id_of(member).await?;
            let replicas = replicas_on(&self.client, node).await.unwrap_or_default();
            self.clear_damage(member)?;
            if self.is_ready_or_runs(member).await {
                if let Some(suspect) = &mut self.suspect {
                    suspect.untrusted = replicas;
                }
                return Ok("refused to start, started with --clear-damage".to_owned());
            }
        }
        let former = self.id_of(member).await?;
        fs::remove_dir_all(&data_dir).with_context(|| format!("delete {}", data_dir.display()))?;
        self.cluster.start_member(member)?;
        self.decommission(member, former).await?;
        Ok(format!("refused to start, replaced {former} with an empty directory"))
    }

    /// Adds to the record of the last damage that the suspect found it later, and what happened then.
    pub(super) fn note_late_damage(&mut self, after: &str) {
        let is_damage = |r: &&mut FaultRecord| matches!(r.fault, Fault::Flip | Fault::DiskError);
        if let Some(record) = self.records.iter_mut().rev().find(is_damage) {
            record.target.push_str("; ended later, ");
            record.target.push_str(after);
        }
    }

    /// Reads all rows, so that the remaining damage is found, and waits until it is repaired.
    pub(super) async fn finish_repairs(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + REPAIR_MAX;
        while let Some(suspect) = &self.suspect {
            let done = match replaced(&self.client, &suspect.former).await {
                Ok(()) => equal(&self.client).await,
                Err(why) => Err(why),
            };
            let Err(why) = done else { break };
            if Instant::now() >= deadline {
                self.crashes
                    .push(format!("the damage of {} is not repaired: {why}", suspect.member));
                break;
            }
            sleep(RETRY_PAUSE).await;
            self.record_crashes().await?;
        }
        Ok(())
    }

    /// `false` if the process has ended.
    async fn is_ready_or_runs(&mut self, member: Member) -> bool {
        let process = self.cluster.process_mut(member);
        process.wait_ready(Instant::now() + START_MAX).await.is_ok() || process.pid().is_some()
    }

    fn clear_damage(&mut self, member: Member) -> anyhow::Result<()> {
        const SWITCH: &str = "ISOTHERM_CLEAR_DAMAGE";
        let env = &mut self.cluster.process_mut(member).spec_mut().env;
        env.insert(SWITCH.to_owned(), "1".to_owned());
        let started = self.cluster.start_member(member);
        self.cluster.process_mut(member).spec_mut().env.remove(SWITCH);
        started
    }

    /// The newest id that is registered with the address of `member`.
    async fn id_of(&self, member: Member) -> anyhow::Result<NodeId> {
        let address = self.cluster.process(member).spec().listen.to_string();
        let deadline = Instant::now() + REPAIR_MAX;
        loop {
            let nodes = timeout(ADMIN_TIMEOUT, self.client.admin().nodes()).await;
            let nodes = nodes.ok().and_then(Result::ok).unwrap_or_default();
            let ids = nodes.iter().filter(|n| n.address == address).map(|n| n.id);
            match ids.max() {
                Some(id) => return Ok(id),
                None if Instant::now() >= deadline => anyhow::bail!("no id of {member} is known"),
                None => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Waits until `member` has a new id, then decommissions the `former` one.
    async fn decommission(&mut self, member: Member, former: NodeId) -> anyhow::Result<()> {
        if let Some(suspect) = &mut self.suspect {
            suspect.former.push(former);
        }
        let deadline = Instant::now() + REPAIR_MAX;
        loop {
            let why = if self.id_of(member).await? == former {
                "it has not registered".to_owned()
            } else {
                let admin = self.client.admin();
                let order = admin.set_intent(former, NodeIntent::Decommissioning);
                match timeout(ADMIN_TIMEOUT, order).await {
                    Ok(Ok(())) => return Ok(()),
                    // A node without replicas is forgotten when another one registers at its address.
                    Ok(Err(error)) if error.kind == ErrorKind::NotFound => return Ok(()),
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => "no response in time".to_owned(),
                }
            };
            if Instant::now() >= deadline {
                let log = tail(self.cluster.process(member).log(), LAST_LINES);
                self.crashes
                    .push(format!("{former} cannot be replaced: {why}; the log ends:\n{log}"));
                return Ok(());
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Checks that the `former` ids have no replicas left, and that every range is complete.
async fn replaced(client: &Client, former: &[NodeId]) -> Result<(), String> {
    let nodes = timeout(ADMIN_TIMEOUT, client.admin().nodes()).await.map_err(|e| e.to_string())?;
    let nodes = nodes.map_err(|e| e.to_string())?;
    let is_left =
        |id: &&NodeId| nodes.iter().any(|n| n.id == **id && n.intent != NodeIntent::Decommissioned);
    match former.iter().find(is_left) {
        Some(id) => Err(format!("{id} is not decommissioned yet")),
        None => complete(client).await,
    }
}

/// Checks that every range keeps a quorum without the nodes that have, or had, `address`.
async fn survives_loss(client: &Client, address: &str) -> Result<(), String> {
    let listed = timeout(ADMIN_TIMEOUT, async {
        let nodes = client.admin().nodes().await?;
        client.admin().ranges(&KeyRange::all()).await.map(|ranges| (nodes, ranges))
    });
    let (nodes, ranges) = listed.await.map_err(|e| e.to_string())?.map_err(|e| e.to_string())?;
    let lost: Vec<_> = nodes.iter().filter(|n| n.address == address).map(|n| n.id).collect();
    match ranges.iter().find(|range| !has_quorum_without(&range.descriptor, &lost)) {
        Some(range) => Err(format!("{} would lose its quorum", range.descriptor.id)),
        None => Ok(()),
    }
}

/// Whether both sets of voters of a joint configuration have a majority on other nodes than `lost`.
fn has_quorum_without(range: &RangeDescriptor, lost: &[NodeId]) -> bool {
    [ReplicaRole::Outgoing, ReplicaRole::Incoming].into_iter().all(|side| {
        let voters = range.replicas.iter().filter(|r| [ReplicaRole::Voter, side].contains(&r.role));
        2 * voters.clone().filter(|voter| !lost.contains(&voter.node)).count() > voters.count()
    })
}

/// The replicas on `node`, or `None` if the cluster did not say.
async fn replicas_on(client: &Client, node: NodeId) -> Option<Vec<(RangeId, ReplicaId)>> {
    let ranges =
        timeout(ADMIN_TIMEOUT, client.admin().ranges(&KeyRange::all())).await.ok()?.ok()?;
    let on_node = |r: &isotherm_client::RangeLocation| {
        r.descriptor.replica_on(node).map(|replica| (r.descriptor.id, replica.id))
    };
    Some(ranges.iter().filter_map(on_node).collect())
}

/// Whether any of `replicas` is still part of its range, or may be.
async fn has_any(client: &Client, replicas: &[(RangeId, ReplicaId)]) -> bool {
    if replicas.is_empty() {
        return false;
    }
    let ranges = timeout(ADMIN_TIMEOUT, client.admin().ranges(&KeyRange::all())).await;
    let Ok(Ok(ranges)) = ranges else { return true };
    let descriptors = || ranges.iter().map(|r| &r.descriptor);
    replicas.iter().any(|(range, replica)| {
        descriptors().any(|d| d.id == *range && d.replica(*replica).is_some())
    })
}

/// Checks that every range has all of its replicas, and that all respond.
async fn complete(client: &Client) -> Result<(), String> {
    let status =
        timeout(ADMIN_TIMEOUT, client.admin().status()).await.map_err(|e| e.to_string())?;
    let missing = status.map_err(|e| e.to_string())?.ranges_under_replicated;
    if missing > 0 {
        return Err(format!("{missing} ranges lack replicas"));
    }
    let all = KeyRange::all();
    let ranges = timeout(ADMIN_TIMEOUT, client.admin().ranges(&all)).await;
    let ranges = ranges.map_err(|e| e.to_string())?.map_err(|e| e.to_string())?;
    let is_incomplete = |r: &&isotherm_client::RangeLocation| {
        !r.descriptor.is_stable() || r.live_replicas.len() != r.descriptor.replicas.len()
    };
    match ranges.iter().find(is_incomplete) {
        Some(range) => Err(format!("{} is not complete", range.descriptor.id)),
        None => Ok(()),
    }
}

/// Checks that all replicas of every range can be read and have the same rows.
async fn equal(client: &Client) -> Result<(), String> {
    let ranges = client.admin().ranges(&KeyRange::all()).await.map_err(|e| e.to_string())?;
    for id in ranges.iter().map(|r| r.descriptor.id) {
        let sums = timeout(ADMIN_TIMEOUT, client.admin().checksum(id)).await;
        let sums = match sums.map_err(|e| e.to_string())? {
            // It was merged meanwhile. All ranges are compared once more after the run.
            Err(error) if error.kind == ErrorKind::NotFound => continue,
            sums => sums.map_err(|e| e.to_string())?,
        };
        let is_equal =
            sums.iter().all(|sum| sum.checksum.is_ok() && sum.checksum == sums[0].checksum);
        if !is_equal {
            return Err(format!("the replicas of {id} are not equal: {sums:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_with_voters_on_both_ids_of_a_node_depends_on_it() {
        let (former, current) = (NodeId(3), NodeId(4));
        let on = |nodes: [u64; 3]| {
            RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes.map(NodeId))
        };
        assert!(has_quorum_without(&on([1, 2, 3]), &[former, current]));
        assert!(!has_quorum_without(&on([2, 3, 4]), &[former, current]));
    }
}
