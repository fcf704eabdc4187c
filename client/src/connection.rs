//! What all operations of a client share: routes, links, the session, and how a single attempt is made.
//!
//! Lookups are boxed: they are rare, and their large futures would otherwise be a part of that of every operation.
//! Operations are boxed as well: without it every crate that awaits one compiles all of it again.

mod any_node;
mod near_node;
mod successor;

use crate::call_error::{CallError, NoResponse};
use crate::caller_deadline;
use crate::if_dropped::IfDropped;
use crate::local_node::LocalNode;
use crate::node_link::{NodeLink, Reply, Via, Wanted};
use crate::recent_rows::RecentRows;
use crate::relays::Relays;
use crate::retry::{Attempts, Next};
use crate::retry_budget::RetryBudget;
use crate::route::{Begun, Route};
use crate::router::Router;
use crate::session::Session;
use crate::shared_lookup::SharedLookup;
use crate::shared_reads::SharedReads;
use crate::tracer::TracePart;
use crate::{ClientError, ClientOptions, ErrorKind};
use futures::TryFutureExt;
use futures::future::BoxFuture;
use isotherm_net::Credentials;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::{Code, Reason};
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{range_request, range_response};
use isotherm_transport::{Channel, DOUBTFUL_CLOCK, MetaLink};
use isotherm_types::{Key, NodeId, Timestamp, limits};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Time limit for refreshing the node addresses after a failed connection.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);

/// What to do while the meta service has no leader that responds.
const WITHOUT_META: &str = "Only reads of single keys work without the meta service, with the address of a node in \
    --meta or through the gRPC API of a node: start a majority of its members, or run `isotherm recover meta` if \
    their disks are lost";
const EXPIRED: &str =
    "A certificate has expired: find it with `isotherm cert verify DIR`, and renew it";

/// The connection of a client to its cluster.
pub(crate) struct Connection {
    pub options: ClientOptions,
    pub meta: Arc<MetaLink>,
    pub router: Arc<Router>,
    pub budget: RetryBudget,
    /// For the steps of transactions, which must not wait for what refused calls have spent.
    pub step_budget: RetryBudget,
    /// The node in whose process this client runs, if any.
    pub local: OnceLock<Arc<dyn LocalNode>>,
    /// See [`crate::Client::dedicate_to_bulk_work`].
    pub for_bulk_work: AtomicBool,
    /// See [`crate::Client::requests_sent`].
    pub requests_sent: AtomicU64,
    pub shared_reads: Arc<SharedReads>,
    pub relays: Relays,
    pub recent_rows: RecentRows,
    links: Mutex<BTreeMap<(NodeId, Traffic), Arc<NodeLink>>>,
    /// Nodes that did not respond, and the time of the last failure.
    silent: Mutex<HashMap<NodeId, Instant>>,
    distances: near_node::Distances,
    /// Nodes whose last request failed without a response, and the reason.
    troubles: Mutex<BTreeMap<NodeId, String>>,
    session: arc_swap::ArcSwapOption<Session>,
    opening: SharedLookup,
    newest_ts: AtomicU64,
    /// Milliseconds by which the timeout of each operation is reduced.
    spent_ms: AtomicU64,
}

/// What a stream carries. Queues, flow control and a node's limit of operations are per stream; if steps shared one with
/// transactions, those could fill it while they wait for steps. Scripts wait for transactions in the same way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Traffic {
    Requests,
    Steps,
    Scripts,
    /// Its large pages and long waits delay no other request.
    Watches,
}

/// The error of one attempt.
#[derive(Clone)]
pub(crate) enum Failed {
    /// The attempt was certainly not applied.
    Definite {
        error: CallError,
        /// When to make the next attempt, if the error allows one.
        next: Next,
    },
    /// The attempt may have been applied; the error is [`ErrorKind::Indeterminate`].
    Unknown(ClientError),
}

