//! The prompt on a terminal, with its history.

use super::session::{Session, may_write};
use super::splitter::Splitter;
use crate::command::with_cause;
use crate::failure::{Failure, INTERRUPTED, UNEXPECTED};
use crate::output;
use rustyline::error::ReadlineError;
use rustyline::{Behavior, Config, DefaultEditor};
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use tokio::signal::unix::{SignalKind, signal};

/// Number of statements that are kept. With the limit on their length, it bounds the file.
const HISTORY_MAX: usize = 1000;
const HELP: &str = "SHOW TABLES lists the tables, and DESCRIBE the fields of one. \
                    End each statement with a semicolon. Ctrl-C cancels it, and Ctrl-D leaves.";

/// Runs statements until the user leaves.
pub async fn run(mut session: Session<'_>) -> Result<(), Failure> {
    let failed = |error| Failure::new(UNEXPECTED, format!("cannot use the terminal: {error}"));
    let mut prompt = Prompt::open().map_err(failed)?;
    output::stderr_line(HELP);
    loop {
        let is_first = prompt.splitter.is_empty();
        let sign = if session.is_in_block() { "sql*> " } else { "sql> " };
        let done = match prompt.editor.readline(if is_first { sign } else { "...> " }) {
            Ok(line) => match line.trim().trim_end_matches(';') {
                "exit" | "quit" | r"\q" if is_first => return session.end(),
                "help" | r"\?" if is_first => {
                    output::stderr_line(HELP);
                    Ok(())
                }
                _ => prompt.enter(&line, &mut session).await,
            },
            Err(ReadlineError::Interrupted) => Err(Failure::silent(INTERRUPTED)),
            Err(ReadlineError::Eof) => return session.end(),
            Err(error) => return Err(failed(error)),
        };
        match done {
            Ok(()) => {}
            // The reader of stdout is gone.
            Err(Failure { code: 0, .. }) => return Ok(()),
            Err(failure) => {
                prompt.splitter = Splitter::default();
                session.fail();
                if !failure.message.is_empty() {
                    output::stderr_line(&with_cause(failure).message);
                }
            }
        }
    }
}

struct Prompt {
    editor: DefaultEditor,
    splitter: Splitter,
    /// `None` if the history cannot be saved.
    history: Option<PathBuf>,
}

impl Prompt {
    fn open() -> rustyline::Result<Self> {
        // The prompt stays on the terminal if the results go to a file.
        let config =
            Config::builder().behavior(Behavior::PreferTerm).max_history_size(HISTORY_MAX)?;
        let (mut editor, history) = (DefaultEditor::with_config(config.build())?, history_file());
        if let Some(file) = &history {
            // The history file is missing at first. Other problems show when it is saved.
            let _ = editor.load_history(file);
        }
        Ok(Self { editor, splitter: Splitter::default(), history })
    }

    /// Runs the statements that `line` ends, up to the first error or Ctrl-C.
    async fn enter(&mut self, line: &str, session: &mut Session<'_>) -> Result<(), Failure> {
        // A new listener does not see a Ctrl-C that was meant for an earlier line.
        let mut interrupt = signal(SignalKind::interrupt())?;
        for byte in line.bytes().chain(*b"\n") {
            let Some(statement) = self.splitter.push(byte)? else { continue };
            self.remember(&statement);
            let cancelled = match may_write(&statement) {
                true => "\ncancelled, but it may have been applied",
                false => "\ncancelled",
            };
            tokio::select! {
                biased;
                _ = interrupt.recv() => return Err(Failure::new(INTERRUPTED, cancelled)),
                done = session.run(&statement) => done?,
            }
        }
        Ok(())
    }

    fn remember(&mut self, statement: &str) {
        let _ = self.editor.add_history_entry(format!("{statement};"));
        let Some(file) = self.history.take() else { return };
        match self.save(&file) {
            Ok(()) => self.history = Some(file),
            Err(error) => output::stderr_line(&format!(
                "warning: cannot save the history in {}: {error}",
                file.display()
            )),
        }
    }

    /// Statements can contain private data. rustyline gives the file the mode 0600.
    fn save(&mut self, file: &Path) -> rustyline::Result<()> {
        if let Some(dir) = file.parent() {
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        self.editor.append_history(file)
    }
}

fn history_file() -> Option<PathBuf> {
    let dir =
        |variable| std::env::var_os(variable).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let state = dir("XDG_STATE_HOME").or_else(|| Some(dir("HOME")?.join(".local/state")))?;
    Some(state.join("isotherm/sql_history"))
}
