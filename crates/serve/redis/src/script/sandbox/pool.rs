//! Keeps interpreters between runs. A new one takes much longer than most scripts run.

use super::interpreter::Interpreter;
use crate::script::shares::User;
use parking_lot::Mutex;
use std::collections::VecDeque;

pub(super) const INTERPRETERS_MAX: usize = 128;
/// Memory of all idle interpreters.
pub(super) const POOL_BYTES_MAX: usize = 16 << 20;
/// Memory of one of them. It counts against the limit of the next script.
const INTERPRETER_BYTES_MAX: usize = 1 << 20;

/// The idle interpreters. A user has at most as many as scripts have run at once, so one user cannot displace all others.
pub(super) struct Pool(Mutex<Idle>);

struct Idle {
    /// With their sizes. The one that was used last is at the back.
    interpreters: VecDeque<(Interpreter, usize)>,
    bytes: usize,
    bytes_max: usize,
}

impl Pool {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Idle {
            interpreters: VecDeque::new(),
            bytes: 0,
            bytes_max: POOL_BYTES_MAX,
        }))
    }

    pub(super) fn limit(&self, bytes: usize) {
        self.0.lock().bytes_max = bytes.min(POOL_BYTES_MAX);
    }

    /// The interpreter that `user` has used last, which most likely has the next script too.
    pub(super) fn take(&self, user: &User) -> Option<Interpreter> {
        let mut idle = self.0.lock();
        let at = idle.interpreters.iter().rposition(|entry| entry.0.user() == user)?;
        let (interpreter, bytes) = idle.interpreters.remove(at)?;
        idle.bytes -= bytes;
        Some(interpreter)
    }

    /// Keeps `interpreter` unless it is too large, at the cost of those that have been idle for longest.
    pub(super) fn put(&self, interpreter: Interpreter) {
        let bytes = interpreter.size_bytes();
        if bytes > INTERPRETER_BYTES_MAX {
            return;
        }
        let mut displaced = Vec::new();
        let mut idle = self.0.lock();
        idle.interpreters.push_back((interpreter, bytes));
        idle.bytes += bytes;
        while (idle.interpreters.len() > INTERPRETERS_MAX || idle.bytes > idle.bytes_max)
            && let Some((oldest, freed)) = idle.interpreters.pop_front()
        {
            idle.bytes -= freed;
            displaced.push(oldest);
        }
        // Closing an interpreter is slow, so other threads must not wait for it.
        drop(idle);
        drop(displaced);
    }
}
