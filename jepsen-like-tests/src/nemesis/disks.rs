//! Faults of disks: damaged files, errors, little space, slow syncs, and syncs that store nothing.

use std::path::Path;
use std::time::Duration;

use isotherm_testkit::{ActiveDiskFault, Ballast, DiskFault, Member, alarms_in, tail};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::file_damage::{damage_one_file, rot_one_table};
use super::repair::LAST_LINES;
use super::{Fault, FaultOutcome, Nemesis};

/// Duration of a slow or full disk.
const TROUBLE_MS: (u64, u64) = (3000, 7000);
/// Duration for which disks store nothing. The kernel writes unsynced data by itself after 5 to 30 seconds.
const LIES_MS: (u64, u64) = (2000, 4000);
/// Additional time of each sync of a slow disk.
const SYNC_DELAY: Duration = Duration::from_millis(500);
/// The failing write or sync is one of the next ones.
const NTH_MAX: u32 = 50;
/// Time for a write or sync to fail, and for the process to end after that.
const ERROR_MAX: Duration = Duration::from_secs(10);
/// Part of the disk below which a node refuses writes, and the part of that below which it refuses everything.
const RESERVE_DIVISOR: u64 = 20;
const LAST_RESERVE_DIVISOR: u64 = 4;
/// Free space that is left on a full disk, as a divisor of the reserve; the last one leaves nothing.
const LEFT_DIVISORS: [u64; 3] = [2, 8, u64::MAX];
/// What a node logs when it notices a full disk.
const FULL: [&str; 2] = ["disk nearly full", "disk full except"];

