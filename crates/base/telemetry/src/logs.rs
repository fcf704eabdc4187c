//! Logs: one line per event, on stderr.

use serde::{Deserialize, Serialize};
use std::io::IsTerminal;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::FmtSpan;

/// Format of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text for people.
    #[default]
    Text,
    /// JSON for log collectors.
    Json,
}

/// Starts logging. `filter` is a level or a list of `target=level`; an invalid one is an error. Does nothing
/// if the process logs already.
pub fn init_logs(format: LogFormat, filter: &str) -> Result<(), String> {
    subscribe(format, log_filter(filter)?);
    Ok(())
}

/// Parses a level or a list of `target=level`.
pub fn log_filter(filter: &str) -> Result<EnvFilter, String> {
    // openraft logs every vote, and every failed attempt to reach a node that is down, for every group. Only
    // a filter that names openraft enables that; the important events are logged by this project. openraft's
    // heartbeat tasks and handles log an error if their group has just ended. The task that supervises the group logs the
    // reason, and only it knows whether that is an error. So it also speaks for the core and for the worker of the state machine.
    let quiet = if filter.contains("openraft") {
        ""
    } else {
        "openraft=error,openraft::core::heartbeat=off,openraft::core::raft_core=off,openraft::core::sm::worker=off,openraft::raft=off,"
    };
    EnvFilter::try_new(format!("{quiet}{filter}"))
        .map_err(|e| format!("{filter:?} is not a log filter ({e}); try info or isotherm=debug"))
}

/// Logs events, and the end of each span with its duration. Spans are at level DEBUG.
#[cfg(not(feature = "console"))]
fn subscribe(format: LogFormat, filter: EnvFilter) {
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_span_events(FmtSpan::CLOSE)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal());
    let _ = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
}

/// Installs the log, and serves tokio-console, by default on port 6669 (`TOKIO_CONSOLE_BIND`). The filter is only for the log:
/// the console needs the spans of tokio's tasks, which are below DEBUG.
#[cfg(feature = "console")]
fn subscribe(format: LogFormat, filter: EnvFilter) {
    use tracing_subscriber::Layer;
    use tracing_subscriber::layer::SubscriberExt;
    use tracing_subscriber::util::SubscriberInitExt;
    let log = tracing_subscriber::fmt::layer()
        .with_span_events(FmtSpan::CLOSE)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal());
    let log = match format {
        LogFormat::Text => log.boxed(),
        LogFormat::Json => log.json().boxed(),
    };
    let console = console_subscriber::spawn();
    let _ = tracing_subscriber::registry().with(console).with(log.with_filter(filter)).try_init();
}
