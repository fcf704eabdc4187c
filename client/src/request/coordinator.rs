//! Collects the partial results of all nodes for one aggregate.
//!
//! Every node gets one request for all parts that it leads, and returns partial results. Each response names
//! the spans that it covers. Parts that a node refuses or leaves open are requested again from their current
//! leader, at the same timestamp. Every key of the span counts exactly once: a response is accepted only for
//! spans that are still open in its request.

use super::leader::retry_routing;
use super::partials::{Merged, merge, read_partial};
use super::protected_timestamp::Keeper;
use super::query_memory::Memory;
use super::read::unexpected_response;
use super::types::{AggregateProgress, ColumnWork, RangeWork};
use crate::call_error::{CallError, NoResponse};
use crate::client::Client;
use crate::connection::Connection;
use crate::retry::{Attempts, Next};
use crate::route::Route;
use crate::tracer::{TracePart, Tracer};
use crate::{ClientError, ErrorKind};
use isotherm_aggregate::{Job, JobPartial};
use isotherm_proto::internal::{AggregatePart, AggregateRequest, AggregateResponse, AggregateWork};
use isotherm_proto::{Retry, WireError};
use isotherm_types::limits::PARTS_BYTES_MAX;
use isotherm_types::{Key, KeyRange, NodeId, RangeId, Timestamp};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Timeout for the next message of a node. Nodes send keep-alive messages more often than that.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A node refuses a range without a quorum in less time.
const REFUSED_WITHIN: Duration = Duration::from_secs(6);
/// Most messages that wait to be merged: each may have some megabytes.
const MESSAGES_MAX: usize = 1;
/// Most parts of one request.
const PARTS_MAX: usize = 50_000;

/// The outcome of a coordinator.
pub(super) enum Outcome {
    Done(Box<Sum>),
    /// Another query needs the memory that the earlier stages of this statement hold.
    GaveWay,
}

/// The merged partials of the whole span.
pub(super) struct Sum {
    pub at: Timestamp,
    pub partial: JobPartial,
    pub work: Vec<RangeWork>,
    /// One for each entry of `work`.
    pub columns: Vec<ColumnWork>,
    pub repeated: u64,
}

/// An event of the response stream of one request.
pub(super) enum Event {
    /// A message, and its decoded partial.
    Message(Box<AggregateResponse>, Option<JobPartial>),
    /// The end of the stream, with its error if it failed.
    End(Option<CallError>),
}

/// The state of a request to one node.
pub(super) struct Request {
    node: NodeId,
    routes: HashMap<RangeId, Arc<Route>>,
    /// The spans without a result yet.
    open: OpenSpans,
    /// The first parts of a response of several messages.
    begun: JobPartial,
    /// When to request the open spans again.
    next: Option<Next>,
    /// The last refusal by the node.
    refused: Option<WireError>,
    /// The node has not started the aggregate, because it is busy with others.
    is_waiting: bool,
    /// When it was sent, or had its last result.
    advanced: Instant,
    /// Whether the node has sent only keep-alive messages for longer than it can wait for a range.
    is_slow: bool,
}

impl Request {
    /// The range of its first span without a result.
    fn open_route(&self) -> Option<&Arc<Route>> {
        let span = self.open.values().next()?;
        self.routes.values().find(|route| route.descriptor.span.contains(span.start()))
    }
}

pub(super) struct QueryCoordinator {
    connection: Arc<Connection>,
    /// What every request has beside its parts.
    template: AggregateRequest,
    /// When the query had the age that `template` says.
    began: Instant,
    query: Arc<Job>,
    at: Timestamp,
    /// Spans that are currently not part of a request.
    open: Vec<KeyRange>,
    requests: HashMap<u64, Request>,
    /// A range that the last failed request has left without a result.
    failed_route: Option<Arc<Route>>,
    streams: JoinSet<()>,
    next_request: u64,
    events: mpsc::Sender<(u64, Event)>,
    merged: Merged,
    work: BTreeMap<(RangeId, NodeId), AggregateWork>,
    repeated: u64,
    ranges_all: u64,
    /// Records where the time goes, if the caller asked for it.
    tracer: Option<Arc<Tracer>>,
}

