//! Has every replica of a span record the keys that it changes. A new leader then needs no scan, and neither does a range that a
//! long backlog has not asked for a while. A lost request costs at most that scan.

use crate::connection::Connection;
use crate::request::rest;
use isotherm_proto::internal::{AwaitChanges, range_request};
use isotherm_types::KeyRange;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Well below the time for which a replica records after its start.
const INTERVAL: Duration = Duration::from_secs(10);
/// The interval while a route is not known.
const INCOMPLETE_INTERVAL: Duration = Duration::from_millis(200);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// When the replicas have to be asked next; `None`: at once.
#[derive(Default)]
pub(super) struct Recording(Option<Instant>);

impl Recording {
    /// Asks the nodes of the known routes if that is due, and waits for none.
    pub fn renew(&mut self, connection: &Arc<Connection>, span: &KeyRange) {
        if self.0.is_some_and(|due| Instant::now() < due) {
            return;
        }
        let (mut nodes, mut left) = (BTreeSet::new(), Some(span.clone()));
        while let Some(span) = &left
            && let Some(route) = connection.router.cached(span.start())
        {
            nodes.extend(route.descriptor.replicas.iter().map(|replica| replica.node));
            let part = route.descriptor.span.intersect(span);
            left = part.and_then(|part| rest(span, &part, false).ok()?);
        }
        self.0 = Some(Instant::now() + if left.is_none() { INTERVAL } else { INCOMPLETE_INTERVAL });
        for node in nodes {
            // Any change ever answers it at once.
            let request = AwaitChanges { span: Some(span.into()), after: 0, now: 0 };
            let (connection, body) =
                (connection.clone(), range_request::Body::AwaitChanges(request));
            isotherm_task::spawn(async move {
                drop(connection.call(node, REQUEST_TIMEOUT, body).await)
            });
        }
    }
}
