//! Begins a new group from a given state.

use super::applied::Saved;
use crate::entry_codec::encode_message;
use crate::types::{Host, Membership, SnapshotMeta, StoredMembership, seed_log_id};
use isotherm_storage::{LogEngine, LogOp, ReplicaKey, StateKind};
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use tokio::sync::oneshot;

/// Writes the snapshot `state` into an empty `log`, as the first state of a group whose only voter is `member`. No entries
/// lead to it, so later members receive it as a snapshot. It is synced when this returns.
pub async fn seed(log: &dyn LogEngine, member: NodeId, state: Vec<u8>) -> io::Result<()> {
    let voters = vec![BTreeSet::from([member.get()])];
    let hosts = BTreeMap::from([(member.get(), Host::from(member))]);
    let membership = Membership::new(voters, hosts).expect("the only voter has a host");
    let last_log_id = Some(seed_log_id());
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(last_log_id, membership),
    };
    let (sender, synced) = oneshot::channel();
    log.submit(LogOp::PutState {
        replica: ReplicaKey { range: RangeId::META, replica: ReplicaId(member.get()) },
        kind: StateKind::StateMachine,
        bytes: encode_message(&Saved { meta, state: state.into() }),
        done: Box::new(move |result| {
            let _ = sender.send(result.map_err(io::Error::other));
        }),
    });
    synced.await.map_err(|_| io::Error::other("the log engine has stopped"))?
}
