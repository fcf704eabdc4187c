//! The sessions of this node by their process ids, so that other connections can cancel or end them.

use crate::host::{Host, Proof, Signal, pid_at};
use isotherm_pgcatalog::Backend;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// Most signals on their way to other nodes. Anyone who reaches the port can cause one.
const FORWARDS_MAX: usize = 32;
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// All sessions of a node.
pub(crate) struct Backends {
    host: Arc<dyn Host>,
    entries: Mutex<BTreeMap<i32, Entry>>,
    serial: AtomicU16,
    forwards: Semaphore,
}

struct Entry {
    user: String,
    database: String,
    secret: i32,
    /// Replaced when it fires, so that a late request does not hit the next statement.
    cancel: CancellationToken,
    terminate: CancellationToken,
}

/// Keeps one session registered until it is dropped.
pub(crate) struct BackendGuard {
    backends: Arc<Backends>,
    pid: i32,
    user: String,
    /// What a cancel request must contain.
    pub secret: i32,
    /// Fires when the session must end.
    pub terminate: CancellationToken,
}

impl Backends {
    pub fn new(host: Arc<dyn Host>) -> Arc<Self> {
        // A process id from before a restart should not name a new session.
        let serial = AtomicU16::new(rand::random());
        Arc::new(Self {
            host,
            entries: Mutex::default(),
            serial,
            forwards: Semaphore::new(FORWARDS_MAX),
        })
    }

    /// Registers a session. `None` if all process ids are in use.
    pub fn register(self: &Arc<Self>, user: &str, database: &str) -> Option<BackendGuard> {
        // This generator is cryptographically secure.
        let (secret, terminate) = (rand::random(), CancellationToken::new());
        let mut entries = self.entries.lock();
        let next = |_| pid_at(self.host.id(), self.serial.fetch_add(1, Ordering::Relaxed));
        let pid = (0..=u16::MAX).map(next).find(|pid| *pid != 0 && !entries.contains_key(pid))?;
        let entry = Entry {
            user: user.to_owned(),
            database: database.to_owned(),
            secret,
            cancel: CancellationToken::new(),
            terminate: terminate.clone(),
        };
        entries.insert(pid, entry);
        Some(BackendGuard { backends: self.clone(), pid, user: user.to_owned(), secret, terminate })
    }

    /// Delivers a signal to a session at this node. Returns whether the session is here, and the proof is right.
    pub fn deliver(&self, signal: &Signal) -> bool {
        let mut entries = self.entries.lock();
        let proven = entries.get_mut(&signal.pid).filter(|entry| match &signal.proof {
            Proof::Secret(secret) => *secret == entry.secret,
            Proof::User(user) => *user == entry.user,
        });
        let Some(entry) = proven else { return false };
        match signal.terminates {
            true => entry.terminate.cancel(),
            false => std::mem::take(&mut entry.cancel).cancel(),
        }
        true
    }

    /// Like [`Self::deliver`] for a session at any node.
    pub async fn send(&self, signal: Signal) -> bool {
        if self.deliver(&signal) {
            return true;
        }
        let forwarded = async {
            let _permit = self.forwards.acquire().await;
            self.host.forward(signal).await
        };
        tokio::time::timeout(FORWARD_TIMEOUT, forwarded).await.unwrap_or(false)
    }
}

impl BackendGuard {
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// A token that fires for a cancel request that arrives from now on.
    pub fn begin(&self) -> CancellationToken {
        self.backends.entries.lock()[&self.pid].cancel.child_token()
    }

    /// The sessions of the same user at this node, including this one.
    pub fn siblings(&self) -> Vec<Backend> {
        let entries = self.backends.entries.lock();
        let own = entries.iter().filter(|(_, entry)| entry.user == self.user);
        own.map(|(&pid, entry)| Backend {
            pid,
            user: entry.user.clone(),
            database: entry.database.clone(),
        })
        .collect()
    }

    /// Cancels the statement of a session of the same user at any node, or ends it. Returns whether it was found.
    pub async fn signal(&self, pid: i32, terminates: bool) -> bool {
        self.backends.send(Signal { pid, proof: Proof::User(self.user.clone()), terminates }).await
    }
}

impl Drop for BackendGuard {
    fn drop(&mut self) {
        self.backends.entries.lock().remove(&self.pid);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::future::BoxFuture;
    use isotherm_types::NodeId;

    /// A node, and the only other one that it reaches.
    struct Node(u64, Option<Arc<Backends>>);

    impl Host for Node {
        fn id(&self) -> NodeId {
            NodeId(self.0)
        }

        fn stream_idle(&self) -> Duration {
            Duration::MAX
        }

        fn started(&self) -> BoxFuture<'_, Result<(), &'static str>> {
            Box::pin(async { Ok(()) })
        }

        fn forward(&self, signal: Signal) -> BoxFuture<'_, bool> {
            let other = self.1.as_ref().filter(|other| signal.is_for(other.host.id()));
            Box::pin(async move { other.is_some_and(|other| other.deliver(&signal)) })
        }
    }

    #[tokio::test]
    async fn signal_needs_the_secret_or_the_same_user_and_spares_later_statements() {
        let far = Backends::new(Arc::new(Node(u64::MAX, None)));
        let near = Backends::new(Arc::new(Node(1, Some(far.clone()))));
        let target = far.register("ada", "d").unwrap();
        let [ada, bob] = ["ada", "bob"].map(|user| near.register(user, "d").unwrap());
        let (pid, running) = (target.pid(), target.begin());
        let cancel = |secret| Signal { pid, proof: Proof::Secret(secret), terminates: false };
        assert!(pid > 0 && !cancel(0).is_for(NodeId(1)));
        assert!(!near.send(cancel(!target.secret)).await && !bob.signal(pid, false).await);
        assert!(!running.is_cancelled());
        assert!(near.send(cancel(target.secret)).await && running.is_cancelled());
        assert!(!target.begin().is_cancelled() && !target.terminate.is_cancelled());
        assert!(ada.signal(pid, true).await && target.terminate.is_cancelled());
        drop(target);
        assert!(!ada.signal(pid, true).await);
        assert_eq!(
            ada.siblings().iter().map(|sibling| sibling.pid).collect::<Vec<_>>(),
            [ada.pid()]
        );
    }
}
