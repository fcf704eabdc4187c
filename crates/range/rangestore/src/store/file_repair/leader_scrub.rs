//! A leader reads all of its copy before it lets a damaged follower delete its rows (ADR 0068).

use crate::replica::{CopyScrub, CopyState, Replica};
use crate::store::Store;
use crate::store::scrub::Scrubber;
use isotherm_pacer::Class;
use isotherm_task::guarded;
use isotherm_types::{Key, KeyRange};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time for which a complete scrub counts. The follower repeats its question much sooner.
const VALID_FOR: Duration = Duration::from_secs(30);

impl Store {
    /// Answers [`StoreMethod::CheckCopy`](crate::context::StoreMethod::CheckCopy). A leader counts only as intact until it has
    /// scrubbed its copy, which it begins if that covers the sender's span. That span ends at `sender_end`.
    pub(in crate::store) async fn check_copy(
        self: &Arc<Self>,
        replica: Arc<Replica>,
        sender_end: Option<&[u8]>,
    ) -> CopyState {
        let state = replica.copy_state().await;
        if state != CopyState::IntactLeader {
            return state;
        }
        let descriptor = replica.descriptor();
        let (span, version) = (&descriptor.span, descriptor.epoch.version);
        // A sender that has missed a split also has rows of other ranges, which this scrub would not read.
        let is_covered = sender_end.is_some_and(|end| {
            let asked = KeyRange::new(span.start().clone(), Key::copy_from_slice(end));
            asked.is_ok_and(|asked| span.covers(&asked))
        });
        if !is_covered {
            return CopyState::Intact;
        }
        let mut scrub = replica.copy_scrub();
        match *scrub {
            CopyScrub::Passed { at, of_version }
                if of_version == version && at.elapsed() < VALID_FOR =>
            {
                return CopyState::IntactLeader;
            }
            CopyScrub::Running => {}
            _ => {
                *scrub = CopyScrub::Running;
                let (store, replica) = (self.clone(), replica.clone());
                self.ctx.tasks.spawn(guarded("scrub of a leader", async move {
                    let read =
                        store.ctx.stop.run_until_cancelled(store.reads_all_of(&replica)).await;
                    *replica.copy_scrub() = match read {
                        Some(true) => CopyScrub::Passed { at: Instant::now(), of_version: version },
                        _ => CopyScrub::NotRun,
                    };
                }));
            }
        }
        CopyState::Intact
    }

    /// Whether everything that a snapshot of `replica` would contain can be read. Damage marks the replica.
    async fn reads_all_of(&self, replica: &Arc<Replica>) -> bool {
        if !Scrubber::new(&self.ctx, &self.replicas).scrub(replica).await.is_complete {
            return false;
        }
        let (data, replica) = (self.ctx.data.clone(), replica.clone());
        let read_records = move || {
            let Some(needed) = replica.needed_results() else { return false };
            let snapshot = data.snapshot();
            let mut rows = needed.of.iter().flat_map(|of| snapshot.dedup_rows(*of, needed.floor));
            let read = rows.try_for_each(|row| row.map(drop));
            read.inspect_err(|error| replica.disk_failed(error)).is_ok()
        };
        self.ctx.pacer.account(Class::Scrubs).run(read_records).await.unwrap_or(false)
    }
}
