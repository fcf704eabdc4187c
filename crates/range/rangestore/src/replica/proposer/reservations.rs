//! Gives an optimistic transaction one attempt without other writes of a key.
//!
//! Such a transaction reads a key, and commits only if the key is unchanged. Beside a few steady writers it never is. So it
//! can *reserve* the key: later writes are held until a step arrives that checks the key, or the time is up. Reservations and
//! held writes take turns in the order of their arrival. A transaction over several ranges is not held: it yields, and tries again.
//! It has no place among them, so the key then stays unreserved for longer than its pause.
//!
//! No guarantee depends on this. Reservations are in memory, and the check decides as always.

use crate::metrics as names;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::ops::ConflictClass;
use isotherm_types::Key;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, oneshot};

/// Longest time for which a reservation holds writes.
const HOLD_MAX: Duration = Duration::from_millis(500);
/// Longer than a coordinator pauses between two attempts.
const REST: Duration = Duration::from_millis(120);
/// Most keys of a range that are reserved or waited for.
const KEYS_MAX: usize = 256;

/// The reserved keys of a replica.
#[derive(Default)]
pub struct Reservations(Mutex<BTreeMap<Key, Reserved>>);

#[derive(Default)]
struct Reserved {
    /// A reservation has it alone, and held writes together until they have their results.
    key_lock: Weak<RwLock<()>>,
    /// Ends the current reservation. Closed once that has ended by itself.
    end: Option<oneshot::Sender<()>>,
    /// Whether a transaction has yielded to the current reservation.
    needs_rest: Arc<AtomicBool>,
}

impl Reserved {
    fn is_active(&self) -> bool {
        self.end.as_ref().is_some_and(|end| !end.is_closed())
    }
}

impl Reservations {
    /// Waits for its turn, and reserves `key` for at most `hold`. Does nothing if too many keys are reserved.
    pub async fn reserve(&self, key: &Key, hold: Duration) {
        let Some(key_lock) = self.lock_of(key) else { return };
        let alone = key_lock.write_owned().await;
        let ((end, ended), needs_rest) = (oneshot::channel(), Arc::<AtomicBool>::default());
        if let Some(reserved) = self.0.lock().get_mut(key) {
            (reserved.end, reserved.needs_rest) = (Some(end), needs_rest.clone());
        }
        metrics::counter!(names::KEY_RESERVATIONS).increment(1);
        isotherm_task::spawn(async move {
            let _ = tokio::time::timeout(hold.min(HOLD_MAX), ended).await;
            if needs_rest.load(Ordering::Relaxed) {
                let _shared = alone.downgrade();
                tokio::time::sleep(REST).await;
            }
        });
    }

    fn lock_of(&self, key: &Key) -> Option<Arc<RwLock<()>>> {
        let mut keys = self.0.lock();
        keys.retain(|_, reserved| reserved.key_lock.strong_count() > 0);
        if let Some(key_lock) = keys.get(key).and_then(|reserved| reserved.key_lock.upgrade()) {
            return Some(key_lock);
        }
        if keys.len() >= KEYS_MAX {
            return None;
        }
        let key_lock = Arc::default();
        // Copied, because a slice would keep the whole message of the request in memory.
        let reserved = Reserved { key_lock: Arc::downgrade(&key_lock), ..Reserved::default() };
        keys.insert(Key::copy_from_slice(key), reserved);
        Some(key_lock)
    }

    /// Whether a key may be reserved.
    pub fn are_any(&self) -> bool {
        let mut keys = self.0.lock();
        keys.retain(|_, reserved| reserved.key_lock.strong_count() > 0);
        !keys.is_empty()
    }

    /// Looks at a request that is about to be proposed. If it has to be held, returns the wait for its turn.
    pub fn hold(
        &self,
        request: &WriteRequest,
    ) -> Option<impl Future<Output = OwnedRwLockReadGuard<()>> + use<>> {
        let of_step = request.as_step().map(|step| step.ops().iter().map(|op| &op.op));
        let plain = request.ops.iter().map(|op| &op.write).filter(|_| request.as_step().is_none());
        let (mut keys, mut key_lock, mut is_awaited) = (self.0.lock(), None, false);
        let mut written = Vec::new();
        for op in of_step.into_iter().flatten().chain(plain) {
            let Some(reserved) = keys.get_mut(op.key()).filter(|key| key.is_active()) else {
                continue;
            };
            match op.conflict_class() {
                ConflictClass::Check => (reserved.end, is_awaited) = (None, true),
                ConflictClass::Read => {}
                ConflictClass::Add(_) | ConflictClass::Increment(_) | ConflictClass::Write => {
                    key_lock = reserved.key_lock.upgrade();
                    written.push(reserved.needs_rest.clone());
                }
            }
        }
        if !is_awaited && request.as_step().is_some_and(|step| step.spanning().is_some()) {
            written.iter().for_each(|needs_rest| needs_rest.store(true, Ordering::Relaxed));
        }
        key_lock.filter(|_| !is_awaited).map(RwLock::read_owned)
    }
}
