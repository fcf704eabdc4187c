//! Signals that stop a command. The first one asks it to stop, and a second one ends the process at once.

use crate::failure::{Failure, INTERRUPTED};
use futures::{StreamExt, stream};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

const STOP: [SignalKind; 2] = [SignalKind::terminate(), SignalKind::interrupt()];

/// A token that SIGTERM, Ctrl-C and SIGHUP cancel; not SIGHUP if that is ignored, as under `nohup`.
pub fn stop_signal() -> Result<CancellationToken, Failure> {
    stop_signal_with(|| ())
}

/// Like [`stop_signal`], and calls `before_exit` before a second signal ends the process.
pub fn stop_signal_with(
    before_exit: impl FnOnce() + Send + 'static,
) -> Result<CancellationToken, Failure> {
    listen(STOP.into_iter().chain((!is_hangup_ignored()).then(SignalKind::hangup)), before_exit)
}

/// A token that SIGTERM and Ctrl-C cancel. Servers read their certificates at SIGHUP.
pub fn server_stop_signal() -> Result<CancellationToken, Failure> {
    listen(STOP, || ())
}

fn listen(
    kinds: impl IntoIterator<Item = SignalKind>,
    before_exit: impl FnOnce() + Send + 'static,
) -> Result<CancellationToken, Failure> {
    let mut signals = stream::SelectAll::new();
    for kind in kinds {
        let mut signal = signal(kind)?;
        signals.push(stream::poll_fn(move |context| signal.poll_recv(context)));
    }
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    tokio::spawn(async move {
        signals.next().await;
        stopping.cancel();
        signals.next().await;
        before_exit();
        std::process::exit(INTERRUPTED.into());
    });
    Ok(stop)
}

/// Whether the process was started with SIGHUP ignored.
fn is_hangup_ignored() -> bool {
    let status = procfs::process::Process::myself().and_then(|process| process.status());
    // SIGHUP is signal 1, the lowest bit.
    status.is_ok_and(|status| status.sigign & 1 == 1)
}
