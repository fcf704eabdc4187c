//! What all parts of a member need of its group: the agreed state, the leader, and proposals.

use super::member_client::MemberReport;
use crate::request_error::{Reason, RequestError};
use crate::settings::Settings;
use crate::state::{Command, MemberTable, MetaState, Reply};
use isotherm_raft::{Group, GroupError, Leadership};
use isotherm_telemetry::build_info;
use isotherm_transport::Recipient;
use isotherm_types::limits::META_COMMAND_BYTES_MAX;
use isotherm_types::{ClusterId, ClusterVersion, NodeId};
use parking_lot::{Mutex, RwLockReadGuard};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Delay before a failed request to a quorum is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Time after which a client may try again while this member takes over.
const TAKE_OVER_PAUSE: Duration = Duration::from_millis(50);

/// One member of the group.
pub(crate) struct Meta {
    me: NodeId,
    /// The members of `--join` with their addresses, by id.
    configured: Vec<(NodeId, String)>,
    /// The newest table that another process has reported. The log of this member may lag, or not be continued at all.
    heard: Mutex<MemberTable>,
    group: Arc<Group<MetaState>>,
    /// The cluster of the data directory, which is known before the state is applied; 0: none yet.
    stored_cluster: Arc<AtomicU64>,
    /// The term in which this member leads and has applied all entries of earlier terms; else 0.
    serving: AtomicU64,
    /// As of the last call of [`Self::settings`].
    settings: Mutex<Arc<Settings>>,
    /// Held while a setting is changed.
    setting_change: tokio::sync::Mutex<()>,
}

/// An error with the id of the leader, if known.
pub(crate) fn not_leader(leader: Option<NodeId>) -> RequestError {
    let message = match leader {
        Some(leader) => format!("this meta member does not lead, member {} does", leader.get()),
        None => "no leader of the meta service is known".to_owned(),
    };
    RequestError::new(Reason::NotLeader(leader), message)
}

fn group_error(error: GroupError) -> RequestError {
    let (reason, message) = match error {
        GroupError::NotLeader { leader } => return not_leader(leader),
        GroupError::Indeterminate => {
            (Reason::Indeterminate, "the meta service may or may not have done it")
        }
        GroupError::DiskFull => {
            (Reason::DiskFull, "the disk of the leader of the meta service is full")
        }
        GroupError::Stopped => (Reason::Unavailable, "this meta member is stopping"),
        GroupError::TimedOut => (
            Reason::Unavailable,
            "the leader of the meta service does not reach a quorum of its members",
        ),
    };
    RequestError::new(reason, message)
}

/// The error for a reply that is not the expected one: the reason of a refusal, or an internal error.
pub(crate) fn unexpected(reply: Reply) -> RequestError {
    match reply {
        Reply::Refused(why) => RequestError::new(Reason::Condition, why),
        other => RequestError::new(Reason::Internal, format!("an unexpected reply: {other:?}")),
    }
}

impl Meta {
    pub(crate) fn new(
        me: NodeId,
        configured: Vec<(NodeId, String)>,
        group: Arc<Group<MetaState>>,
        stored_cluster: Arc<AtomicU64>,
    ) -> Self {
        let settings = {
            let state = group.state().read();
            Settings::parse(state.settings(), state.founding())
        };
        let (serving, settings) = (AtomicU64::new(0), Mutex::new(Arc::new(settings)));
        let setting_change = tokio::sync::Mutex::default();
        Self {
            me,
            configured,
            heard: Mutex::default(),
            group,
            stored_cluster,
            serving,
            settings,
            setting_change,
        }
    }