impl QueryCoordinator {
    /// Computes `query` over disjoint `spans`. `template` describes it to the nodes, and has the timestamp. `timeout` applies to each step.
    pub async fn compute(
        client: &Client,
        (query, template): (Job, AggregateRequest),
        spans: &[KeyRange],
        timeout: Duration,
        memory: &mut Memory,
        keeper: &mut Keeper,
        progress: &mut (dyn FnMut(AggregateProgress) + Send),
    ) -> Result<Outcome, ClientError> {
        let (query, mut queued_until) = (Arc::new(query), None);
        let began = Instant::now();
        loop {
            let (events, incoming) = mpsc::channel(MESSAGES_MAX);
            let coordinator = Self {
                connection: client.connection.clone(),
                at: Timestamp(template.at),
                template: template.clone(),
                began,
                query: query.clone(),
                open: spans.to_vec(),
                requests: HashMap::new(),
                failed_route: None,
                streams: JoinSet::new(),
                next_request: 0,
                events,
                merged: Merged::default(),
                work: BTreeMap::new(),
                repeated: 0,
                ranges_all: 0,
                tracer: client.tracer.clone(),
            };
            let outcome =
                coordinator.run(keeper, timeout, memory, incoming, &mut *progress).await?;
            if let Some(outcome) = outcome {
                memory.end_grant();
                return Ok(outcome);
            }
            if memory.keeps_stages() {
                return Ok(Outcome::GaveWay);
            }
            let until = *queued_until.get_or_insert_with(|| Instant::now() + timeout);
            keeper.keep_now(Timestamp(template.at)).await?;
            memory.queue(until.into()).await?;
        }
    }

    /// `None`: it has given way to another query.
    async fn run(
        mut self,
        keeper: &mut Keeper,
        timeout: Duration,
        memory: &mut Memory,
        mut incoming: mpsc::Receiver<(u64, Event)>,
        mut progress: impl FnMut(AggregateProgress),
    ) -> Result<Option<Outcome>, ClientError> {
        let connection = self.connection.clone();
        connection.meta.refresh_members_soon();
        let mut attempts = connection.attempts_until(Instant::now() + timeout);
        let mut send_at = Some(Instant::now());
        let (mut last_error, mut failing_since) = (None, None);
        while !self.is_complete() {
            keeper.keep(self.at).await?;
            let wait_until = send_at.unwrap_or(attempts.deadline).min(attempts.deadline);
            let is_due = async {
                // A timer fires at the next millisecond, even if its time has passed.
                if wait_until > Instant::now() {
                    tokio::time::sleep_until(wait_until.into()).await;
                }
            };
            tokio::select! {
                () = memory.wanted(failing_since) => return Ok(None),
                event = incoming.recv() => {
                    let Some((id, event)) = event else { return Err(unexpected_response()) };
                    match event {
                        Event::Message(message, mut partial) => {
                            if let Some(JobPartial::Select(partial)) = &mut partial {
                                partial.allow(memory.allowed_bytes());
                            }
                            if let Some(partial) = &partial {
                                let (began, bytes) = (Instant::now(), self.size_bytes() + partial.size_bytes());
                                if !memory.grow_to(bytes, timeout).await? {
                                    return Ok(None);
                                }
                                // The wait for memory is not the fault of a range.
                                attempts.deadline += began.elapsed();
                            }
                            if self.accept(id, *message, partial).await? {
                                failing_since = None;
                                attempts = connection.attempts_until(Instant::now() + timeout);
                                progress(self.progress());
                            }
                        }
                        Event::End(error) => {
                            // A follower that is asked in between must not hide why the leader refuses.
                            let is_redirect = error.is_none() && self.is_redirected(id);
                            let Some((error, next)) = self.ended(id, error)? else { continue };
                            failing_since.get_or_insert_with(tokio::time::Instant::now);
                            last_error = last_error.filter(|_| is_redirect).or(Some(error));
                            let Some(delay) = attempts.delay(next) else { break };
                            let at = Instant::now() + delay;
                            send_at = Some(send_at.map_or(at, |before| before.min(at)));
                        }
                    }
                }
                () = is_due => {
                    if send_at.take().is_none() || attempts.left().is_zero() {
                        break;
                    }
                    self.mark(TracePart::Read);
                    let sent = self.send_open(&attempts).await;
                    self.mark(TracePart::Routing);
                    if let Err((error, next)) = sent {
                        retry_routing(error.clone())?;
                        failing_since.get_or_insert_with(tokio::time::Instant::now);
                        last_error = Some(error);
                        let Some(delay) = attempts.delay(next) else { break };
                        send_at = Some(Instant::now() + delay);
                    }
                }
            }
        }
        if !self.is_complete() {
            return Err(self.timeout_error(last_error));
        }
        Ok(Some(Outcome::Done(self.into_sum().into())))
    }

