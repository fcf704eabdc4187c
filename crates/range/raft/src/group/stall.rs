//! Transfers leadership away while the local disk does not respond (`disk_probe.rs`).

use super::applied::StateMachine;
use super::member::{Group, Leadership};
use super::method::GroupMethod;
use crate::disk_probe::{HangTime, LoneStall, PROBE_TIMEOUT, RETRY_EVERY, end_process};
use crate::metrics as names;
use crate::network::CampaignOrder;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Duration of a sync after which the disk counts as stalled.
const STALL_AFTER: Duration = Duration::from_secs(1);
/// Duration of a stall after which an operator has to act if no other member can lead.
const ALARM_AFTER: Duration = Duration::from_secs(10);
/// How long to wait for a healthy member whose log is complete.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

impl<M: StateMachine> Group<M> {
    /// Watches the disk until the member stops. If the disk does not respond for `limit` while the disks of
    /// most other members do, this aborts the process; without a limit it never does.
    pub async fn watch_disk(self: Arc<Self>, limit: Option<Duration>) {
        let stop = self.stop.clone();
        let (mut is_stalled, mut has_alarmed) = (false, false);
        let (mut lone_stall, mut disk) = (LoneStall::default(), HangTime::new(self.engine.clone()));
        while let Some(waited) = stop.run_until_cancelled(disk.next()).await {
            if waited < STALL_AFTER {
                lone_stall.clear();
                has_alarmed = false;
                if std::mem::take(&mut is_stalled) {
                    tracing::warn!("disk responds again");
                    metrics::gauge!(names::DISK_STALLED).set(0.0);
                }
                continue;
            }
            let others = self.others();
            let ms = waited.as_millis() as u64;
            if !std::mem::replace(&mut is_stalled, true) {
                metrics::gauge!(names::DISK_STALLED).set(1.0);
                match others.is_empty() {
                    // A short stall needs no operator, and no other member can lead.
                    true => tracing::warn!(ms, "disk does not respond"),
                    false => {
                        tracing::error!(ms, "disk does not respond, transferring leadership away");
                    }
                }
            }
            if others.is_empty()
                && waited >= ALARM_AFTER
                && !std::mem::replace(&mut has_alarmed, true)
            {
                tracing::error!(ms, "disk does not respond, and no other member can lead");
            }
            let probe = stop.run_until_cancelled(self.healthy(&others));
            let Some(healthy) = probe.await else { return };
            if !healthy.is_empty() && disk.outlasts_others(STALL_AFTER).await {
                self.transfer_to_healthy(&healthy).await;
            }
            let waited = disk.now();
            let probed = (others.len(), healthy.len());
            if limit.is_some_and(|l| lone_stall.observe(probed, waited, l, Instant::now())) {
                end_process(waited);
            }
            if stop.run_until_cancelled(tokio::time::sleep(RETRY_EVERY)).await.is_none() {
                return;
            }
        }
    }

    fn others(&self) -> Vec<u64> {
        let Ok(instance) = self.running() else { return Vec::new() };
        let status = instance.status();
        let voters = status.membership().voter_ids();
        voters.filter(|id| *id != self.member.get()).collect()
    }

    /// Probes the disks of `others`. Returns the members whose disks respond.
    async fn healthy(&self, others: &[u64]) -> BTreeSet<u64> {
        let probe = |member: u64| async move {
            let response =
                self.call_member(member, GroupMethod::Probe, Bytes::new(), PROBE_TIMEOUT);
            response.await.is_ok().then_some(member)
        };
        let responses = futures::future::join_all(others.iter().copied().map(probe)).await;
        responses.into_iter().flatten().collect()
    }

    /// If this member leads, transfers leadership to a healthy member whose log is complete. From then on
    /// this member reports that it does not lead in this term: its consensus instance may wait for the disk,
    /// and openraft does nothing more in a term after it was told to transfer leadership.
    async fn transfer_to_healthy(&self, healthy: &BTreeSet<u64>) {
        let Ok(instance) = self.running() else { return };
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        let (term, target) = loop {
            let found = {
                let status = instance.status();
                if !status.is_leader() {
                    return;
                }
                let matched = status.replication().into_iter().flatten();
                let has_all = |last: Option<u64>| last >= status.last_log_index();
                let target = matched
                    .filter(|(id, last)| {
                        healthy.contains(id) && has_all(last.as_ref().map(|last| last.index))
                    })
                    .map(|(id, _)| *id)
                    .next();
                target.map(|target| (status.term(), target))
            };
            match found {
                Some(found) => break found,
                None if Instant::now() >= deadline => return,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        if self.yielded_term.load(Ordering::Acquire) == term {
            // openraft sends its order to take over only once. The target may have missed it, so it is told
            // to campaign.
            let order = CampaignOrder { term }.encode();
            let _ = self.call_member(target, GroupMethod::Campaign, order, PROBE_TIMEOUT).await;
            return;
        }
        if !self.hand_over(&instance, target).await {
            return;
        }
        tracing::info!(to = target, "leadership transferred away, the disk does not respond");
        self.yielded_term.store(term, Ordering::Release);
        self.leadership.send_if_modified(|leadership| {
            let leads = leadership.is_leader && leadership.term == term;
            if leads {
                *leadership = Leadership { term, leader: None, is_leader: false };
            }
            leads
        });
    }
}
