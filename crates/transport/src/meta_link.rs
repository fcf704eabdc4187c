//! Requests to the leader of the meta service.

use crate::channel::{Channel, channel};
use crate::error::status_text;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_proto::internal::{self as pb, MembersRequest};
use isotherm_types::limits;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Response, Status};

/// Timeout for asking the members for the leader.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that the other members have to respond once one has named a leader.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(150);

/// A request that its caller dropped after this time counts as not answered. If it was dropped earlier, the
/// caller may just not have needed the response.
const UNANSWERED_AFTER: Duration = Duration::from_millis(300);

/// A client of one member.
pub type MetaClient = MetaServiceClient<Channel>;

/// Finds the leader, and remembers it until a member names another one.
pub struct MetaLink {
    seeds: Vec<String>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    channels: BTreeMap<String, Channel>,
    leader: Option<String>,
    members: Vec<(u64, String)>,
    /// Why the last request got no response. `None` if it got one.
    trouble: Option<String>,
}

impl MetaLink {
    /// A link to the service with these addresses of some of its members.
    pub fn new(seeds: Vec<String>) -> Self {
        Self { seeds, state: Mutex::default() }
    }

    fn client(&self, address: &str) -> Result<MetaClient, WireError> {
        let mut state = self.state.lock();
        let found = match state.channels.get(address) {
            Some(found) => found.clone(),
            None => {
                let made = channel(address)
                    .map_err(|e| WireError::new(Code::Unavailable, e.to_string()))?;
                state.channels.insert(address.to_owned(), made.clone());
                made
            }
        };
        Ok(MetaServiceClient::new(found)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX))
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

    /// Handles the error of a response. A member that does not lead names the leader, which is remembered.
    pub fn check(&self, error: Option<pb::Error>) -> Result<(), WireError> {
        let Some(error) = error else { return Ok(()) };
        if error.code() == Code::NotLeader {
            let mut state = self.state.lock();
            let leader = state.members.iter().find(|(id, _)| *id == error.leader_node);
            state.leader = leader.map(|(_, address)| address.clone());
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
        if let Some(address) = known {
            return self.client(&address);
        }
        let addresses = self.addresses();
        let mut asked: FuturesUnordered<_> =
            addresses.iter().map(|address| self.ask_member(address)).collect();
        let mut best: Option<LeaderReport> = None;
        let (mut why_not, mut refusal) = (Vec::new(), None);
        let mut deadline = Instant::now() + MEMBERS_TIMEOUT;
        while let Ok(Some(response)) = tokio::time::timeout_at(deadline, asked.next()).await {
            let (address, report) = match response {
                Ok(report) => report,
                Err(error) => {
                    why_not.push(error.0.message.clone());
                    refusal =
                        Some(error).filter(|error| error.code() == Code::Condition).or(refusal);
                    continue;
                }
            };
            let Some(report) = report else {
                why_not.push(format!("{address}: no leader is known"));
                continue;
            };
            if best.as_ref().is_none_or(|best| best.rank() < report.rank()) {
                best = Some(report);
            }
            deadline = deadline.min(Instant::now() + OTHERS_TIMEOUT);
        }
        match best {
            Some(LeaderReport { leader, .. }) => {
                let client = self.client(&leader)?;
                self.state.lock().leader = Some(leader);
                Ok(client)
            }
            // The members respond, but not to this client.
            None if let Some(refusal) = refusal => Err(refusal),
            None => {
                if why_not.is_empty() {
                    why_not.push("no member answered in time".to_owned());
                }
                let why = format!("no leader of the meta service: {}", why_not.join("; "));
                Err(WireError::new(Code::Unavailable, why))
            }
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
        for (_, address) in &self.state.lock().members {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }

    /// Records the current members, and closes the connections to former ones.
    fn set_members(&self, members: Vec<(u64, String)>) {
        let mut state = self.state.lock();
        let State { channels, leader, .. } = &mut *state;
        channels.retain(|address, _| {
            self.seeds.contains(address)
                || leader.as_ref() == Some(address)
                || members.iter().any(|(_, of)| of == address)
        });
        state.members = members;
    }

    /// Asks one member for the leader. The report is `None` if the member knows no leader. Records the
    /// members that it names.
    async fn ask_member<'a>(
        &self,
        address: &'a str,
    ) -> Result<(&'a str, Option<LeaderReport>), WireError> {
        let mut client = self.client(address)?;
        let response = client.members(MembersRequest {}).await;
        let response = response.map_err(|status| failure(address, &status))?;
        let pb::MembersResponse { term, leader, members, .. } = response.into_inner();
        let members: Vec<_> = members.into_iter().map(|m| (m.id, m.address)).collect();
        let leading = members.iter().find(|(id, _)| *id == leader);
        let report =
            leading.map(|(_, address)| LeaderReport { term, id: leader, leader: address.clone() });
        if !members.is_empty() {
            self.set_members(members);
        }
        Ok((address, report))
    }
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

/// The leader, as reported by one member.
struct LeaderReport {
    term: u64,
    id: u64,
    leader: String,
}

impl LeaderReport {
    /// A term can have several leaders, each with a higher id than the one before.
    fn rank(&self) -> (u64, u64) {
        (self.term, self.id)
    }
}

#[cfg(test)]
mod tests;
