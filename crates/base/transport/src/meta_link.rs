//! Requests to the leader of the meta service.
//!
//! A link belongs to one cluster. The address of a member can pass to another cluster at any time, for example when the
//! member starts empty and without `--join`. So the search for the leader skips members of other clusters (`search.rs`), and
//! every other request names its cluster (`named_cluster.rs`) and its member.

mod can_stop;
mod members;
mod named_cluster;
mod refresh;
mod search;
mod successor;
mod through_node;
mod vote;

pub use named_cluster::NameCluster;

use crate::channel::{Channel, channel_as};
use crate::error::status_text;
use crate::recipient::Recipient;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_net::Credentials;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::membership_service_client::MembershipServiceClient;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_proto::internal::range_recovery_service_client::RangeRecoveryServiceClient;
use isotherm_proto::internal::{self as pb, MembersRequest};
use isotherm_types::{NodeId, limits};
use parking_lot::Mutex;
use search::{Found, Search};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::service::interceptor::InterceptedService;
use tonic::{Response, Status};

/// Timeout for asking the members for the leader.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that the other members have to respond once one has named a leader.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(150);

/// A request that its caller dropped after this time counts as not answered. If it was dropped earlier, the
/// caller may just not have needed the response.
const UNANSWERED_AFTER: Duration = Duration::from_millis(300);

/// Why there are no timestamps while the leader doubts its clock.
pub const DOUBTFUL_CLOCK: &str =
    "the meta service waits until its clock is corrected or confirmed: see `isotherm status`";

/// A client of one member.
pub type MetaClient = MetaServiceClient<InterceptedService<Channel, NameCluster>>;

/// A client of one member, for changes of the members.
type MembershipClient = MembershipServiceClient<InterceptedService<Channel, NameCluster>>;

/// A client of one member, for recoveries of ranges.
type RecoveryClient = RangeRecoveryServiceClient<InterceptedService<Channel, NameCluster>>;

/// Finds the leader, and remembers it until a member names another one.
pub struct MetaLink {
    seeds: Vec<String>,
    credentials: Credentials,
    /// 0: not known yet.
    cluster: Arc<AtomicU64>,
    members: watch::Sender<pb::MemberTable>,
    is_refresh_scheduled: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    channels: BTreeMap<String, Channel>,
    leader: Option<pb::MemberAddress>,
    /// Nodes that can be asked for the members, when that was last done, and whose turn it is.
    nodes: BTreeMap<NodeId, String>,
    nodes_asked: Option<Instant>,
    next_node: usize,
    /// Whether a member has ever responded.
    has_found: bool,
    /// Whether a search has begun since the leader was last found.
    is_searching: bool,
    /// Why the last request got no response. `None` if it got one.
    trouble: Option<String>,
    /// What the leader said when it was last asked for the members.
    waits_for_clock: bool,
    /// The seeds that have turned out to be nodes.
    node_seeds: Vec<String>,
}

impl MetaLink {
    /// A link to the service with these addresses of some of its members.
    pub fn new(seeds: Vec<String>) -> Self {
        Self::with_credentials(seeds, Credentials::process())
    }

    /// As [`Self::new`], with these `credentials`.
    pub fn with_credentials(seeds: Vec<String>, credentials: Credentials) -> Self {
        Self {
            seeds,
            credentials,
            cluster: Arc::default(),
            members: watch::Sender::default(),
            is_refresh_scheduled: AtomicBool::new(false),
            state: Mutex::default(),
        }
    }

    /// What connections to this cluster show and trust.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// The id of the cluster; 0: not known yet.
    pub fn cluster(&self) -> u64 {
        self.cluster.load(Ordering::Acquire)
    }

    /// Restricts the link to the cluster `id`, unless it has one. Returns whether `id` is its cluster, or 0 (unknown).
    pub fn pin(&self, id: u64) -> bool {
        let first = || self.cluster.compare_exchange(0, id, Ordering::AcqRel, Ordering::Acquire);
        id == 0 || first().map_or_else(|known| known == id, |_| true)
    }

    /// Makes members of other clusters, and of earlier generations, refuse a request.
    pub fn naming(&self) -> NameCluster {
        NameCluster(self.cluster.clone(), self.generation())
    }

    fn client(&self, member: &pb::MemberAddress) -> Result<MetaClient, WireError> {
        self.member_channel(member).map(meta_client)
    }

    /// A client for the search, which any member of any cluster answers.
    fn client_of_anyone(&self, address: &str) -> Result<MetaClient, WireError> {
        Ok(meta_client(InterceptedService::new(self.channel(address)?, NameCluster::default())))
    }

    /// A channel whose requests only this member of this link's cluster accepts.
    fn member_channel(
        &self,
        member: &pb::MemberAddress,
    ) -> Result<InterceptedService<Channel, NameCluster>, WireError> {
        let recipient = Recipient::member(self.cluster(), NodeId(member.id));
        let channel = self.channel(&member.address)?.to(recipient);
        Ok(InterceptedService::new(channel, self.naming()))
    }

