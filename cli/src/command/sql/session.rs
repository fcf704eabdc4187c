//! Tells queries from writes, and collects the statements between `BEGIN` and `COMMIT`, which are sent together.

use super::runner::Runner;
use crate::failure::Failure;
use isotherm_gateway::{StatementKind, split_statements};
use isotherm_types::limits::TRANSACTION_BYTES_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Control {
    Begin,
    Commit,
    Rollback,
}

impl Control {
    /// What a statement does to a block, and whether it has nothing but the usual words.
    fn of(statement: &str) -> Option<(Self, bool)> {
        let text = split_statements(statement).first()?.to_ascii_lowercase();
        let mut words = text.split_whitespace();
        let control = match words.next()? {
            "begin" | "start" => Self::Begin,
            "commit" | "end" => Self::Commit,
            "rollback" | "abort" => Self::Rollback,
            _ => return None,
        };
        Some((control, words.all(|word| matches!(word, "transaction" | "work"))))
    }
}

/// Whether a statement is more than a query.
pub fn may_write(statement: &str) -> bool {
    StatementKind::of(statement) != StatementKind::Query || Control::of(statement).is_some()
}

#[derive(Default)]
struct Block {
    statements: Vec<String>,
    bytes: usize,
    /// It has lost a statement, so it must not commit.
    has_failed: bool,
}

pub struct Session<'a> {
    runner: &'a Runner<'a>,
    block: Option<Block>,
}

impl<'a> Session<'a> {
    pub fn new(runner: &'a Runner<'a>) -> Self {
        Self { runner, block: None }
    }

    pub fn is_in_block(&self) -> bool {
        self.block.is_some()
    }

    /// Keeps an open block from committing.
    pub fn fail(&mut self) {
        self.block.iter_mut().for_each(|block| block.has_failed = true);
    }

    /// Runs the statements of an argument.
    pub async fn run_all(mut self, text: &str) -> Result<(), Failure> {
        let all = split_statements(text);
        if !all.iter().any(|own| may_write(own)) {
            return self.runner.run(text).await;
        }
        for statement in all {
            self.run(statement).await?;
        }
        self.end()
    }

    /// Runs a statement, or adds it to the open block.
    pub async fn run(&mut self, text: &str) -> Result<(), Failure> {
        match (Control::of(text), &mut self.block) {
            (Some((control, false)), _) => {
                // The following statements must not commit one by one.
                if control == Control::Begin {
                    self.block.get_or_insert_default();
                }
                Err(Failure::usage(
                    "write BEGIN, COMMIT and ROLLBACK without options: those and savepoints need the PostgreSQL port",
                ))
            }
            (Some((Control::Begin, _)), Some(_)) => {
                Err(Failure::usage("a transaction has begun already: end it with ROLLBACK"))
            }
            (Some((Control::Begin, _)), block @ None) => {
                *block = Some(Block::default());
                Ok(())
            }
            (Some((control, _)), block) => match (block.take(), control) {
                (None, _) => Err(Failure::usage("no transaction has begun: write BEGIN first")),
                (_, Control::Rollback) => Ok(()),
                (Some(Block { has_failed: true, .. }), _) => {
                    Err(Failure::usage("the transaction had an error, so none of it has run"))
                }
                (Some(Block { statements, .. }), _) => self.runner.write_block(&statements).await,
            },
            (None, Some(block)) => {
                block.bytes += text.len();
                if block.bytes > TRANSACTION_BYTES_MAX {
                    return Err(Failure::usage(format!(
                        "the statements of a transaction have at most {TRANSACTION_BYTES_MAX} bytes: commit earlier"
                    )));
                }
                block.statements.push(text.to_owned());
                Ok(())
            }
            (None, None) if may_write(text) => self.runner.write(text).await,
            (None, None) => self.runner.run(text).await,
        }
    }

    /// Fails if a block is still open.
    pub fn end(self) -> Result<(), Failure> {
        match self.block {
            Some(_) => Err(Failure::usage("COMMIT is missing, so nothing after BEGIN has run")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_word_of_a_statement_controls_a_block() {
        assert_eq!(Control::of("/* c */ Start Transaction -- d"), Some((Control::Begin, true)));
        assert_eq!(Control::of("ROLLBACK TO a"), Some((Control::Rollback, false)));
        assert_eq!(Control::of("SELECT 'commit'"), None);
    }
}