impl Connection {
    pub fn new(options: ClientOptions, credentials: Credentials) -> Self {
        let meta = Arc::new(MetaLink::with_credentials(options.meta.clone(), credentials));
        Self {
            options,
            router: Arc::new(Router::new(meta.clone())),
            meta,
            budget: RetryBudget::new(),
            step_budget: RetryBudget::new(),
            local: OnceLock::new(),
            for_bulk_work: AtomicBool::new(false),
            requests_sent: AtomicU64::new(0),
            shared_reads: Arc::default(),
            relays: Relays::default(),
            recent_rows: RecentRows::default(),
            links: Mutex::default(),
            silent: Mutex::default(),
            distances: near_node::Distances::default(),
            troubles: Mutex::default(),
            session: arc_swap::ArcSwapOption::empty(),
            opening: SharedLookup::default(),
            newest_ts: AtomicU64::new(0),
            spent_ms: AtomicU64::new(0),
        }
    }

    /// The attempts of an operation that starts now.
    pub fn attempts(&self) -> Attempts<'_> {
        self.meta.refresh_members_soon();
        Attempts::new(&self.budget, self.timeout())
    }

    /// The timeout of an operation that starts now.
    pub fn timeout(&self) -> Duration {
        let spent = Duration::from_millis(self.spent_ms.load(Ordering::Relaxed));
        let timeout = self.options.timeout;
        caller_deadline::shorten(timeout.saturating_sub(spent).max(timeout / 4))
    }

    /// Reduces the timeout of all following operations by `time`.
    pub fn spend(&self, time: Duration) {
        let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.spent_ms.store(ms, Ordering::Relaxed);
    }

    /// Attempts of a part of an operation, which share the deadline of the operation.
    pub fn attempts_until(&self, deadline: Instant) -> Attempts<'_> {
        Attempts::until(&self.budget, deadline)
    }

    /// The route of `key`, looked up within the time of `attempts`.
    pub async fn locate(
        &self,
        attempts: &Attempts<'_>,
        key: &[u8],
    ) -> Result<Arc<Route>, ClientError> {
        match self.router.cached(key) {
            Some(route) => Ok(route),
            None => self.look_up(attempts, key).await,
        }
    }

    fn look_up<'a>(
        &'a self,
        attempts: &'a Attempts<'_>,
        key: &'a [u8],
    ) -> BoxFuture<'a, Result<Arc<Route>, ClientError>> {
        Box::pin(attempts.within(self.router.locate(key)).map_err(|error| self.with_advice(error)))
    }

    /// As [`Self::locate`], for the last keys before `end`.
    pub fn locate_before<'a>(
        &'a self,
        attempts: &'a Attempts<'_>,
        end: &'a Key,
    ) -> BoxFuture<'a, Result<Arc<Route>, ClientError>> {
        let located = attempts.within(self.router.locate_before(end));
        Box::pin(located.map_err(|error| self.with_advice(error)))
    }

    /// Adds what to do to an error, if the meta service does not respond.
    pub fn with_advice(&self, mut error: ClientError) -> ClientError {
        let is_silent = matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Unavailable)
            && self.meta.trouble().is_some();
        if is_silent {
            error.message = format!("{}. {}", error.message, self.advice());
        }
        error
    }

    /// What to do while the meta service does not respond. A recovery must not be advised for members that run.
    fn advice(&self) -> &'static str {
        let has_expired =
            |why: String| why.to_lowercase().replace(' ', "").contains("certificateexpired");
        if self.meta.trouble().is_some_and(has_expired) { EXPIRED } else { WITHOUT_META }
    }

    /// The error of a request that has no time left after `error`. A node counts it, because the nodes that should have served
    /// it may be dead. It also names those, because its callers cannot ask for [`Self::troubles`].
    pub fn give_up(&self, route: Option<&Route>, mut error: ClientError) -> ClientError {
        // A busy node has counted its refusal, and has said why.
        let Some(local) = self.local.get().filter(|_| error.kind != ErrorKind::Busy) else {
            return error;
        };
        local.note_unserved();
        let Some(range) = route.map(|route| &route.descriptor) else { return error };
        let troubles = self.troubles.lock();
        let silent = range.voters().filter(|voter| troubles.contains_key(&voter.node));
        let silent: Vec<String> = silent.map(|voter| voter.node.to_string()).collect();
        if !silent.is_empty() {
            error.message = format!(
                "{}. Of the nodes of {}, {} did not answer, and may be down or overloaded: see `isotherm status`",
                error.message,
                range.id,
                silent.join(" and ")
            );
        }
        error
    }

    /// The error of a request to the meta service whose last attempt has failed with `last`.
    pub fn meta_error(&self, kind: ErrorKind, last: WireError) -> ClientError {
        // A leader that has lost its quorum still responds.
        let is_leaderless = last.code() == Code::NotLeader || self.meta.trouble().is_some();
        let mut error = ClientError { kind, ..last.into() };
        if is_leaderless {
            error.message = format!("{}. {}", error.message, self.advice());
        }
        error
    }

    /// Forgets the `routes` whose nodes have all stopped responding: their ranges may have moved, and none of these
    /// nodes can say so. Keeps them while the meta service cannot be asked.
    pub fn forget_unreachable<'a>(&self, routes: impl IntoIterator<Item = &'a Route>) {
        let ranges: HashSet<_> = {
            let troubles = self.troubles.lock();
            let all = routes.into_iter().map(|route| &route.descriptor);
            let silent = all.filter(|d| d.replicas.iter().all(|r| troubles.contains_key(&r.node)));
            silent.map(|d| d.id).collect()
        };
        if !ranges.is_empty() && self.meta.trouble().is_none() {
            self.router.forget_all(&ranges);
        }
    }

    /// The stream to `node` that carries requests like `body`.
    fn link(&self, node: NodeId, body: &range_request::Body) -> Result<Arc<NodeLink>, String> {
        let traffic = match body {
            range_request::Body::Step(_) | range_request::Body::StepPart(_) => Traffic::Steps,
            range_request::Body::Scripts(_) => Traffic::Scripts,
            range_request::Body::ReadChanges(_)
            | range_request::Body::AwaitChanges(_)
            | range_request::Body::ListWakes(_) => Traffic::Watches,
            _ => Traffic::Requests,
        };
        if traffic == Traffic::Requests {
            self.requests_sent.fetch_add(1, Ordering::Relaxed);
        }
        let mut links = self.links.lock();
        if let Some(link) = links.get(&(node, traffic))
            && !link.is_down()
            && self.router.is_address(node, &link.address)
        {
            return Ok(link.clone());
        }
        let address = self.router.address(node);
        let address = address.ok_or_else(|| format!("the address of {node} is not known"))?;
        let credentials = self.meta.credentials().clone();
        let via = match self.local.get() {
            Some(local) if local.id() == node => Via::Local(local.clone()),
            Some(_) => Via::GatewaySocket(credentials),
            None => Via::Socket(credentials),
        };
        let mut link = NodeLink::start(node, address, self.router.cluster(), via);
        link.for_bulk_work = self.for_bulk_work.load(Ordering::Relaxed);
        let link = Arc::new(link);
        // Drop the links of removed nodes.
        links.retain(|(node, _), _| self.router.address(*node).is_some());
        links.insert((node, traffic), link.clone());
        Ok(link)
    }

    /// A client for the unary RPCs of a node.
    pub fn rpc(
        &self,
        node: NodeId,
    ) -> BoxFuture<'_, Result<RangeServiceClient<Channel>, ClientError>> {
        Box::pin(self.connect(node))
    }

    pub(crate) async fn channel(&self, node: NodeId) -> Result<Channel, ClientError> {
        if self.router.address(node).is_none() {
            self.router.get_ranges(None, 0, 1).await?;
        }
        let address = self.router.address(node);
        let address = address.ok_or_else(|| {
            ClientError::new(ErrorKind::Unreachable, format!("the address of {node} is not known"))
        })?;
        let channel = self.router.channel(node, &address);
        channel.map_err(|e| ClientError::from_source(ErrorKind::Unreachable, e))
    }

    async fn connect(&self, node: NodeId) -> Result<RangeServiceClient<Channel>, ClientError> {
        self.requests_sent.fetch_add(1, Ordering::Relaxed);
        Ok(RangeServiceClient::new(self.channel(node).await?)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX))
    }

    /// Sends one request that concerns no range of `node`, and so says nothing about routes.
    pub async fn call(
        &self,
        node: NodeId,
        timeout: Duration,
        body: range_request::Body,
    ) -> Result<range_response::Body, CallError> {
        let link = self.link(node, &body).map_err(NoResponse::new)?;
        match link.send(0, 0, timeout, Duration::ZERO, Wanted::default(), body).await?.body {
            range_response::Body::Error(error) => Err(WireError::from(error).into()),
            body => Ok(body),
        }
    }

    /// Sends one request to the presumed leader of `route`, and updates the route from the result.
    pub fn attempt(
        &self,
        route: &Route,
        attempts: &Attempts<'_>,
        body: range_request::Body,
    ) -> impl Future<Output = Result<range_response::Body, Failed>> {
        self.attempt_step(route, attempts, body).map_ok(|(body, _)| body)
    }

    /// Like [`Self::attempt`], and also returns [`Reply::step_ts`].
    pub async fn attempt_step(
        &self,
        route: &Route,
        attempts: &Attempts<'_>,
        body: range_request::Body,
    ) -> Result<(range_response::Body, Option<Timestamp>), Failed> {
        attempts.mark(TracePart::Routing);
        let node = route.target();
        let started = Instant::now();
        let link = self.link(node, &body);
        // A gateway throttles each of its callers by itself.
        let throttle = link.as_ref().ok().map(|link| &*link.throttle);
        let throttle = throttle.filter(|_| self.local.get().is_none() && needs_admission(&body));
        let left = attempts.deadline.saturating_duration_since(started);
        if throttle.is_some_and(|throttle| !throttle.allows(attempts.is_first(), left, started)) {
            let why = "the cluster is overloaded, so this attempt was not sent: send less at a time, or see `isotherm status --why-slow`";
            let error = WireError::new(Code::Busy, why).into();
            return Err(Failed::Definite { error, next: Next::Throttled });
        }
        let timeout = left.min(self.options.attempt_timeout);
        let d = &route.descriptor;
        let wanted = Wanted { times: attempts.tracer.is_some(), early: attempts.early.clone() };
        let begun = route.begin(started);
        let waiting = IfDropped::new(move || self.note_abandoned(node, [(route, begun)]));
        let sent = match &link {
            Ok(link) => tokio::select! {
                biased;
                sent = link.send(d.id.get(), d.epoch.version, timeout, attempts.age(started), wanted, body) => sent,
                lost = self.until_replaced(route, node, attempts.age(started)) => Err(lost),
            },
            Err(why) => Err(NoResponse::new(why.clone())),
        };
        if let Some(throttle) = throttle {
            match sent.as_ref().map(|reply| &reply.body) {
                Ok(range_response::Body::Error(e)) if e.reason() == Reason::Overloaded => {
                    throttle.note_overload(Instant::now());
                }
                Ok(range_response::Body::Error(_)) | Err(_) => {
                    throttle.note_end(attempts.is_first(), false)
                }
                Ok(_) => throttle.note_end(attempts.is_first(), true),
            }
        }
        // The callers of a node share its client, and the haste of one says little about `node`. This does not ask for the
        // deadline of the task, because shared reads run in another.
        let is_cut_short = self.local.get().is_some() && timeout < self.options.attempt_timeout;
        let sent = match sent {
            Err(late) if is_cut_short && attempts.left().is_zero() => {
                drop(waiting);
                return Err(match late.is_indeterminate {
                    true => Failed::Unknown(late.into()),
                    false => Failed::Definite { error: late.into(), next: Next::PAUSE },
                });
            }
            sent => sent,
        };
        waiting.disarm();
        self.note_trouble(node, sent.as_ref().err().map(|error| error.why.clone()));
        let (sent, times, step_ts) = match sent {
            Ok(Reply { body, times, step_ts }) => (Ok(body), times, step_ts),
            Err(error) => (Err(error), None, None),
        };
        let sent = match sent {
            // A node of another cluster has taken over the address: our node did not get the request.
            Ok(range_response::Body::Error(e)) if e.code() == Code::Incompatible => {
                let why = e.message.clone();
                Err(NoResponse { why, ..NoResponse::from_source(WireError::from(e)) })
            }
            sent => sent,
        };
        match sent {
            Ok(range_response::Body::Error(error)) => Err(self.refused(route, node, error.into())),
            Ok(body) => {
                route.served_by(node);
                attempts.note_success();
                if let Some(tracer) = attempts.tracer {
                    let is_write = matches!(
                        body,
                        range_response::Body::Write(_) | range_response::Body::Transact(_)
                    );
                    tracer.mark_response(is_write, times.map(|times| *times));
                }
                Ok((body, step_ts))
            }
            Err(lost) if lost.is_indeterminate => {
                let now = Instant::now();
                // Detours over the followers would add to the load of a leader that is only late.
                if link.is_ok_and(|link| !link.is_down() && link.throttle.is_answering(now)) {
                    route.abandoned(node, begun, now);
                } else {
                    route.no_response_from(node);
                }
                Err(Failed::Unknown(lost.into()))
            }
            Err(not_sent) => {
                route.no_response_from(node);
                // The node may have a new address.
                let old = self.router.address(node);
                let limit = timeout.saturating_sub(started.elapsed()).min(REFRESH_TIMEOUT);
                let refreshed = Box::pin(self.router.refresh_addresses());
                let refreshed = tokio::time::timeout(limit, refreshed).await;
                if let Ok(Err(error)) = refreshed {
                    return Err(Failed::Definite { error: error.into(), next: Next::PAUSE });
                }
                let has_moved = self.router.address(node) != old;
                if has_moved {
                    route.led_by(node);
                } else {
                    self.forget_unreachable([route]);
                }
                let next = if has_moved { Next::AtOnce } else { Next::PAUSE };
                Err(Failed::Definite { error: not_sent.into(), next })
            }
        }
    }

    /// Guards a request to `node` for many `routes`, which begins now.
    pub fn waiting_for(
        self: &Arc<Self>,
        node: NodeId,
        routes: Vec<Arc<Route>>,
    ) -> IfDropped<impl FnOnce() + use<>> {
        let (connection, now) = (self.clone(), Instant::now());
        let begun: Vec<_> = routes.iter().map(|route| route.begin(now)).collect();
        IfDropped::new(move || {
            connection.note_abandoned(node, routes.iter().map(Arc::as_ref).zip(begun))
        })
    }

    /// Records that a request to `node` for `routes` was dropped before its response.
    fn note_abandoned<'a>(
        &self,
        node: NodeId,
        routes: impl IntoIterator<Item = (&'a Route, Begun)>,
    ) {
        let (now, mut given_up) = (Instant::now(), Vec::new());
        for (route, begun) in routes {
            if route.abandoned(node, begun, now) {
                given_up.push(route);
            }
        }
        if given_up.is_empty() {
            return;
        }
        self.note_trouble(node, Some(NoResponse::timed_out(node).why));
        self.forget_unreachable(given_up);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // The node may have a new address, and no caller stays long enough to ask for it.
            let router = self.router.clone();
            runtime.spawn(async move { router.refresh_addresses().await });
        }
    }

    /// What the `error` of `node` means for the attempt. Updates the routes from it.
    pub fn refused(&self, route: &Route, node: NodeId, error: WireError) -> Failed {
        let next = self.learn_from(route, node, &error);
        if error.code() == Code::Indeterminate {
            return Failed::Unknown(error.into());
        }
        Failed::Definite { error: error.into(), next }
    }

    /// Updates the routes from the details of an error. Returns when to make the next attempt.
    pub fn learn_from(&self, route: &Route, node: NodeId, error: &WireError) -> Next {
        let pause = Duration::from_millis(error.0.retry_after_ms);
        if error.0.reason() == Reason::Overloaded {
            caller_deadline::note_overload();
            // An overloaded node is no sign of a wrong route.
            return Next::WithBudget(pause);
        }
        let is_redirected = match error.code() {
            Code::NotLeader => {
                let leader = Some(NodeId(error.0.leader_node)).filter(|n| *n != NodeId(0));
                if route.not_led_by(node, leader) {
                    return Next::AtLeader;
                }
                false
            }
            Code::EpochMismatch => {
                let mut has_changed = false;
                for descriptor in &error.0.descriptors {
                    if let Ok(descriptor) = descriptor.clone().try_into() {
                        has_changed |= self.router.learn(descriptor, NodeId(0));
                    }
                }
                if error.0.descriptors.is_empty() {
                    self.router.forget(route.descriptor.id);
                }
                has_changed
            }
            Code::RangeNotFound => {
                self.router.forget(route.descriptor.id);
                false
            }
            Code::Busy | Code::Unavailable | Code::Indeterminate | Code::DiskFull => {
                route.refused_by(node, Instant::now());
                false
            }
            _ => false,
        };
        if is_redirected { Next::AtOnce } else { Next::AfterPause(pause) }
    }

    /// Records a timestamp from a response.
    pub fn observe_ts(&self, ts: Timestamp) {
        self.newest_ts.fetch_max(ts.get(), Ordering::Relaxed);
    }

    /// The newest timestamp seen in any response.
    pub fn newest_ts(&self) -> Timestamp {
        Timestamp(self.newest_ts.load(Ordering::Relaxed))
    }

    /// Records why a node did not respond; `None`: it responded.
    pub fn note_trouble(&self, node: NodeId, why: Option<String>) {
        let mut troubles = self.troubles.lock();
        match why {
            Some(why) => drop(troubles.insert(node, why)),
            None => drop(troubles.remove(&node)),
        }
    }

    /// The text of [`crate::Client::troubles`].
    pub fn troubles(&self) -> Vec<String> {
        let nodes = self.troubles.lock();
        let known = self.router.nodes().len();
        let mut all: Vec<_> = self.meta.trouble().into_iter().collect();
        if !all.is_empty() {
            all.push(self.advice().to_owned());
        } else if self.meta.waits_for_clock() {
            // Nodes cannot register meanwhile, so their silence says nothing about a quorum.
            return vec![DOUBTFUL_CLOCK.to_owned()];
        }
        if !nodes.is_empty() {
            let each: Vec<_> = nodes.iter().map(|(node, why)| format!("{node}: {why}")).collect();
            let (silent, each) = (nodes.len(), each.join("; "));
            all.push(format!("{silent} of {known} nodes did not answer ({each})"));
        }
        all
    }
}

