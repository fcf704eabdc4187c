//! Keeps the policy of the cluster on disk, so that a node that starts without the meta service knows which tokens are valid
//! and which certificates are revoked.

use isotherm_net::{Policy, is_secured};
use isotherm_storage::DataDir;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Keeps `policy.json` up to date. Does nothing in a cluster without certificates.
pub struct PolicyRecord {
    dir: Arc<DataDir>,
    /// Whether the last policy was installed and stored.
    is_current: AtomicBool,
    is_failing: AtomicBool,
}

impl PolicyRecord {
    pub fn new(dir: Arc<DataDir>) -> Self {
        Self { dir, is_current: AtomicBool::new(false), is_failing: AtomicBool::new(false) }
    }

    /// Uses the policy that is stored in `dir`. Only for a start without the meta service, because it may be old.
    pub fn install_stored(dir: &DataDir) {
        if !is_secured() {
            return;
        }
        match dir.policy() {
            Ok(Some(settings)) => Policy::parse(&settings).install(),
            Ok(None) => tracing::warn!(
                "no policy is stored: users are refused until the meta service responds"
            ),
            Err(error) => {
                tracing::warn!(%error, "the policy is unreadable: users are refused until the meta service responds")
            }
        }
    }

    /// Uses and stores the `policy` of the cluster. `has_changed`: since the last call.
    pub async fn update(&self, policy: &BTreeMap<String, String>, has_changed: bool) {
        if !is_secured() {
            return;
        }
        if !has_changed && self.is_current.load(Ordering::Relaxed) {
            Policy::drop_expired();
            return;
        }
        self.is_current.store(false, Ordering::Relaxed);
        let (dir, policy) = (self.dir.clone(), policy.clone());
        let write = move || {
            Policy::parse(&policy).install();
            dir.set_policy(&policy)
        };
        // An error means that the process is ending.
        let Ok(written) = isotherm_task::blocking(write).await else { return };
        if let (Err(error), false) =
            (&written, self.is_failing.swap(written.is_err(), Ordering::Relaxed))
        {
            tracing::warn!(%error, "the policy was not stored: a start without the meta service would use an older one");
        }
        self.is_current.store(written.is_ok(), Ordering::Relaxed);
    }
}
