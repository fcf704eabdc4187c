//! Keeps the policy of this process equal to that in the replicated state.

use crate::member::{MemberClient, Meta};
use crate::service::GrpcMembers;
use crate::state::{Kind, MetaState};
use isotherm_net::{Policy, is_secured};
use isotherm_raft::Group;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Interval at which changes of users, tokens and revoked certificates are noticed.
const INTERVAL: Duration = Duration::from_millis(500);
/// After this time the leader is asked again: its last entry may never be committed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// Learns which certificates are refused, and who has a token, until `stop`.
pub(super) async fn follow_rights(
    meta: Arc<Meta>,
    group: Arc<Group<MetaState>>,
    stop: CancellationToken,
) {
    if is_secured() {
        stop.run_until_cancelled(follow(&meta, &group)).await;
    } else {
        stop.cancelled().await;
    }
}

async fn follow(meta: &Meta, group: &Group<MetaState>) {
    // The state that a member starts with may lack revocations. Without a policy, the process refuses all users.
    while !matches!(timeout(CATCH_UP_TIMEOUT, catch_up(meta, group)).await, Ok(Some(()))) {
        sleep(CATCH_UP_PAUSE).await;
    }
    let mut installed = None;
    loop {
        let changed = changed_policy(&meta.state(), &mut installed);
        match changed {
            Some(settings) => Policy::parse(&settings).install(),
            None => Policy::drop_expired(),
        }
        sleep(INTERVAL).await;
    }
}

/// Waits until this member has applied all that the leader has now. `None` if there is no leader, or no cluster.
async fn catch_up(meta: &Meta, group: &Group<MetaState>) -> Option<()> {
    let leader = meta.known_leader()?;
    if leader == meta.me() {
        group.ensure_leadership().await.ok()?;
    } else {
        let (_, address) = meta.members().into_iter().find(|(id, _)| *id == leader)?;
        let report = GrpcMembers.report(&address).await.ok()?;
        if report.leader != Some(leader) || report.last_log_index == 0 {
            return None;
        }
        group.wait_applied(report.last_log_index).await;
    }
    meta.state().cluster().is_some().then_some(())
}

/// Identifies a policy: the digest of its part in the catalog, and the few settings with the rest.
type Source = (u128, BTreeMap<String, String>);

/// The policy in `state` as settings, unless it is the `installed` one.
fn changed_policy(
    state: &MetaState,
    installed: &mut Option<Source>,
) -> Option<BTreeMap<String, String>> {
    let (catalog, mut settings) = (state.catalog(), state.settings().clone());
    settings.retain(|name, _| Policy::has_setting(name));
    let source = Some((catalog.policy_digest(), settings.clone()));
    if *installed == source {
        return None;
    }
    *installed = source;
    settings.extend(Kind::ALL.into_iter().flat_map(|kind| catalog.texts(kind)));
    Some(settings)
}