/// Whether a request waits at the admission controller of a busy node. The others are paced.
fn needs_admission(body: &range_request::Body) -> bool {
    use range_request::Body::{NumberedWrite, Read, ReadMany, Transact, TransactPart, Write};
    match body {
        Write(batch) => !batch.bulk,
        other => matches!(
            other,
            Read(_) | ReadMany(_) | NumberedWrite(_) | Transact(_) | TransactPart(_)
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::StreamExt;
    use futures::stream::BoxStream;
    use isotherm_proto::internal::{NodeAddress, RangeRequests, RangeResponses, Transact};
    use isotherm_types::{KeyRange, RangeDescriptor, RangeId};
    use tonic::Status;

    #[tokio::test]
    async fn steps_do_not_share_a_stream_with_transactions() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let options = ClientOptions { meta: vec![address.clone()], ..ClientOptions::default() };
        let connection = Connection::new(options, Credentials::plain());
        connection.router.note_addresses(&[NodeAddress { id: 1, address, incarnation: 0 }], true);
        let link = |body: range_request::Body| connection.link(NodeId(1), &body).unwrap();
        let steps = link(range_request::Body::Step("one".into()));
        assert!(!Arc::ptr_eq(&steps, &link(range_request::Body::Transact(Transact::default()))));
        assert!(Arc::ptr_eq(&steps, &link(range_request::Body::Step("two".into()))));
    }

    struct Slow;

    impl LocalNode for Slow {
        fn id(&self) -> NodeId {
            NodeId(1)
        }

        fn stream(
            &self,
            requests: BoxStream<'static, RangeRequests>,
        ) -> Result<BoxStream<'static, Result<RangeResponses, Status>>, Status> {
            Ok(requests.filter_map(|_| std::future::ready(None)).boxed())
        }
    }

    #[tokio::test]
    async fn short_limit_of_one_caller_does_not_count_against_the_leader() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let options = ClientOptions { meta: vec![address.clone()], ..ClientOptions::default() };
        let connection = Connection::new(options, Credentials::plain());
        connection.router.note_addresses(&[NodeAddress { id: 1, address, incarnation: 0 }], true);
        assert!(connection.local.set(Arc::new(Slow)).is_ok());
        let (node, began) = (NodeId(1), Instant::now());
        let route = Route::new(RangeDescriptor::first(RangeId(1), KeyRange::all(), &[node]), node);
        let attempts = connection.attempts_until(began + Duration::from_millis(10));
        let body = range_request::Body::Transact(Transact::default());
        assert!(connection.attempt(&route, &attempts, body).await.is_err());
        let is_trusted = route.leader() == node && connection.troubles.lock().is_empty();
        // On a stalled machine the wait was long enough to count.
        assert!(is_trusted || began.elapsed() >= Duration::from_millis(500));
    }
}
