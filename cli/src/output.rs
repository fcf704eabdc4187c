//! Output of the commands: tables and JSON on stdout, messages on stderr.

use crate::failure::Failure;
use crate::text::{Encoding, escape_chars, escape_high_controls, is_unsafe};
use comfy_table::{Table, presets};
pub use isotherm_console::json::digits;
use serde_json::Value;
use std::io::{IsTerminal, Write};
use std::sync::LazyLock;

static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| std::io::stdout().is_terminal());

/// Output format of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputFormat {
    /// Tables and plain text
    Table,
    /// JSON, for scripts
    Json,
}

impl OutputFormat {
    /// The default: tables on a terminal, JSON elsewhere.
    pub fn of_stdout() -> Self {
        if std::io::stdout().is_terminal() { Self::Table } else { Self::Json }
    }
}

/// Prints one JSON value on a line.
pub fn json(value: &Value) -> Result<(), Failure> {
    line(&value.to_string())
}

/// Prints one line. On a terminal it escapes the control characters that JSON leaves as they are.
pub fn line(text: &str) -> Result<(), Failure> {
    let text = if *IS_TERMINAL { escape_high_controls(text) } else { text.into() };
    let mut out = std::io::stdout().lock();
    Ok(writeln!(out, "{text}")?)
}

/// Prints and flushes a part of a line, escaped like a whole one.
pub fn part_of_line(text: &str) -> Result<(), Failure> {
    let text = if *IS_TERMINAL { escape_high_controls(text) } else { text.into() };
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

/// Prints a single value. Only a terminal gets escapes. Text is followed by a line break, and other bytes by nothing.
pub fn value(encoding: Encoding, value: &[u8]) -> Result<(), Failure> {
    if *IS_TERMINAL || encoding != Encoding::Text {
        return values(encoding, &[value]);
    }
    let end: &[u8] = if std::str::from_utf8(value).is_ok() { b"\n" } else { b"" };
    let mut out = std::io::stdout().lock();
    out.write_all(&[value, end].concat())?;
    Ok(out.flush()?)
}

/// Prints keys and values on one line, separated by tabs.
pub fn values(encoding: Encoding, values: &[&[u8]]) -> Result<(), Failure> {
    let is_terminal = std::io::stdout().is_terminal();
    let shown: Vec<_> = values.iter().map(|value| encoding.plain(value, is_terminal)).collect();
    line(&shown.join("\t"))
}

/// Prints a line to stderr. On a terminal it escapes control characters, because messages quote keys and names. Errors
/// are ignored: stderr may be closed.
pub fn stderr_line(text: &str) {
    let text = if is_interactive() { escape_chars(text, is_unsafe) } else { text.into() };
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

/// Prints a table.
pub fn table(header: &[&str], rows: Vec<Vec<String>>) -> Result<(), Failure> {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_header(header.to_vec());
    for row in rows {
        table.add_row(row);
    }
    let text = table.to_string();
    text.lines().try_for_each(|row| line(row.trim_end()))
}

/// Formats a size with a binary unit, such as `1.5 MiB`.
pub fn bytes(n: u64) -> String {
    bytesize::ByteSize(n).display().iec().to_string()
}

/// Formats a number of things: `1 node`, `3 nodes`.
pub fn count(n: usize, what: &str) -> String {
    let plural = if what.ends_with('s') || what.ends_with("sh") { "es" } else { "s" };
    if n == 1 { format!("1 {what}") } else { format!("{n} {what}{plural}") }
}

/// Whether to print progress: only if stderr is a terminal.
pub fn is_interactive() -> bool {
    std::io::stderr().is_terminal()
}

/// Fails if stdout is a terminal, which would take some bytes for commands.
pub fn check_takes_parquet() -> Result<(), Failure> {
    if std::io::stdout().is_terminal() {
        return Err(Failure::usage("Parquet is binary: write it to a file with > FILE.parquet"));
    }
    Ok(())
}
