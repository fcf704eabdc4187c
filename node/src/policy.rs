//! Keeps the policy of the cluster on disk, so that a node that starts without the meta service knows which tokens are valid
//! and which certificates are revoked.

use isotherm_net::{Policy, is_secured};
use isotherm_storage::DataDir;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Keeps `policy.json` up to date. Does nothing in a cluster without certificates.
pub struct PolicyRecord {
    dir: Arc<DataDir>,
    written: Mutex<Option<BTreeMap<String, String>>>,
    is_failing: AtomicBool,
}

impl PolicyRecord {
    pub fn new(dir: Arc<DataDir>) -> Self {
        Self { dir, written: Mutex::default(), is_failing: AtomicBool::new(false) }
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

    /// Uses the policy in the current `settings` of the cluster, and stores it if it has changed.
    pub async fn update(&self, settings: &HashMap<String, String>) {
        if !is_secured() {
            return;
        }
        let policy = settings.iter().filter(|(name, _)| Policy::has_setting(name));
        let policy: BTreeMap<_, _> =
            policy.map(|(name, value)| (name.clone(), value.clone())).collect();
        Policy::parse(&policy).install();
        if self.written.lock().as_ref() == Some(&policy) {
            return;
        }
        let dir = self.dir.clone();
        let write = move || dir.set_policy(&policy).map(|()| policy);
        // An error means that the process is ending.
        let Ok(written) = isotherm_task::blocking(write).await else { return };
        if let (Err(error), false) =
            (&written, self.is_failing.swap(written.is_err(), Ordering::Relaxed))
        {
            tracing::warn!(%error, "the policy was not stored: a start without the meta service would use an older one");
        }
        *self.written.lock() = written.ok();
    }
}