    /// A client of the remembered leader for changes of the members. For the `call` of [`Self::ask`].
    pub fn membership(&self) -> Option<MembershipClient> {
        let client = MembershipServiceClient::new(self.leader_channel()?);
        Some(client.max_decoding_message_size(limits::MESSAGE_BYTES_MAX))
    }

    /// The same for recoveries of ranges.
    pub fn recovery(&self) -> Option<RecoveryClient> {
        self.leader_channel().map(RangeRecoveryServiceClient::new)
    }

    fn leader_channel(&self) -> Option<InterceptedService<Channel, NameCluster>> {
        let leader = self.state.lock().leader.clone()?;
        self.member_channel(&leader).ok()
    }

    fn channel(&self, address: &str) -> Result<Channel, WireError> {
        let mut state = self.state.lock();
        let found = match state.channels.get(address) {
            Some(found) => found.clone(),
            None => {
                let made = channel_as(address, &self.credentials)
                    .map_err(|e| WireError::new(Code::Unavailable, e.to_string()))?;
                state.channels.insert(address.to_owned(), made.clone());
                made
            }
        };
        Ok(found)
    }

    /// Forgets the leader. Called when that member turns out not to lead.
    pub fn forget_leader(&self) {
        self.state.lock().leader = None;
    }

    /// Describes the problem if the last request got no response.
    pub fn trouble(&self) -> Option<String> {
        let state = self.state.lock();
        let why = state.trouble.as_ref()?;
        Some(format!("the meta service ({}) does not answer: {why}", self.seeds.join(", ")))
    }

    /// Whether the leader issued no timestamps because of its clock, when it was last looked for. See [`DOUBTFUL_CLOCK`].
    pub fn waits_for_clock(&self) -> bool {
        self.state.lock().waits_for_clock
    }

    /// Handles the error of a response. A member that does not lead names the leader, which is remembered.
    pub fn check(&self, error: Option<pb::Error>) -> Result<(), WireError> {
        let Some(error) = error else { return Ok(()) };
        if error.code() == Code::NotLeader {
            let leader = self.members().members.into_iter().find(|m| m.id == error.leader_node);
            self.state.lock().leader = leader;
        }
        Err(error.into())
    }

