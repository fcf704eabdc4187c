//! The error of an import that had bad lines.

use crate::failure::{Failure, UNEXPECTED};

#[derive(Default)]
pub struct BadLines {
    pub count: u64,
    first: String,
}

impl BadLines {
    pub fn add(&mut self, number: u64, why: &str) {
        if self.count == 0 {
            self.first = format!("line {number}: {why}");
        }
        self.count += 1;
    }

    /// The error repeats the first cause, because the last line is often all that is read.
    pub fn result(&self) -> Result<(), Failure> {
        let first = &self.first;
        let message = match self.count {
            0 => return Ok(()),
            1 => format!("left out {first}"),
            count => format!("left out {count} lines, first {first}"),
        };
        Err(Failure::new(UNEXPECTED, message))
    }
}
