//! Waits for the entries in flight within the task of the proposer, so that an entry needs no task of its own.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;

/// Waits until an entry is applied, and sends its results.
type Completion = BoxFuture<'static, ()>;

/// Takes one future per entry in flight; their limit bounds the channel.
pub type Completions = mpsc::UnboundedSender<Completion>;

/// Runs the completions that arrive, until their sender is gone and all have ended.
pub async fn run(mut arriving: mpsc::UnboundedReceiver<Completion>) {
    let mut running = FuturesUnordered::<Completion>::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = running.next() => {}
            Some(completion) = arriving.recv() => running.push(completion),
            else => return,
        }
    }
}
