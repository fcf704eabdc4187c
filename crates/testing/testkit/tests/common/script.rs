//! Runs the `isotherm` command as a script does: its output is a pipe, and no variable but `ISOTHERM_META`
//! sets an option.

use isotherm_testkit::isotherm_command;
use serde_json::Value;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Exit code and output of one call.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl CommandOutput {
    /// Standard output, parsed as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|e| panic!("{e}: {self:?}"))
    }
}

impl From<std::process::Output> for CommandOutput {
    fn from(output: std::process::Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Self {
            code: output.status.code().unwrap(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }
}

/// Runs the command with the addresses of one cluster.
pub struct Script {
    /// Addresses of the meta service, separated by commas.
    pub meta: String,
}

impl Script {
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = isotherm_command();
        command.args(args).env("ISOTHERM_META", &self.meta).stdin(Stdio::null());
        for name in ["ISOTHERM_OUTPUT", "ISOTHERM_CONFIG", "ISOTHERM_TIMEOUT"] {
            command.env_remove(name);
        }
        command
    }

    pub fn run(&self, args: &[&str]) -> CommandOutput {
        self.command(args).output().unwrap().into()
    }

    /// Repeats the command until `is_right` accepts its output. Returns the last output after 90 s.
    pub fn until(&self, args: &[&str], is_right: impl Fn(&CommandOutput) -> bool) -> CommandOutput {
        let deadline = Instant::now() + Duration::from_secs(90);
        loop {
            let output = self.run(args);
            if is_right(&output) || Instant::now() > deadline {
                return output;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
