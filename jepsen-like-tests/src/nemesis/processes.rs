//! Faults that stop processes: kills, pauses and power losses.

use std::time::Instant;

use fastrand::Rng;
use isotherm_testkit::Member;
use isotherm_types::RaftTiming;
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::{Fault, Nemesis};

/// Time until a killed process is started again.
const DOWN_MS: (u64, u64) = (200, 2500);
/// Duration of a long pause: longer than any lease and election.
const PAUSE_MS: (u64, u64) = (2000, 6000);

impl Nemesis<'_> {
    /// Stops processes for a while. Returns their names and the duration.
    pub(super) async fn stop_processes(
        &mut self,
        fault: Fault,
        end: Instant,
    ) -> anyhow::Result<String> {
        let members = self.targets_of(fault);
        let duration = match fault {
            Fault::Pause => self.pause_ms(&members),
            _ => DOWN_MS,
        };
        let duration = self.millis(duration).min(end.saturating_duration_since(Instant::now()));
        match fault {
            Fault::Pause => {
                for member in &members {
                    self.cluster.process_mut(*member).pause()?;
                }
            }
            Fault::PowerLoss | Fault::PowerLossAll => {
                block_in_place(|| self.cluster.power_loss(&members))?;
            }
            _ => block_in_place(|| self.cluster.kill(&members))?,
        }
        sleep(duration).await;
        for member in &members {
            if fault == Fault::Pause {
                self.cluster.process_mut(*member).resume()?;
            } else {
                self.cluster.start_member(*member)?;
            }
        }
        let names: Vec<String> = members.iter().map(Member::to_string).collect();
        Ok(format!("{} for {} ms", names.join(" "), duration.as_millis()))
    }

    /// Shortest and longest duration of a pause. Half of the pauses end soon after the lease of the paused
    /// process: from the moment on at which another leader can accept writes, and while clients still wait for
    /// the paused one.
    fn pause_ms(&mut self, members: &[Member]) -> (u64, u64) {
        if self.rng.bool() {
            return PAUSE_MS;
        }
        let timing = match members.first() {
            Some(Member::Meta(_)) => RaftTiming::META,
            _ => RaftTiming::FAST.shortened(),
        };
        (timing.election_max_ms, timing.election_max_ms * 5 / 3)
    }

    fn targets_of(&mut self, fault: Fault) -> Vec<Member> {
        let one = |rng: &mut Rng, mut from: Vec<Member>| {
            rng.shuffle(&mut from);
            from.truncate(1);
            from
        };
        match fault {
            Fault::MetaKill => one(&mut self.rng, self.cluster.metas()),
            Fault::KillAll | Fault::PowerLossAll => self.cluster.members(),
            // One, some or all processes, including the meta service.
            Fault::PowerLoss => {
                let mut members = self.cluster.members();
                self.rng.shuffle(&mut members);
                members.truncate(self.rng.usize(1..=members.len()));
                members
            }
            // The only member of a meta service cannot be replaced by others.
            _ if self.cluster.metas().len() == 1 => one(&mut self.rng, self.cluster.nodes()),
            _ => one(&mut self.rng, self.cluster.members()),
        }
    }
}