impl Nemesis<'_> {
    /// Injects a fault of a disk. Returns the disk with details.
    pub(super) async fn disturb_disks(
        &mut self,
        fault: Fault,
    ) -> anyhow::Result<(String, FaultOutcome)> {
        match fault {
            Fault::DiskFull => self.fill_disk().await,
            Fault::SlowDisk => self.slow_disk().await,
            Fault::DiskLies => self.lying_disks().await,
            _ => match self.next_suspect().await {
                Ok(member) if fault == Fault::Flip => self.damage_file(member).await,
                Ok(member) if fault == Fault::Rot => self.rot_table(member),
                Ok(member) => self.disk_error(member).await,
                Err(why) => Ok((String::new(), FaultOutcome::Skipped(why))),
            },
        }
    }

    /// Kills the node, damages one of its files and starts it again.
    async fn damage_file(&mut self, member: Member) -> anyhow::Result<(String, FaultOutcome)> {
        block_in_place(|| self.cluster.kill(&[member]))?;
        let data_dir = self.cluster.process(member).spec().data_dir.clone();
        let damage = damage_one_file(&data_dir, &mut self.rng)?;
        let after = self.start_suspect(member).await?;
        Ok(match damage {
            Some(damage) => (format!("{member}: {damage}; {after}"), FaultOutcome::Installed),
            None => (member.to_string(), FaultOutcome::Skipped("it has no files".to_owned())),
        })
    }

    /// Flips a bit in a table of the running node.
    fn rot_table(&mut self, member: Member) -> anyhow::Result<(String, FaultOutcome)> {
        let data_dir = self.cluster.process(member).spec().data_dir.clone();
        Ok(match rot_one_table(&data_dir, &mut self.rng) {
            Ok(Some(damage)) => (format!("{member}: {damage}"), FaultOutcome::Installed),
            Ok(None) => (member.to_string(), FaultOutcome::Skipped("it has no tables".to_owned())),
            // A compaction has just replaced the file.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                (member.to_string(), FaultOutcome::Skipped(error.to_string()))
            }
            Err(error) => return Err(error.into()),
        })
    }

    /// Lets one write or sync of the node fail. The disk also loses what was not synced, like a real one
    /// after an error: so a node that goes on, or that repeats the sync, loses data.
    async fn disk_error(&mut self, member: Member) -> anyhow::Result<(String, FaultOutcome)> {
        let nth = self.rng.u32(1..=NTH_MAX);
        let fault = match self.rng.u8(..3) {
            0 => DiskFault::LogSyncFails { nth },
            1 => DiskFault::LogWriteFails { nth },
            _ => DiskFault::TableSyncFails,
        };
        let active = match self.disturb(&[member], fault) {
            Ok(active) => active,
            Err(outcome) => return Ok((member.to_string(), outcome)),
        };
        let ended = self.cluster.process_mut(member).wait_ended(ERROR_MAX).await.is_ok();
        let failed = changed_calls(&active)?;
        block_in_place(|| drop(active));
        let target = format!("{member}: {fault:?}");
        if failed == 0 {
            let why = "the node did not write often enough".to_owned();
            return Ok((target, FaultOutcome::Skipped(why)));
        }
        if !ended && fault != DiskFault::TableSyncFails {
            self.crashes.push(format!("{member} went on after its log could not be written"));
        }
        if ended && !self.ended_by_disk(member) {
            self.record_crash(member);
        }
        block_in_place(|| self.cluster.power_loss(&[member]))?;
        let after = self.start_suspect(member).await?;
        let how = if ended { "ended" } else { "went on, was killed" };
        Ok((format!("{target}; {how}; {after}"), FaultOutcome::Installed))
    }

    /// Fills the disk of a node for a while. If its last reserve is taken, the process may end by design: the rows that
    /// wait for a flush can need more than is left.
    async fn fill_disk(&mut self) -> anyhow::Result<(String, FaultOutcome)> {
        let member = self.rng.choice(self.cluster.nodes()).expect("a cluster has nodes");
        let duration = self.millis(TROUBLE_MS);
        let process = self.cluster.process(member);
        let disk = process.spec().data_dir.parent().expect("a disk has a mount point").to_owned();
        let noticed = |log: &Path| -> anyhow::Result<usize> {
            let is_full = |line: &str| FULL.iter().any(|text| line.contains(text));
            Ok(alarms_in(log)?.iter().filter(|alarm| is_full(&alarm.line)).count())
        };
        let before = noticed(process.log())?;
        let reserve = Ballast::disk_size(&disk)? / RESERVE_DIVISOR;
        let left = reserve / self.rng.choice(LEFT_DIVISORS).expect("there are three");
        let ballast = Ballast::fill(&disk, left)?;
        sleep(duration).await;
        drop(ballast);
        let mut target =
            format!("{member}: {} KiB left for {} ms", left >> 10, duration.as_millis());
        if !self.cluster.process_mut(member).is_running()? {
            target.push_str("; ended");
            if left >= reserve / LAST_RESERVE_DIVISOR || !self.ended_without_space(member) {
                self.record_crash(member);
            }
            self.cluster.start_member(member)?;
        } else if noticed(self.cluster.process(member).log())? == before {
            let why = "the node did not notice it in time".to_owned();
            return Ok((target, FaultOutcome::Indeterminate(why)));
        }
        Ok((target, FaultOutcome::Installed))
    }

    async fn slow_disk(&mut self) -> anyhow::Result<(String, FaultOutcome)> {
        let member = self.rng.choice(self.cluster.nodes()).expect("a cluster has nodes");
        let duration = self.millis(TROUBLE_MS);
        let active = match self.disturb(&[member], DiskFault::SyncsTake(SYNC_DELAY)) {
            Ok(active) => active,
            Err(outcome) => return Ok((member.to_string(), outcome)),
        };
        sleep(duration).await;
        let (slow, ms) = (changed_calls(&active)?, SYNC_DELAY.as_millis());
        block_in_place(|| drop(active));
        let target = format!("{member}: {slow} syncs took {ms} ms longer");
        Ok((target, installed_if(slow > 0)))
    }

    /// The disks of all processes acknowledge syncs that they do not execute, until all lose power.
    async fn lying_disks(&mut self) -> anyhow::Result<(String, FaultOutcome)> {
        let (members, duration) = (self.cluster.members(), self.millis(LIES_MS));
        let active = match self.disturb(&members, DiskFault::SyncsDoNothing) {
            Ok(active) => active,
            Err(outcome) => return Ok((String::new(), outcome)),
        };
        sleep(duration).await;
        let forgotten = changed_calls(&active)?;
        // The faults end with the processes: a single real sync would store everything before it.
        block_in_place(|| self.cluster.power_loss(&members))?;
        block_in_place(|| drop(active));
        self.cluster.start_all()?;
        Ok((format!("{forgotten} syncs forgotten"), installed_if(forgotten > 0)))
    }

    pub(super) fn disturb(
        &self,
        members: &[Member],
        fault: DiskFault,
    ) -> Result<Vec<ActiveDiskFault>, FaultOutcome> {
        let inject = |member: &Member| self.cluster.disturb_disk(*member, fault);
        let active: anyhow::Result<_> = block_in_place(|| members.iter().map(inject).collect());
        active.map_err(|error| FaultOutcome::Skipped(format!("{error:#}")))
    }

    /// Whether `member` ended because its disk had no space left, as designed.
    fn ended_without_space(&self, member: Member) -> bool {
        tail(self.cluster.process(member).log(), LAST_LINES).contains("No space left")
    }
}

pub(super) fn changed_calls(active: &[ActiveDiskFault]) -> anyhow::Result<usize> {
    active.iter().map(|fault| Ok(fault.changed_calls()?)).sum()
}

fn installed_if(had_effect: bool) -> FaultOutcome {
    match had_effect {
        true => FaultOutcome::Installed,
        false => FaultOutcome::Skipped("nothing was synced".to_owned()),
    }
}