    /// The cluster that this member belongs to, if it knows one.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        match self.stored_cluster.load(Ordering::Acquire) {
            0 => self.state().cluster(),
            id => Some(ClusterId(id)),
        }
    }

    /// The generation of the service that the state belongs to. The caller may hold the state.
    pub(crate) fn generation(&self) -> u64 {
        self.group.state().read_recursive().revision().generation
    }

    /// Whether this member is bound to [`Self::generation`]. One that waits for its first state is not, even if its
    /// directory names a cluster.
    pub(crate) fn has_generation(&self) -> bool {
        self.cluster().is_some() && (self.group.votes() || self.state().cluster().is_some())
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// All members with their addresses, by id.
    pub(crate) fn members(&self) -> Vec<(NodeId, String)> {
        self.member_table().addresses.into_iter().collect()
    }

    /// All members but this one.
    pub(crate) fn others(&self) -> Vec<(NodeId, String)> {
        self.members().into_iter().filter(|(id, _)| *id != self.me).collect()
    }

    /// The members of `--join`.
    pub(crate) fn configured(&self) -> &[(NodeId, String)] {
        &self.configured
    }

    /// The newest known table, or the members of `--join` if they have never changed. The caller may hold the state.
    pub(crate) fn member_table(&self) -> MemberTable {
        let applied = self.group.state().read_recursive().member_table().clone();
        let heard = self.heard.lock().clone();
        let mut table = if heard.is_newer_than(&applied) { heard } else { applied };
        for (id, address) in &self.configured {
            // Its own address is where it was started: a single member that has moved could not be found otherwise.
            if !table.is_stored() || (*id == self.me && table.addresses.contains_key(id)) {
                table.addresses.insert(*id, address.clone());
            }
        }
        table
    }

    /// Takes a table of this cluster from another process, if it is newer. Only committed tables are passed on.
    pub(crate) fn hear(&self, table: MemberTable) {
        // A member that a recovery has replaced must not pass for one of the new generation.
        if self.has_generation() && table.generation != self.generation() {
            return;
        }
        let mut heard = self.heard.lock();
        if table.is_newer_than(&heard) {
            *heard = table;
        }
    }

    pub(crate) fn group(&self) -> &Group<MetaState> {
        &self.group
    }

    /// The agreed state. Must not be called while the caller holds the result of an earlier call: entries
    /// that are applied in between would block both.
    pub(crate) fn state(&self) -> RwLockReadGuard<'_, MetaState> {
        self.group.state().read()
    }

    /// The settings in use. They are parsed again only after a change.
    pub(crate) fn settings(&self) -> Arc<Settings> {
        let state = self.state();
        let mut parsed = self.settings.lock();
        if !parsed.is_current(state.settings(), state.founding()) {
            *parsed = Arc::new(Settings::parse(state.settings(), state.founding()));
        }
        parsed.clone()
    }

    /// Waits until no setting is being changed, and keeps others from changing one until the result is dropped.
    /// Settings change one after the other, because a change is compared with the others before it is proposed.
    pub(crate) async fn lock_settings(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.setting_change.lock().await
    }

    /// The leader as this member knows it.
    pub(crate) fn leadership(&self) -> Leadership {
        *self.watch_leadership().borrow()
    }

    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.group.leadership()
    }

    pub(crate) fn last_log_index(&self) -> u64 {
        self.group.last_log_index()
    }

    /// On the leader: the other members that lack the entry `index`, or have not responded `within` the last moments.
    pub(crate) fn members_behind(&self, index: u64, within: Duration) -> Vec<NodeId> {
        let following = self.group.followers_with(index, within);
        let members = self.member_table().addresses.into_keys();
        members.filter(|id| *id != self.me && !following.contains(id)).collect()
    }

    /// How many members may be missing from a quorum, both before and after a change that is under way.
    pub(crate) fn minority(&self) -> usize {
        let table = self.member_table();
        table.addresses.len().saturating_sub(1 + usize::from(table.is_changing())) / 2
    }

    /// Whether a quorum acknowledges this member as the leader.
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.group.is_acknowledged()
    }

    /// The term in which this member leads and serves requests; otherwise an error with the leader.
    pub(crate) fn leading(&self) -> Result<u64, RequestError> {
        let leadership = self.leadership();
        if !leadership.is_leader {
            let other = leadership.leader.filter(|leader| *leader != self.me);
            return Err(not_leader(other));
        }
        if !self.is_acknowledged() {
            // The other members may have elected a new leader, which the client has to look for.
            return Err(not_leader(None));
        }
        if self.serving.load(Ordering::Acquire) != leadership.term {
            let why = "this meta member is just taking over";
            return Err(RequestError::new(Reason::Unavailable, why).retry_after(TAKE_OVER_PAUSE));
        }
        Ok(leadership.term)
    }

    /// The leader that this member knows. It names itself only while a quorum acknowledges it.
    pub(crate) fn known_leader(&self) -> Option<NodeId> {
        let leadership = self.leadership();
        leadership.leader.filter(|_| !leadership.is_leader || self.is_acknowledged())
    }

    /// Like [`Meta::leading`], but confirmed by a quorum round.
    pub(crate) async fn ensure_leading(&self) -> Result<u64, RequestError> {
        self.leading()?;
        // Boxed: the futures of its callers are nested too deeply for the compiler otherwise.
        Box::pin(self.group.ensure_leadership()).await.map_err(group_error)
    }

    /// Confirms by a quorum round that this member still leads in `term`: a leader that was deposed must
    /// not request changes from nodes any more.
    pub(crate) async fn check_term(&self, term: u64) -> Result<(), RequestError> {
        if self.ensure_leading().await? == term {
            return Ok(());
        }
        Err(not_leader(None))
    }

    /// Waits until this member, as the leader of `term`, has applied all entries of earlier terms.
    pub(crate) async fn take_over(&self, term: u64) {
        while self.group.ensure_leadership().await != Ok(term) {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// From now on this member serves requests as the leader of `term`; 0: it does not lead.
    pub(crate) fn serve(&self, term: u64) {
        self.serving.store(term, Ordering::Release);
    }

    /// How a request names the member `id` of this cluster.
    pub(crate) fn recipient(&self, id: NodeId) -> Recipient {
        Recipient::member(self.cluster().map_or(0, ClusterId::get), id)
    }

    /// Refuses requests for another cluster. `requested`: `None` if the request names none.
    pub(crate) fn check_cluster(&self, requested: Option<ClusterId>) -> Result<(), RequestError> {
        let Some(requested) = requested else { return Ok(()) };
        match self.state().cluster() {
            Some(cluster) if cluster == requested => Ok(()),
            Some(cluster) => {
                let why = format!(
                    "this meta service belongs to cluster {cluster}, the request is for {requested}: \
                     another cluster has its address now, or it was founded again. Give the \
                     addresses of the meta service of {requested}"
                );
                Err(RequestError::new(Reason::Incompatible, why))
            }
            None => Err(RequestError::new(Reason::Unavailable, "the cluster does not exist yet")),
        }
    }

    /// Proposes `command`; with a term, only as the leader of that term. A command that older software
    /// cannot read is refused until the cluster version allows it.
    pub(crate) async fn propose(
        &self,
        command: Command,
        term: Option<u64>,
    ) -> Result<Reply, RequestError> {
        let (since, version) = (command.since(), self.state().version());
        if since > version && !matches!(command, Command::RaiseVersion { .. }) {
            let why = format!(
                "this needs cluster version {since}, and the cluster is at {version}: `isotherm upgrade status` shows what \
                 is missing for `isotherm upgrade finalize`"
            );
            return Err(RequestError::new(Reason::Condition, why));
        }
        let command = command.encode();
        check_command(command.len())?;
        let reply = Box::pin(self.group.propose(command.into(), term)).await;
        let reply = reply.map_err(group_error)?;
        isotherm_codec::decode::<Reply, _>(&reply).map_err(|error| {
            let why = "the reply of the meta state machine cannot be read";
            tracing::error!(%error, "{why}");
            RequestError::new(Reason::Internal, why)
        })
    }

    /// What this member reports about itself.
    pub(crate) fn report(&self) -> MemberReport {
        let table = self.member_table();
        let voters: BTreeSet<_> = self.group.configuration().voters.into_iter().flatten().collect();
        MemberReport {
            member: self.me,
            cluster: self.cluster(),
            members: table.addresses.keys().copied().collect(),
            table,
            voters: voters.into_iter().collect(),
            is_learning: !self.group.votes(),
            leader: self.known_leader(),
            term: self.leadership().term,
            last_log_index: self.group.last_log_index(),
            supports: ClusterVersion::newest(),
            software: build_info().version.to_owned(),
            zone: None,
            uptime: None,
            clock_ms: None,
            certificate_until: 0,
        }
    }
}

/// Refuses an oversized command before it is proposed: all members would have to store and send it.
fn check_command(bytes: usize) -> Result<(), RequestError> {
    let max = META_COMMAND_BYTES_MAX;
    if bytes <= max {
        return Ok(());
    }
    let why = format!("a change of {bytes} bytes is too large: the limit is {max}");
    Err(RequestError::new(Reason::TooLarge, why))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn oversized_command_is_not_proposed() {
        assert!(check_command(META_COMMAND_BYTES_MAX).is_ok());
        let refused = check_command(META_COMMAND_BYTES_MAX + 1).unwrap_err().message;
        assert!(refused.contains("8388609 bytes") && refused.contains("8388608"), "{refused}");
    }
}
