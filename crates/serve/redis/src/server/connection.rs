//! Gives the requests of one client to its session.
//!
//! Clients resend commands whose replies they miss, and an increment then counts twice. So a connection is closed only
//! between groups of commands, after their replies, and never for being idle or old.

use super::end::End;
use super::pipeline::Pipeline;
use crate::metrics as names;
use crate::session::{Session, Shared};
use isotherm_client::with_caller;
use isotherm_memory::BufferAccount;
use isotherm_net::{Connection, is_secured};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::sync::CancellationToken;

/// Interval at which the token and the certificates of a silent client are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which a connection with outdated certificates is kept while it is in use. Closing it when it is idle fails
/// no command.
const OUTDATED_GRACE: Duration = Duration::from_secs(10);

/// Serves `client` until its connection ends.
pub(super) async fn serve(
    client: Connection,
    shared: Arc<Shared>,
    memory: BufferAccount,
    stop: CancellationToken,
) {
    let address = client.caller().address();
    let mut session = Session::new(shared, client.caller().clone());
    let mut pipeline = Pipeline::new(client, memory);
    let end = execute(&mut pipeline, &mut session, &stop).await.err().unwrap_or(End::Closed);
    if end == End::Closed && !session.is_closed() && !pipeline.is_idle() {
        session.note_departure();
    }
    drop(session);
    if let Some(reason) = end.reason() {
        metrics::counter!(names::DISCONNECTS, "reason" => reason).increment(1);
        tracing::debug!(client = %address, ?end, "Redis connection closed");
    }
    pipeline.close(end).await;
}

async fn execute(
    pipeline: &mut Pipeline<Connection>,
    session: &mut Session,
    stop: &CancellationToken,
) -> Result<(), End> {
    let commands = metrics::counter!(names::COMMANDS);
    let mut stopped = pin!(stop.cancelled());
    let mut timer = pin!(is_secured().then(|| sleep(CHECK_INTERVAL)));
    let mut outdated_since: Option<Instant> = None;
    while !session.is_closed() {
        let is_authenticated = session.is_authenticated();
        let is_ready = tokio::select! {
            biased;
            () = &mut stopped => return Err(End::Stopped),
            ready = pipeline.ready(is_authenticated) => ready.map(|()| true)?,
            () = next_check(timer.as_mut().as_pin_mut()) => false,
        };
        if pipeline.stream().is_revoked() {
            return Err(End::Revoked);
        }
        if pipeline.stream().is_outdated() {
            let since = outdated_since.get_or_insert_with(Instant::now);
            if pipeline.is_idle() || since.elapsed() >= OUTDATED_GRACE {
                return Err(End::Outdated);
            }
        }
        if is_ready {
            let (is_halted, mut replies) = (pipeline.is_halted, Vec::new());
            let (requests, departure) = pipeline.requests_and_departure();
            let origin = session.origin();
            // Boxed, or every idle connection would have the size of the largest command.
            let group = Box::pin(session.run_group(requests, is_halted, departure, &mut replies));
            let halts = with_caller(origin, None, group).await;
            commands.increment(replies.len() as u64);
            if halts {
                pipeline.halt().await?;
            }
            pipeline.reply(&replies, session.version());
        }
    }
    Ok(())
}

/// Postponing a timer takes no lock of the runtime, unlike making and dropping one for each command.
async fn next_check(timer: Option<Pin<&mut Sleep>>) {
    let Some(mut timer) = timer else { return std::future::pending().await };
    timer.as_mut().reset(Instant::now() + CHECK_INTERVAL);
    timer.await;
}

#[cfg(test)]
mod tests {
    #[test]
    fn task_of_a_connection_is_small() {
        fn result_bytes<A, B, C, D, R>(_: impl Fn(A, B, C, D) -> R) -> usize {
            size_of::<R>()
        }
        let bytes = result_bytes(super::serve);
        assert!(bytes <= 4096, "{bytes} bytes");
    }
}
