//! A script that this node has to run.

use super::sandbox::Call;
use super::shares::{User, user_of};
use crate::data::Database;
use crate::metrics as names;
use bytes::Bytes;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a script may wait, run and be repeated. The rest of [`TIMEOUT`](crate::TIMEOUT) is left for the commit.
pub(super) const RUN_TIMEOUT: Duration = Duration::from_millis(3500);
/// What a waiting script counts beside its input.
const TASK_BYTES: usize = 2048;

/// What all runs of a script have in common.
pub(super) struct Task {
    pub(super) database: Database,
    pub(super) user: User,
    pub(super) call: Call,
    pub(super) deadline: Instant,
}

impl Task {
    pub(super) fn new(database: Database, call: Call) -> Arc<Self> {
        metrics::counter!(names::SCRIPTS).increment(1);
        metrics::gauge!(names::SCRIPTS_PENDING).increment(1.0);
        let (user, deadline) = (user_of(&database), Instant::now() + RUN_TIMEOUT);
        Arc::new(Self { database, user, call, deadline })
    }

    pub(super) fn size_bytes(&self) -> usize {
        TASK_BYTES + self.call.size_bytes()
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        metrics::gauge!(names::SCRIPTS_PENDING).decrement(1.0);
    }
}

/// The rows of the keys that a script declares, as far as its sender may read them.
pub fn declared_rows<'a>(
    database: &'a Database,
    keys: &'a [Bytes],
) -> impl Iterator<Item = Bytes> + 'a {
    keys.iter().filter_map(|key| database.row_key(key).ok()).filter(|row| database.may_read(row))
}

/// The row of the first key, which decides where a script runs and with which others.
pub(super) fn first_row(database: &Database, call: &Call) -> Option<Bytes> {
    database.row_key(call.keys.first()?).ok()
}
