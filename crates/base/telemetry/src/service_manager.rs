//! Notifies a service manager (systemd) that the process is ready, alive or stopping. Does so only if the
//! manager requests it with `NOTIFY_SOCKET`.

use crate::Health;
use sd_notify::NotifyState;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Interval of the health checks.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// The start of a process lasts until it reaches its cluster, which can take any time. Therefore the start
/// timeout of the service manager is extended at this interval, each time by [`EXTENDED_US`].
const EXTEND_EVERY: Duration = Duration::from_secs(10);
const EXTENDED_US: u32 = 60_000_000;

/// Notifies the service manager of the state of the process until `stop` is cancelled:
///
/// * `READY=1` when `health` is ready for the first time. Before that, `STATUS=` with the reason why it is
///   not, and extensions of the start timeout;
/// * `WATCHDOG=1` at less than half of the interval that the manager requests (`WATCHDOG_USEC`), while
///   `health` is alive. If the runtime hangs, nothing is sent, and the manager restarts the process;
/// * `STOPPING=1` when `stop` is cancelled.
pub async fn notify_service_manager(health: Arc<dyn Health>, stop: CancellationToken) {
    if std::env::var_os("NOTIFY_SOCKET").is_none_or(|path| path.is_empty()) {
        return stop.cancelled().await;
    }
    let watchdog = watchdog_interval().map(|interval| interval / 3);
    let every = watchdog.map_or(CHECK_EVERY, |watchdog| CHECK_EVERY.min(watchdog / 2));
    let mut notifier =
        Notifier { health, watchdog, is_ready: false, status: String::new(), alive_at: None };
    let mut extended: Option<tokio::time::Instant> = None;
    loop {
        notifier.update();
        if !notifier.is_ready && extended.is_none_or(|at| at.elapsed() >= EXTEND_EVERY) {
            notify(&[NotifyState::ExtendTimeoutUsec(EXTENDED_US)]);
            extended = Some(tokio::time::Instant::now());
        }
        if stop.run_until_cancelled(tokio::time::sleep(every)).await.is_none() {
            return notify(&[NotifyState::Stopping]);
        }
    }
}

/// The watchdog interval of the manager, by the rules of sd_watchdog_enabled(3): `WATCHDOG_PID` is checked
/// only if it is set. The crate `sd_notify` would require it.
fn watchdog_interval() -> Option<Duration> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().ok());
    let is_meant = number("WATCHDOG_PID").is_none_or(|pid| pid == Some(std::process::id().into()));
    let interval = number("WATCHDOG_USEC").flatten().filter(|us| *us > 0 && is_meant)?;
    Some(Duration::from_micros(interval))
}

/// Sends the notifications, and remembers the last ones.
struct Notifier {
    health: Arc<dyn Health>,
    watchdog: Option<Duration>,
    is_ready: bool,
    status: String,
    alive_at: Option<tokio::time::Instant>,
}

impl Notifier {
    /// Sends what has changed.
    fn update(&mut self) {
        let ready = self.health.ready();
        if !self.is_ready && ready.is_ok() {
            self.is_ready = true;
            notify(&[NotifyState::Ready]);
        }
        let status = ready.err().unwrap_or_else(|| "serving".to_owned());
        if status != self.status {
            notify(&[NotifyState::Status(&status)]);
            self.status = status;
        }
        let is_due = |every| self.alive_at.is_none_or(|at| at.elapsed() >= every);
        if self.watchdog.is_some_and(is_due) && self.health.alive().is_ok() {
            notify(&[NotifyState::Watchdog]);
            self.alive_at = Some(tokio::time::Instant::now());
        }
    }
}

/// An error is only logged: the process can run without the manager.
fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(false, states) {
        tracing::debug!(%error, "cannot notify the service manager");
    }
}
