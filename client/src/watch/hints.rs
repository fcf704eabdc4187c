//! Waits until a span may have changed. A missing hint only delays a round, and a wrong one wastes it.

use super::quiet::Quiet;
use crate::connection::Connection;
use crate::request::rest;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use isotherm_proto::internal::{AwaitChanges, ChangeHint, range_request, range_response};
use isotherm_types::{KeyRange, NodeId, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// A new timestamp is taken at least this often, also without any hint.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Time limit of one request. A leader that is silent for this time may have a successor.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between rounds while a node gives no hints.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// The hints about one span.
pub(super) struct Hints {
    connection: Arc<Connection>,
    pub span: KeyRange,
    /// The last new timestamp, and when it arrived.
    clock: (Timestamp, Instant),
    /// They outlast a round, because a node cannot be told that one is not needed any more.
    requests: FuturesUnordered<BoxFuture<'static, (NodeId, Option<ChangeHint>)>>,
    asked: BTreeSet<NodeId>,
}

impl Hints {
    pub fn new(connection: Arc<Connection>, span: KeyRange) -> Self {
        let (clock, requests) = ((Timestamp::ZERO, Instant::now()), FuturesUnordered::new());
        Self { connection, span, clock, requests, asked: BTreeSet::new() }
    }

    /// Notes that `now` was issued at the time `at`.
    pub fn set_clock(&mut self, now: Timestamp, at: Instant) {
        self.clock = (now, at);
    }

    /// Waits for a change above `after`, but not beyond the timestamp `end`. Returns an issued timestamp up to which rows may have
    /// been written. `None`: a round at a new timestamp is due.
    pub async fn wait(
        &mut self,
        quiet: &Quiet,
        after: Timestamp,
        end: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let (known, known_at) = self.clock;
        let left = |end: Timestamp| {
            Duration::from_millis(end.physical_ms().saturating_sub(known.physical_ms()) + 1)
        };
        let until = known_at + end.map_or(IDLE_MAX, left).min(IDLE_MAX);
        let Some(leaders) = self.leaders(quiet) else {
            sleep(POLL_PAUSE).await;
            return None;
        };
        while Instant::now() < until {
            let now = Timestamp::from_physical_ms(
                known.physical_ms() + known_at.elapsed().as_millis() as u64,
            );
            for node in &leaders {
                self.ask(*node, after, now);
            }
            let (node, hint) = timeout_at(until, self.requests.next()).await.ok()??;
            self.asked.remove(&node);
            match hint {
                Some(hint) if hint.written > after.get() => return Some(Timestamp(hint.written)),
                Some(hint) if !hint.may_have_expired => {}
                _ => return None,
            }
        }
        None
    }

    /// `None`: a route is not known. The next round looks it up.
    fn leaders(&self, quiet: &Quiet) -> Option<BTreeSet<NodeId>> {
        let (mut leaders, mut left): (BTreeSet<_>, _) =
            (quiet.nodes().collect(), quiet.unread(&self.span));
        while let Some(span) = left.pop() {
            let route = self.connection.router.cached(span.start())?;
            leaders.insert(route.target());
            left.extend(rest(&span, &route.descriptor.span.intersect(&span)?, false).ok()?);
        }
        Some(leaders)
    }

    fn ask(&mut self, node: NodeId, after: Timestamp, now: Timestamp) {
        if !self.asked.insert(node) {
            return;
        }
        let request =
            AwaitChanges { span: Some((&self.span).into()), after: after.get(), now: now.get() };
        let (connection, body) =
            (self.connection.clone(), range_request::Body::AwaitChanges(request));
        let hint = async move {
            if let Ok(range_response::Body::Hint(hint)) =
                connection.call(node, REQUEST_TIMEOUT, body).await
            {
                return (node, Some(hint));
            }
            sleep(POLL_PAUSE).await;
            (node, None)
        };
        self.requests.push(hint.boxed());
    }
}