    /// The memory of its partials.
    fn size_bytes(&self) -> usize {
        let begun: usize = self.requests.values().map(|request| request.begun.size_bytes()).sum();
        self.merged.0.size_bytes() + begun
    }

    fn is_redirected(&self, request: u64) -> bool {
        let refused = self.requests.get(&request).and_then(|request| request.refused.as_ref());
        refused.is_some_and(|error| error.retry() == Retry::Reroute)
    }

    fn is_complete(&self) -> bool {
        self.open.is_empty() && self.requests.is_empty()
    }

    /// The error when the time limit expires before the whole span has a result.
    fn timeout_error(&self, last_error: Option<ClientError>) -> ClientError {
        if self.requests.values().any(|request| request.is_waiting) {
            let message = "too many aggregates wait for the same nodes: try again later";
            return ClientError::new(ErrorKind::Busy, message);
        }
        if self.open.is_empty() && self.requests.values().all(|request| request.is_slow) {
            let message = "the nodes work on this query, but have finished no further rows within the time limit: simplify its joins and expressions, or try again when they have less to do";
            return ClientError::new(ErrorKind::Busy, message);
        }
        for request in self.requests.values().filter(|request| !request.open.is_empty()) {
            let why = "it did not answer the whole request in time".to_owned();
            self.connection.note_trouble(request.node, Some(why));
        }
        let message = "no part of the aggregate got a response within the time limit";
        match last_error {
            Some(error) => self.connection.give_up(self.failed_route.as_deref(), error),
            None => ClientError::new(ErrorKind::Unavailable, message),
        }
    }

    fn into_sum(mut self) -> Sum {
        let columns = self
            .work
            .values()
            .map(|work| ColumnWork {
                rows: work.cached_rows,
                why_not: work.why_not_cached.clone(),
                disk_rows: work.disk_rows,
                skipped_rows: work.skipped_rows,
                kept_rows: work.kept_rows,
                why_not_kept: work.why_not_kept.clone(),
            })
            .collect();
        let work = self.work.into_iter().map(|((range, node), work)| RangeWork {
            range,
            node,
            rows: work.rows,
            bytes: work.bytes,
            took: Duration::from_micros(work.micros),
            indexed: work.indexed,
            why: work.why,
        });
        Sum {
            at: self.at,
            partial: std::mem::take(&mut self.merged.0),
            work: work.collect(),
            columns,
            repeated: self.repeated,
        }
    }

