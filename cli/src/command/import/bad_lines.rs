//! The lines of an import that cannot be stored.

use crate::failure::{Failure, UNEXPECTED};

/// Number of bad lines that are reported individually.
const REPORTED_MAX: u64 = 20;

#[derive(Default)]
pub struct BadLines {
    pub count: u64,
    first: String,
}

impl BadLines {
    pub fn add(&mut self, number: u64, why: &str, report: impl Fn(&str)) {
        self.count += 1;
        if self.count <= REPORTED_MAX {
            let line = format!("line {number}: {why}");
            report(&line);
            if self.count == 1 {
                self.first = line;
            }
        }
    }

    /// The result of an import that has left the bad lines out.
    pub fn result(&self) -> Result<(), Failure> {
        self.failure(|lines| format!("left out {lines}"))
    }

    /// The result of a check that accepts no bad line.
    pub fn refusal(&self) -> Result<(), Failure> {
        self.failure(|lines| {
            format!("cannot store {lines}; --skip-bad-lines imports the other lines")
        })
    }

    /// The error repeats the first cause, because the last line is often all that is read.
    fn failure(&self, message: impl Fn(&str) -> String) -> Result<(), Failure> {
        let lines = match self.count {
            0 => return Ok(()),
            1 => self.first.clone(),
            count => format!("{count} lines, first {}", self.first),
        };
        Err(Failure::new(UNEXPECTED, message(&lines)))
    }
}