    /// A client of the leader. If the leader is not known, all members are asked at once. Boxed, so that crates which
    /// await it do not compile all of it again.
    ///
    /// The response with the highest term counts: a member that is cut off from the others may still name
    /// itself, or the leader of an earlier term. Once a member has named a leader, the others are waited for
    /// only shortly.
    pub fn leader(&self) -> BoxFuture<'_, Result<MetaClient, WireError>> {
        Box::pin(self.find_leader())
    }

    async fn find_leader(&self) -> Result<MetaClient, WireError> {
        let known = self.state.lock().leader.clone();
        // Requests that name no cluster would be accepted by any that has the address by now.
        if let Some(leader) = known.filter(|_| self.cluster() != 0) {
            return self.client(&leader);
        }
        self.ask_nodes();
        let addresses = self.addresses();
        let mut asked: FuturesUnordered<_> =
            addresses.iter().map(|address| self.ask_member(address)).collect();
        let mut search = Search::new(self.cluster(), addresses.len());
        search.generation = self.members.borrow().generation;
        let mut guard = SearchGuard { link: self, search, has_ended: false };
        let mut deadline = Instant::now() + MEMBERS_TIMEOUT;
        while let Ok(Some(response)) = tokio::time::timeout_at(deadline, asked.next()).await {
            guard.search.note(response);
            if guard.search.is_conclusive() {
                deadline = deadline.min(Instant::now() + OTHERS_TIMEOUT);
            }
        }
        guard.has_ended = true;
        self.adopt(&guard.search)
    }

    /// Remembers the members and the leader that `search` has found.
    fn adopt(&self, search: &Search<'_>) -> Result<MetaClient, WireError> {
        self.state.lock().waits_for_clock = search.waits_for_clock();
        let Found { cluster, table, leader_id, leader } =
            search.result().map_err(|error| self.with_advice(error))?;
        if !self.pin(cluster) {
            return Err(WireError::new(Code::Unavailable, "another cluster responded meanwhile"));
        }
        self.set_members(table);
        let leader = pb::MemberAddress { id: leader_id, address: leader? };
        let client = self.client(&leader)?;
        let mut state = self.state.lock();
        (state.leader, state.is_searching) = (Some(leader), false);
        Ok(client)
    }

    /// Credentials that do not fit the cluster look like members that are down. They are suspected until a member has
    /// responded.
    fn with_advice(&self, error: WireError) -> WireError {
        match self.credentials.advice() {
            Some(advice) if error.code() == Code::Unavailable && !self.state.lock().has_found => {
                WireError::new(Code::Unavailable, format!("{}. {advice}", error.0.message))
            }
            _ => error,
        }
    }

    /// Sends a request to the leader and waits up to `limit` for the response. A leader that does not respond
    /// is forgotten, even if the caller drops this future earlier: the next request looks for another one.
    pub async fn ask<T, F>(
        &self,
        limit: Duration,
        call: impl FnOnce(MetaClient) -> F,
    ) -> Result<T, WireError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let unavailable = |why: String| WireError::new(Code::Unavailable, why);
        let mut guard = RequestGuard::new(self);
        let asking = async {
            let client = self.leader().await?;
            guard.has_leader = true;
            let response = call(client).await;
            let response = response.map_err(|status| failure("meta service", &status))?;
            Ok(response.into_inner())
        };
        let late = |_| Err(unavailable(self.cause_of_timeout(limit)));
        let response = tokio::time::timeout(limit, asking).await.unwrap_or_else(late);
        guard.end(response.as_ref().err());
        response
    }

    /// The last attempt before a deadline may have hardly any time. Its timeout says nothing about the service, and
    /// must not hide why the attempt before it failed.
    fn cause_of_timeout(&self, limit: Duration) -> String {
        let earlier = self.state.lock().trouble.clone().filter(|_| limit < UNANSWERED_AFTER);
        earlier.unwrap_or_else(|| "the meta service did not answer in time".to_owned())
    }

    /// The seeds, and the members that other members have named.
    fn addresses(&self) -> Vec<String> {
        let mut addresses = self.seeds.clone();
        for member in self.members().members {
            if !addresses.contains(&member.address) {
                addresses.push(member.address);
            }
        }
        addresses
    }

    /// Records the current members, and closes the connections to former ones.
    fn set_members(&self, table: pb::MemberTable) {
        self.learn_members(table);
        let members = self.members().members;
        let mut state = self.state.lock();
        let State { channels, leader, .. } = &mut *state;
        channels.retain(|address, _| {
            self.seeds.contains(address)
                || leader.as_ref().is_some_and(|leader| leader.address == *address)
                || members.iter().any(|member| member.address == *address)
        });
        state.has_found = true;
    }

    /// Asks one member, of whichever cluster, for the members and their leader.
    async fn ask_member<'a>(
        &self,
        address: &'a str,
    ) -> Result<(&'a str, pb::MembersResponse), WireError> {
        let response = self.client_of_anyone(address)?.members(MembersRequest {}).await;
        if response.as_ref().is_err_and(|status| self.is_node_seed(address, status)) {
            return Ok((address, self.ask_through_node(address).await?));
        }
        let response = response.map_err(|status| failure(address, &status))?.into_inner();
        if self.is_stranger(address, &response) {
            self.channel(address)?.renew();
        }
        Ok((address, response))
    }

    /// Whether `response` may be from another process than the one that `address` stands for.
    fn is_stranger(&self, address: &str, response: &pb::MembersResponse) -> bool {
        let table = self.members.borrow();
        let generation = response.table.as_ref().map_or(0, |table| table.generation);
        let expected = table.members.iter().find(|member| member.address == address);
        response.cluster_id != self.cluster()
            || generation < table.generation
            || expected.is_some_and(|member| member.id != response.answered_by)
    }
}

fn meta_client(channel: InterceptedService<Channel, NameCluster>) -> MetaClient {
    MetaServiceClient::new(channel)
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX)
}

/// The error of a request to `whom`. A refusal of this client would be the same at any other member.
fn failure(whom: &str, status: &Status) -> WireError {
    match status.code() {
        tonic::Code::PermissionDenied | tonic::Code::Unauthenticated => {
            WireError::new(Code::Condition, status.message())
        }
        _ => WireError::new(Code::Unavailable, format!("{whom}: {}", status_text(status))),
    }
}

/// Keeps the leader that a dropped search has found. Otherwise callers that never outwait a frozen member would find none.
struct SearchGuard<'a> {
    link: &'a MetaLink,
    search: Search<'a>,
    has_ended: bool,
}

impl Drop for SearchGuard<'_> {
    fn drop(&mut self) {
        if !self.has_ended && self.search.has_majority() {
            // After an error the next request searches again.
            let _ = self.link.adopt(&self.search);
        }
    }
}

/// Belongs to one request. If it is dropped before a response has arrived, it forgets the leader and records
/// the problem.
struct RequestGuard<'a> {
    link: &'a MetaLink,
    started: Instant,
    has_leader: bool,
    has_response: bool,
}

impl<'a> RequestGuard<'a> {
    fn new(link: &'a MetaLink) -> Self {
        Self { link, started: Instant::now(), has_leader: false, has_response: false }
    }

    fn end(mut self, error: Option<&WireError>) {
        self.has_response = error.is_none();
        self.link.state.lock().trouble = error.map(|error| error.0.message.clone());
        // The problem is recorded, so that dropping the guard must not record another one.
        self.started = Instant::now();
    }
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        if self.has_leader && !self.has_response {
            self.link.forget_leader();
        }
        if !self.has_response && self.started.elapsed() >= UNANSWERED_AFTER {
            let why = || "no response before the caller gave up".to_owned();
            self.link.state.lock().trouble.get_or_insert_with(why);
        }
    }
}

#[cfg(test)]
mod tests;