    /// Sends requests for the open spans to their leaders, usually one for each node.
    async fn send_open(&mut self, attempts: &Attempts<'_>) -> Result<(), (ClientError, Next)> {
        type Parts = Vec<(Arc<Route>, KeyRange)>;
        let mut by_node: HashMap<NodeId, Parts> = HashMap::new();
        let mut routed = 0;
        while let Some(span) = self.open.last().cloned() {
            let route = match self.connection.locate(attempts, span.start()).await {
                Ok(route) => route,
                Err(error) => {
                    // The parts that were already routed are open again.
                    let parts = by_node.into_values().flatten().map(|(_, span)| span);
                    self.open.extend(parts);
                    return Err((error, Next::PAUSE));
                }
            };
            let part = route.descriptor.span.intersect(&span);
            let part = part.filter(|part| part.start() == span.start());
            let part = part.ok_or_else(|| (unexpected_response(), Next::PAUSE))?;
            self.open.pop();
            let end = part.end().clone();
            if !end.is_empty()
                && let Ok(rest) = KeyRange::new(end, span.end().clone())
                && part.end() != span.end()
            {
                self.open.push(rest);
            }
            routed += 1;
            by_node.entry(route.target()).or_default().push((route, part));
        }
        self.ranges_all = self.ranges_all.max(routed);
        for (node, parts) in by_node {
            let mut rest = &parts[..];
            while !rest.is_empty() {
                let (now, later) = rest.split_at(fitting(rest));
                self.send_request(node, now);
                rest = later;
            }
        }
        Ok(())
    }

    fn send_request(&mut self, node: NodeId, parts: &[(Arc<Route>, KeyRange)]) {
        let id = self.next_request;
        self.next_request += 1;
        let part = |(route, span): &(Arc<Route>, KeyRange)| AggregatePart {
            range_id: route.descriptor.id.get(),
            version: route.descriptor.epoch.version,
            span: Some(span.into()),
        };
        let mut request = AggregateRequest {
            parts: parts.iter().map(part).collect(),
            cluster_id: self.connection.router.cluster(),
            ..self.template.clone()
        };
        if let Some(tag) = &mut request.tag {
            tag.age_ms = tag.age_ms.saturating_add(self.began.elapsed().as_millis() as u64);
        }
        let routes = parts.iter().map(|(route, _)| (route.descriptor.id, route.clone()));
        let routes = routes.collect();
        let open = parts.iter().map(|(_, span)| by_start(span.clone())).collect();
        let request_state = Request {
            node,
            routes,
            open,
            begun: JobPartial::Empty,
            next: None,
            refused: None,
            is_waiting: false,
            advanced: Instant::now(),
            is_slow: false,
        };
        self.requests.insert(id, request_state);
        let (connection, events) = (self.connection.clone(), self.events.clone());
        let query = self.query.clone();
        let waiting =
            connection.waiting_for(node, parts.iter().map(|(route, _)| route.clone()).collect());
        self.streams.spawn(isotherm_pacer::inherit(async move {
            let error = stream(&connection, node, request, &query, id, &events).await.err();
            waiting.disarm();
            let _ = events.send((id, Event::End(error))).await;
        }));
    }

