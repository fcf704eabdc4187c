//! Skips the rows that a repeated statement sends again, and verifies them: two releases can order a result differently.

use crate::{ClientError, ErrorKind};
use isotherm_proto::v1::QueryRow;
use prost::Message;
use std::hash::{DefaultHasher, Hash, Hasher};

const DIVERGED: &str = "the query moved to a node that gives other rows or another order, as can happen during an upgrade: \
    discard the rows so far, and run it again";

/// The rows that the caller has got, and those that the current node has sent.
#[derive(Default)]
pub(super) struct Progress {
    returned: usize,
    returned_digest: u64,
    received: usize,
    received_digest: DefaultHasher,
    has_diverged: bool,
}

impl Progress {
    /// A node begins with the first row.
    pub fn restart(&mut self) {
        (self.received, self.received_digest) = (0, DefaultHasher::new());
    }

    /// Drops the node's next rows as far as the caller has got them already, and returns the others.
    pub fn new_rows(&mut self, mut rows: Vec<QueryRow>) -> Result<Vec<QueryRow>, ClientError> {
        let repeated = self.returned.saturating_sub(self.received).min(rows.len());
        for row in &rows {
            row.encode_to_vec().hash(&mut self.received_digest);
            self.received += 1;
            self.has_diverged |= self.received == self.returned
                && self.received_digest.finish() != self.returned_digest;
        }
        self.check()?;
        if self.received > self.returned {
            (self.returned, self.returned_digest) = (self.received, self.received_digest.finish());
        }
        Ok(rows.split_off(repeated))
    }

    /// The node has sent its last row.
    pub fn finish(&mut self) -> Result<(), ClientError> {
        self.has_diverged |= self.received < self.returned;
        self.check()
    }

    /// Fails for good after a difference, because no node of the first kind may be left.
    pub fn check(&self) -> Result<(), ClientError> {
        if self.has_diverged {
            Err(ClientError::new(ErrorKind::Unavailable, DIVERGED))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::request::sql_value::SqlValue;

    fn rows(numbers: &[i64]) -> Vec<QueryRow> {
        let row = |n: &i64| QueryRow { values: vec![SqlValue::from(*n).into_message()] };
        numbers.iter().map(row).collect()
    }

    fn resumed_after(numbers: &[i64]) -> Progress {
        let mut progress = Progress::default();
        assert_eq!(progress.new_rows(rows(numbers)).unwrap(), rows(numbers));
        progress.restart();
        progress
    }

    #[test]
    fn repeated_rows_are_skipped_in_messages_of_any_size() {
        let mut progress = resumed_after(&[1, 2, 3]);
        assert!(progress.new_rows(rows(&[1])).unwrap().is_empty());
        progress.restart();
        assert!(progress.new_rows(rows(&[1, 2])).unwrap().is_empty());
        assert_eq!(progress.new_rows(rows(&[3, 4])).unwrap(), rows(&[4]));
        progress.restart();
        assert!(progress.new_rows(rows(&[1, 2, 3, 4])).unwrap().is_empty());
        progress.finish().unwrap();
    }

    #[test]
    fn other_rows_end_a_resumed_result() {
        let mut reordered = resumed_after(&[1, 2]);
        assert_eq!(reordered.new_rows(rows(&[2, 1, 3])).unwrap_err().kind, ErrorKind::Unavailable);
        reordered.restart();
        reordered.check().unwrap_err();

        let mut shorter = resumed_after(&[1, 2]);
        shorter.new_rows(rows(&[1])).unwrap();
        shorter.finish().unwrap_err();
    }
}
