//! Sends the results of scans and aggregates as they arise.

use crate::error::GatewayError;
use crate::responses::ResponseSender;
use isotherm_client::{
    AggregateOptions, AggregateProgress, AggregatedGroups, Client, Entry, ErrorKind, QueryPool,
    Scan,
};
use isotherm_types::{Key, Timestamp};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Interval, MissedTickBehavior};

/// Interval between two progress messages of an aggregate.
const PROGRESS_EVERY: Duration = Duration::from_millis(250);

/// A message of a front end. Streams queue results in this form, so that their limits count what is sent.
pub trait StreamMessage: Sized + Send + 'static {
    /// The error of the protocol.
    type Error: From<GatewayError> + Send + 'static;

    /// Its size on the wire.
    fn bytes(&self) -> usize;
}

/// A page of a scan.
pub trait ScanMessage: StreamMessage {
    /// `resume_key` bounds what is left of the span; the last page has none.
    fn page(at: Timestamp, rows: Vec<(Key, Entry)>, resume_key: Option<Key>) -> Self;
}

/// The messages of an aggregate, in their order.
pub trait AggregateMessage: StreamMessage {
    /// The first message.
    fn header(at: Timestamp) -> Self;
    /// How far it has got.
    fn progress(progress: AggregateProgress) -> Self;
    /// Takes as many groups as fit into a message; `None` if none is left. May block.
    fn groups(left: &mut AggregatedGroups) -> Option<Self>;
    /// The last message.
    fn totals(done: &AggregatedGroups) -> Self;
}

/// Sends the pages of a scan, until its end or until the client disconnects.
pub(crate) async fn send_pages<M: ScanMessage>(
    mut scan: Scan,
    reverse: bool,
    pages: &ResponseSender<M, M::Error>,
) {
    let mut is_first = true;
    loop {
        let page = tokio::select! {
            page = scan.next_entries() => page,
            () = pages.closed() => return,
        };
        let page = match page {
            Ok(Some(page)) => page,
            Ok(None) => return,
            Err(error) => return pages.fail(GatewayError::from(error).into()).await,
        };
        let resume_key = scan.left().map(|left| {
            let key = if reverse { left.end() } else { left.start() };
            key.clone()
        });
        // Skip empty pages, which come from stretches without visible rows.
        if page.entries.is_empty() && !is_first && resume_key.is_some() {
            continue;
        }
        is_first = false;
        let page = M::page(page.at, page.entries, resume_key);
        let bytes = page.bytes();
        if !pages.send(page, bytes).await {
            return;
        }
    }
}

/// Waits until the next progress message is due and there is new progress.
async fn next_progress(
    tick: &mut Interval,
    latest: &mut watch::Receiver<AggregateProgress>,
) -> AggregateProgress {
    tick.tick().await;
    if latest.changed().await.is_err() {
        // The aggregate is complete: its result follows instead.
        std::future::pending::<()>().await;
    }
    *latest.borrow_and_update()
}

/// Sends the progress and the result of an aggregate. Returning early, when the client disconnects, cancels
/// its work on all nodes.
pub(crate) async fn send_aggregate<M: AggregateMessage>(
    client: Client,
    options: AggregateOptions,
    memory: &QueryPool,
    messages: &ResponseSender<M, M::Error>,
) {
    let send = async |message: M| {
        let bytes = message.bytes();
        messages.send(message, bytes).await
    };
    let (current, mut latest) = watch::channel(AggregateProgress::default());
    let done = client.aggregate_in_pool(options, memory, |progress| {
        current.send_replace(progress);
    });
    tokio::pin!(done);
    let mut tick = tokio::time::interval(PROGRESS_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut has_header = false;
    let done = loop {
        let progress = tokio::select! {
            done = &mut done => break done,
            () = messages.closed() => return,
            progress = next_progress(&mut tick, &mut latest) => progress,
        };
        // Skip the progress message if the client reads slowly: waiting would delay the aggregate.
        if !messages.has_capacity() {
            continue;
        }
        if !std::mem::replace(&mut has_header, true) && !send(M::header(progress.at)).await {
            return;
        }
        if !send(M::progress(progress)).await {
            return;
        }
    };
    let done = match done {
        Ok(done) => done,
        Err(error) => return messages.fail(GatewayError::from(error).into()).await,
    };
    let held = done.is_large().then(|| memory.budget());
    let send = async |message: M| messages.giving_way(held, send(message)).await;
    if !has_header && !send(M::header(done.at)).await {
        return;
    }
    let mut groups = done;
    loop {
        match next_message(groups).await {
            Ok((message, rest)) => {
                if !send(message).await {
                    return;
                }
                match rest {
                    Some(rest) => groups = rest,
                    None => return,
                }
            }
            Err(error) => return messages.fail(error.into()).await,
        }
    }
}

/// The next message, and the rest; `None` after the last message, which has the totals.
pub(crate) async fn next_message<M: AggregateMessage>(
    mut left: AggregatedGroups,
) -> Result<(M, Option<AggregatedGroups>), GatewayError> {
    // Computing the figures of many groups would block the async threads.
    let computed = isotherm_pacer::run(move || match M::groups(&mut left) {
        Some(groups) => (groups, Some(left)),
        None => (M::totals(&left), None),
    });
    computed.await.map_err(|e| GatewayError::new(ErrorKind::Internal, e.to_string()))
}