    /// Processes a message; returns whether it completed a part of the span.
    async fn accept(
        &mut self,
        id: u64,
        message: AggregateResponse,
        partial: Option<JobPartial>,
    ) -> Result<bool, ClientError> {
        // The request has ended: its open spans are part of another one by now.
        let Some(request) = self.requests.get_mut(&id) else { return Ok(false) };
        request.is_waiting = message.is_waiting;
        if partial.is_none() && message.covered.is_empty() && message.refusals.is_empty() {
            // A keep-alive message. It may come between the messages of a response, which then continues.
            request.is_slow =
                request.refused.is_none() && request.advanced.elapsed() > REFUSED_WITHIN;
            return Ok(false);
        }
        (request.advanced, request.is_slow) = (Instant::now(), false);
        let mut partial = partial.unwrap_or_default();
        partial
            .set_found_fields(message.found_fields.as_deref(), &self.query)
            .map_err(|error| ClientError::from_source(ErrorKind::Unavailable, error))?;
        merge(&mut request.begun, partial, &self.query).await?;
        if message.has_more {
            return Ok(false);
        }
        for covered in message.covered.iter() {
            let covered: KeyRange =
                covered.clone().try_into().map_err(|_| unexpected_response())?;
            take(&mut request.open, &covered)?;
        }
        let partial = std::mem::take(&mut request.begun);
        if message.covered.is_empty() && !partial.is_empty() {
            return Err(unexpected_response());
        }
        merge(&mut self.merged.0, partial, &self.query).await?;
        for work in message.work {
            if let Some(route) = request.routes.get(&RangeId(work.range_id)) {
                route.served_by(request.node);
            }
            let sum = self.work.entry((RangeId(work.range_id), request.node)).or_default();
            sum.rows += work.rows;
            sum.bytes += work.bytes;
            sum.micros += work.micros;
            sum.indexed |= work.indexed;
            sum.cached_rows += work.cached_rows;
            sum.disk_rows += work.disk_rows;
            sum.skipped_rows += work.skipped_rows;
            if !work.why_not_cached.is_empty() {
                sum.why_not_cached = work.why_not_cached;
            }
            sum.kept_rows =
                sum.kept_rows.into_iter().chain(work.kept_rows).reduce(u64::saturating_add);
            if sum.why_not_kept.is_empty() {
                sum.why_not_kept = work.why_not_kept;
            }
            if sum.why.is_empty() {
                sum.why = work.why;
            }
        }
        for refusal in message.refusals {
            let error = WireError::from(refusal.error.unwrap_or_default());
            if !matches!(error.retry(), Retry::Reroute | Retry::Later) {
                return Err(error.into());
            }
            if let Some(route) = request.routes.get(&RangeId(refusal.range_id)) {
                let next = self.connection.learn_from(route, request.node, &error);
                // The shortest pause of all refusals; the other parts may be refused once more.
                request.next = Some(request.next.map_or(next, |before| before.sooner(next)));
            }
            request.refused = Some(error);
        }
        Ok(!message.covered.is_empty())
    }

    /// Handles the end of a stream: its open spans are to be requested again.
    fn ended(
        &mut self,
        id: u64,
        error: Option<CallError>,
    ) -> Result<Option<(ClientError, Next)>, ClientError> {
        let Some(request) = self.requests.remove(&id) else { return Ok(None) };
        if request.open.is_empty() {
            return Ok(None);
        }
        self.repeated += 1;
        self.failed_route = request.open_route().cloned();
        let mut next = request.next.unwrap_or(Next::PAUSE);
        let kind = ErrorKind::Unavailable;
        let mut shown = match request.refused.filter(|refused| !refused.0.message.is_empty()) {
            Some(refused) => ClientError { kind, ..refused.into() },
            None => {
                let node = request.node;
                ClientError::new(kind, format!("{node} returned no result for a part of the span"))
            }
        };
        let why = error.as_ref().map(|error| error.message().to_owned());
        self.connection.note_trouble(request.node, why);
        if let Some(error) = error {
            if !matches!(error.retry(), Retry::Reroute | Retry::Later) {
                return Err(error.into());
            }
            shown = error.into();
            next = Next::AfterPause(shown.retry_after.unwrap_or_default());
            if shown.retry_after.is_none() {
                request.routes.values().for_each(|route| {
                    route.not_led_by(request.node, None);
                });
                self.connection.forget_unreachable(request.routes.values().map(|route| &**route));
            }
        }
        self.open.extend(request.open.into_values());
        Ok(Some((shown, next)))
    }

    fn mark(&self, part: TracePart) {
        if let Some(tracer) = &self.tracer {
            tracer.mark(part);
        }
    }

    fn progress(&self) -> AggregateProgress {
        let ranges = self.work.len() as u64;
        AggregateProgress {
            at: self.at,
            rows: self.work.values().map(|w| w.rows).sum(),
            bytes: self.work.values().map(|w| w.bytes).sum(),
            ranges,
            ranges_all: self.ranges_all.max(ranges),
        }
    }
}

