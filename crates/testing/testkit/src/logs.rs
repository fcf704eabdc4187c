//! Finds panics and errors in the logs of processes.

use std::fs;
use std::io;
use std::path::Path;

/// Kind of a [`LogAlarm`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogAlarmKind {
    /// A thread panicked, which is a defect whatever the test did to the process.
    Panic,
    /// A line of level ERROR, which asks for action by an operator.
    Error,
}

/// A line of a process's log that reports a panic or an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogAlarm {
    /// Panic or error.
    pub kind: LogAlarmKind,
    /// The whole line.
    pub line: String,
}

/// Panics and errors in the log at `path`, in the order of the log.
pub fn alarms_in(path: &Path) -> io::Result<Vec<LogAlarm>> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).lines().filter_map(alarm).collect())
}

/// The last `lines` lines of the log at `path`, or a text with the error if it cannot be read.
pub fn tail(path: &Path, lines: usize) -> String {
    match fs::read(path) {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes).into_owned();
            let all: Vec<&str> = text.lines().collect();
            all[all.len().saturating_sub(lines)..].join("\n")
        }
        Err(error) => format!("(no log at {}: {error})", path.display()),
    }
}

fn alarm(line: &str) -> Option<LogAlarm> {
    let kind = if line.contains("panicked at") {
        LogAlarmKind::Panic
    } else if is_error(line) {
        LogAlarmKind::Error
    } else {
        return None;
    };
    Some(LogAlarm { kind, line: line.to_owned() })
}

/// The level is the second word of a text line (after the time), or the field `level` of a JSON line.
fn is_error(line: &str) -> bool {
    line.contains(r#""level":"ERROR""#) || line.split_whitespace().take(2).any(|w| w == "ERROR")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_panics_and_lines_of_level_error_are_alarms() {
        let kind = |line: &str| alarm(line).map(|a| a.kind);
        let error = Some(LogAlarmKind::Error);
        assert_eq!(kind("2026-01-01T00:00:00Z ERROR isotherm: log sync failed"), error);
        assert_eq!(kind(r#"{"timestamp":"x","level":"ERROR","fields":{}}"#), error);
        assert_eq!(kind("thread 'x' panicked at src/a.rs:1:1:"), Some(LogAlarmKind::Panic));
        assert_eq!(kind("2026-01-01T00:00:00Z  INFO isotherm: counted one ERROR"), None);
    }
}
