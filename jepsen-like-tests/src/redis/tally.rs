//! What a history does not show: which commands carried its operations, and replies of the wrong form.

use std::collections::BTreeMap;

use isotherm_testkit::redis::Reply;

use crate::target::OpError;

/// Each command in use must succeed once, and once more for each such period of the run.
const SECONDS_PER_SUCCESS: u64 = 10;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Number of successes and last error, by command.
    commands: BTreeMap<&'static str, (u64, Option<OpError>)>,
    wrong_reply: Option<String>,
}

impl Tally {
    pub(super) fn count<T>(&mut self, command: &'static str, result: &Result<T, OpError>) {
        let (successes, last_error) = self.commands.entry(command).or_default();
        match result {
            Ok(_) => *successes += 1,
            Err(error) => *last_error = Some(error.clone()),
        }
    }

    /// Fails the run, and returns the error for the history.
    pub(super) fn wrong_reply(&mut self, command: &str, reply: &Reply) -> OpError {
        let reason = format!("wrong reply to {command}: {}", reply.text());
        self.wrong_reply.get_or_insert_with(|| reason.clone());
        OpError::Unknown(reason)
    }

    pub(super) fn check(&self, seconds: u64) -> Result<(), String> {
        if let Some(reason) = &self.wrong_reply {
            return Err(reason.clone());
        }
        for (command, (successes, error)) in &self.commands {
            if *successes <= seconds / SECONDS_PER_SUCCESS {
                return Err(format!(
                    "{command} succeeded {successes} times: too few; last error: {error:?}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_command_with_too_few_successes_fails_the_run() {
        let mut tally = Tally::default();
        tally.count("INCRBY", &Ok(()));
        assert_eq!(tally.check(5), Ok(()));
        assert!(tally.check(60).is_err());
        tally.count::<()>("EVAL", &Err(OpError::Unknown("turned off".to_owned())));
        assert!(
            tally.check(5).is_err_and(|why| why.contains("EVAL") && why.contains("turned off"))
        );
    }

    #[test]
    fn wrong_reply_fails_the_run() {
        let mut tally = Tally::default();
        tally.wrong_reply("GET", &Reply::ok());
        assert_eq!(tally.check(5), Err("wrong reply to GET: OK".to_owned()));
    }
}