/// Sends one request, and forwards the messages of its response stream.
async fn stream(
    connection: &Connection,
    node: NodeId,
    request: AggregateRequest,
    query: &Arc<Job>,
    id: u64,
    events: &mpsc::Sender<(u64, Event)>,
) -> Result<(), CallError> {
    let silent = |_| NoResponse::timed_out(node);
    let opening = async {
        let mut rpc = connection.rpc(node).await.map_err(NoResponse::from_source)?;
        rpc.aggregate(request).await.map_err(CallError::from)
    };
    let opened = tokio::time::timeout(SILENCE_MAX, opening).await.map_err(silent)?;
    let mut responses = match opened {
        Ok(responses) => responses.into_inner(),
        Err(error) => {
            // The node may have a new address.
            connection.router.refresh_addresses().await?;
            return Err(error);
        }
    };
    loop {
        let message = tokio::time::timeout(SILENCE_MAX, responses.message()).await;
        match message.map_err(silent)?? {
            Some(mut message) => {
                let partial = read_partial(std::mem::take(&mut message.partial), query).await?;
                if events.send((id, Event::Message(message.into(), partial))).await.is_err() {
                    return Ok(());
                }
            }
            None => return Ok(()),
        }
    }
}

/// The number of parts, from the first, that fit into one request; at least one.
fn fitting<T>(parts: &[(T, KeyRange)]) -> usize {
    let mut bytes = 0;
    let fits = |(_, span): &&(T, KeyRange)| {
        bytes += span.start().len() + span.end().len() + 32;
        bytes <= PARTS_BYTES_MAX
    };
    parts.iter().take(PARTS_MAX).take_while(fits).count().max(1)
}

/// Open spans by their first key.
type OpenSpans = BTreeMap<Key, KeyRange>;

fn by_start(span: KeyRange) -> (Key, KeyRange) {
    (span.start().clone(), span)
}

/// Removes `covered` from the open spans; it must lie within one of them.
fn take(open: &mut OpenSpans, covered: &KeyRange) -> Result<(), ClientError> {
    let span = open.range::<Key, _>(..=covered.start()).next_back().map(|(_, span)| span.clone());
    let span = span.filter(|span| span.covers(covered)).ok_or_else(unexpected_response)?;
    open.remove(span.start());
    for (start, end) in [(span.start(), covered.start()), (covered.end(), span.end())] {
        if start != end {
            let rest =
                KeyRange::new(start.clone(), end.clone()).map_err(|_| unexpected_response())?;
            open.extend([by_start(rest)]);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn span(a: &str, b: &str) -> KeyRange {
        KeyRange::new(a.to_owned(), b.to_owned()).unwrap()
    }

    #[test]
    fn request_parts_are_limited_in_number_and_bytes() {
        let parts = |count: usize, bytes: usize| {
            let span = KeyRange::new(vec![b'k'; bytes], Key::new()).unwrap();
            fitting(&vec![((), span); count])
        };
        let bytes = PARTS_BYTES_MAX / 1024;
        assert_eq!(parts(1024, bytes - 32), 1024, "exactly the byte limit");
        assert_eq!(parts(1025, bytes - 32), 1024);
        assert_eq!(parts(1024, bytes - 31), 1023);
        assert_eq!(parts(2, PARTS_BYTES_MAX), 1);
        assert_eq!(parts(PARTS_MAX + 1, 1), PARTS_MAX);
    }

    #[test]
    fn covered_span_is_accepted_once_and_only_if_it_is_open() {
        let mut open = OpenSpans::from([span("b", "m"), span("p", "")].map(by_start));
        take(&mut open, &span("d", "f")).unwrap();
        assert!(take(&mut open, &span("d", "f")).is_err(), "twice");
        assert!(take(&mut open, &span("a", "c")).is_err(), "more than requested");
        assert!(take(&mut open, &span("k", "q")).is_err(), "across a gap");
        take(&mut open, &span("b", "d")).unwrap();
        take(&mut open, &span("f", "m")).unwrap();
        take(&mut open, &span("q", "")).unwrap();
        assert_eq!(open, [by_start(span("p", "q"))].into());
        take(&mut open, &span("p", "q")).unwrap();
        assert!(open.is_empty());
    }
}
