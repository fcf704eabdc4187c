//! Tells the meta service that rows have deadlines, before this node writes one. It then guards against a wrong clock.

use futures::future::BoxFuture;
use isotherm_proto::internal::SetSettingRequest;
use isotherm_transport::MetaLink;
use isotherm_types::settings::EXPIRY_IN_USE;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Mutex;

/// Whether the meta service has stored [`EXPIRY_IN_USE`].
pub struct ExpiryNotice {
    meta: Arc<MetaLink>,
    is_stored: AtomicBool,
    /// Lets many writes share one request.
    sending: Mutex<()>,
}

impl ExpiryNotice {
    pub fn new(meta: Arc<MetaLink>) -> Arc<Self> {
        Arc::new(Self { meta, is_stored: AtomicBool::new(false), sending: Mutex::new(()) })
    }

    /// What a write with a deadline has to wait for, if anything. The caller limits the time.
    pub fn pending(self: &Arc<Self>) -> Option<BoxFuture<'static, Result<(), String>>> {
        if self.is_stored.load(Ordering::Acquire) {
            return None;
        }
        let notice = self.clone();
        Some(Box::pin(async move { notice.send().await }))
    }

    /// Called when the connection ends: the meta service may return with an older copy of its state.
    pub fn forget(&self) {
        self.is_stored.store(false, Ordering::Release);
    }

    async fn send(&self) -> Result<(), String> {
        let _guard = self.sending.lock().await;
        if self.is_stored.load(Ordering::Acquire) {
            return Ok(());
        }
        let (name, value) = (EXPIRY_IN_USE.name.to_owned(), "true".to_owned());
        let mut leader = self.meta.leader().await.map_err(|e| e.to_string())?;
        let response = leader.set_setting(SetSettingRequest { name, value, expected: None }).await;
        let response = response.map_err(|status| {
            self.meta.forget_leader();
            status.message().to_owned()
        })?;
        self.meta.check(response.into_inner().error).map_err(|error| error.to_string())?;
        self.is_stored.store(true, Ordering::Release);
        Ok(())
    }
}
