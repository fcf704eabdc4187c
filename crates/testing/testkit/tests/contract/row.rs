//! One row of the contract: a command line and its expected result.

use crate::common::script::{CommandOutput, Script};
use isotherm_types::Timestamp;
use serde_json::Value;
use std::fmt;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// A command line with its expected exit code and output. In `out` and `err`, `…` matches any text and `#`
/// matches digits; an empty pattern matches only an empty output.
#[derive(Clone, Copy)]
pub struct Row {
    /// Arguments of `isotherm`; single quotes enclose a word, `$DIR` is a directory of the test, and `$RECENT` is a time
    /// a few seconds ago.
    pub line: &'static str,
    /// Standard input.
    pub stdin: &'static str,
    /// Exit code.
    pub code: i32,
    /// Pattern of standard output.
    pub out: &'static str,
    /// Pattern of standard error.
    pub err: &'static str,
}

/// A row with an empty standard input.
pub const fn row(line: &'static str, code: i32, out: &'static str, err: &'static str) -> Row {
    Row { line, stdin: "", code, out, err }
}

impl Row {
    /// The same row with `stdin` as standard input.
    pub const fn reads(self, stdin: &'static str) -> Row {
        Row { stdin, ..self }
    }

    /// The arguments of the command line.
    pub fn words(&self, dir: &Path) -> Vec<String> {
        let recent =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64 - 3000;
        let line = self.line.replace("$DIR", dir.to_str().unwrap());
        let line = line.replace("$RECENT", &Timestamp::from_physical_ms(recent).to_string());
        let mut words = Vec::new();
        // Every second part was in quotes.
        for (n, part) in line.split('\'').enumerate() {
            match n % 2 {
                0 => words.extend(part.split_whitespace().map(str::to_owned)),
                _ => words.push(part.to_owned()),
            }
        }
        words
    }

    /// Runs the command with the additional arguments `more`, and compares its result.
    pub fn check(&self, script: &Script, dir: &Path, more: &[&str]) -> Option<Mismatch> {
        let words = self.words(dir);
        let mut args: Vec<&str> = words.iter().map(String::as_str).collect();
        args.extend(more);
        let mut command = script.command(&args);
        if !self.stdin.is_empty() {
            // A file, so that no task has to write while the command runs.
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), self.stdin).unwrap();
            command.stdin(std::fs::File::open(file.path()).unwrap());
        }
        let output = CommandOutput::from(command.output().unwrap());
        self.compare(output, dir)
    }

    /// Returns a mismatch if `output` is not what the row expects.
    pub fn compare(&self, output: CommandOutput, dir: &Path) -> Option<Mismatch> {
        let place = |pattern: &str| pattern.replace("$DIR", dir.to_str().unwrap());
        let is_json = |line: &str| serde_json::from_str::<Value>(line).is_ok();
        let has_json = self.line.contains("-o json") || self.out.starts_with(['{', '[']);
        let is_right = output.code == self.code
            && matches(&place(self.out), &output.out)
            && matches(&place(self.err), &output.err)
            && (!has_json || output.out.lines().all(is_json));
        (!is_right).then_some(Mismatch { row: *self, output })
    }
}

/// A row whose command had another result.
pub struct Mismatch {
    row: Row,
    output: CommandOutput,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { row, output } = self;
        let short = |text: &str| text.chars().take(1500).collect::<String>();
        writeln!(f, "isotherm {}", row.line)?;
        writeln!(f, "  expected: exit code {}, {:?}, and {:?}", row.code, row.out, row.err)?;
        write!(
            f,
            "  found: exit code {}, {:?}, and {:?}",
            output.code,
            short(&output.out),
            short(&output.err)
        )
    }
}

/// Whether `pattern` matches the whole `text`.
pub fn matches(pattern: &str, text: &str) -> bool {
    let parts: Vec<&str> = pattern.split('…').collect();
    let Some(mut rest) = after(parts[0], text) else { return false };
    let [_, middle @ .., last] = &parts[..] else { return rest.is_empty() };
    for part in middle {
        let starts = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
        match starts.clone().find_map(|at| after(part, &rest[at..])) {
            Some(found) => rest = found,
            None => return false,
        }
    }
    let mut starts = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
    starts.any(|at| after(last, &rest[at..]) == Some(""))
}

/// The rest of `text` behind `part`; `None` if `text` does not start with it.
fn after<'a>(part: &str, text: &'a str) -> Option<&'a str> {
    let mut rest = text;
    for c in part.chars() {
        rest = match c {
            '#' => {
                let none = rest.trim_start_matches(|c: char| c.is_ascii_digit());
                (none.len() < rest.len()).then_some(none)?
            }
            c => rest.strip_prefix(c)?,
        };
    }
    Some(rest)
}
