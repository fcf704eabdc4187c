//! Keeps the members of a client current. With cached routes it needs no member for a long time, and would not know where to
//! turn once the machines that it began with are lost.

use super::search::table_of;
use super::{MEMBERS_TIMEOUT, MetaLink};
use isotherm_proto::internal::MembersRequest;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

const REFRESH_AFTER: Duration = Duration::from_secs(2);

/// Allows the next refresh when it is dropped, also with its runtime.
struct Scheduled(Weak<MetaLink>);

impl Drop for Scheduled {
    fn drop(&mut self) {
        if let Some(link) = self.0.upgrade() {
            link.is_refresh_scheduled.store(false, Ordering::Relaxed);
        }
    }
}

impl MetaLink {
    /// Asks for the members in the background, within two seconds. Further calls until then only read a flag.
    pub fn refresh_members_soon(self: &Arc<Self>) {
        let flag = &self.is_refresh_scheduled;
        if flag.load(Ordering::Relaxed) || flag.swap(true, Ordering::Relaxed) {
            return;
        }
        let scheduled = Scheduled(Arc::downgrade(self));
        let Ok(runtime) = Handle::try_current() else { return };
        runtime.spawn(async move {
            sleep(REFRESH_AFTER).await;
            let link = scheduled.0.upgrade();
            drop(scheduled);
            if let Some(link) = link {
                link.refresh_members().await;
            }
        });
    }

    /// Not through [`Self::ask`], whose record of troubles explains the requests of callers.
    async fn refresh_members(&self) {
        // Only a request of a caller chooses the cluster.
        if self.cluster() == 0 {
            return;
        }
        let Ok(mut leader) = self.leader().await else { return };
        let asked = timeout(MEMBERS_TIMEOUT, leader.members(MembersRequest {})).await;
        match asked {
            Ok(Ok(response)) if response.get_ref().cluster_id == self.cluster() => {
                self.state.lock().waits_for_clock = response.get_ref().waits_for_clock;
                self.set_members(table_of(response.get_ref()));
            }
            _ => self.forget_leader(),
        }
    }
}
