//! The groups or the sorted rows of a plan that have moved to a temporary file.
//!
//! Sorted rows are written as runs. Groups go to buckets by their keys, and each bucket becomes a run when all rows have arrived.

use super::allowance::Allowance;
use super::merge::{Merge, write_run};
use super::spool::{BUCKETS, Reader, Spool};
use crate::error::Result;
use isotherm_plan::{Finish, GroupCheck, Partial, Plan, ScanReport, Sink, Usage};

/// Groups are written in records of this size. A single group can exceed the limit on a decoded partial.
const RECORD_BYTES: usize = 1 << 20;

pub(super) struct Overflow(Spool);

impl Overflow {
    pub fn new(allowance: Allowance<'_>) -> Result<Self> {
        Spool::new(allowance).map(Self)
    }

    /// Whether the partials of a plan can spill.
    pub fn takes(plan: &Plan) -> bool {
        match &plan.sink {
            Sink::Groups { keys, .. } => !keys.is_empty(),
            Sink::Best(_) => true,
            Sink::Firsts { .. } | Sink::Page { .. } => false,
        }
    }

    /// Moves the groups or rows of a partial to the file, and leaves its scan report.
    pub fn add(&mut self, partial: &mut Partial, plan: &Plan) -> Result<()> {
        if let Sink::Best(_) = plan.sink {
            return write_run(&mut self.0, partial);
        }
        for (bucket, groups) in
            partial.take_groups(BUCKETS).enumerate().filter(|own| !own.1.is_empty())
        {
            for part in groups.split(RECORD_BYTES, plan)? {
                let encoded = part.encode()?;
                self.0.push(bucket, |out| out.extend(encoded))?;
            }
        }
        self.0.flush()
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.0.size_bytes()
    }

    /// The rows of a plan without groups.
    pub fn into_sorted(self, limit: u64) -> Result<Merge> {
        Merge::new(self.0, limit)
    }

    /// Calls `each` with the merged groups of every bucket. The statement holds `held` further bytes.
    fn for_buckets(
        &self,
        plan: &Plan,
        (held, allowance): (usize, Allowance<'_>),
        mut each: impl FnMut(&Partial, usize) -> Result<()>,
    ) -> Result<()> {
        for bucket in (0..self.0.lists()).filter(|bucket| self.0.records(*bucket) > 0) {
            let (mut reader, mut groups) = (Reader::new(bucket..bucket + 1), Partial::default());
            groups.allow(allowance.bytes_max);
            while reader.advance(&self.0)? {
                groups.merge(Partial::decode(reader.record(), plan)?, plan)?;
                allowance.admit(held + groups.size_bytes(), 0)?;
            }
            each(&groups, held + groups.size_bytes())?;
        }
        Ok(())
    }

    /// Like [`Finish::run`]. Diagnostics on the groups are added to the `report` of the plan.
    pub fn finish(
        self,
        (plan, finish): (&Plan, &mut Finish),
        report: &mut ScanReport,
        held: usize,
        allowance: Allowance<'_>,
    ) -> Result<(Merge, ScanReport)> {
        let (mut group_check, held) = (GroupCheck::new(plan)?, held + self.size_bytes());
        let mut are_groups_checked = false;
        let (runs, own) = loop {
            let (mut runs, mut own) = (Spool::new(allowance)?, ScanReport::default());
            self.for_buckets(plan, (held, allowance), |groups, held| {
                let held = held + group_check.size_bytes();
                if !are_groups_checked {
                    group_check.add(groups, &|| (allowance.admits)(held))?;
                }
                let progress =
                    |usage: Usage| allowance.admit(held + usage.kept_bytes, usage.batch_bytes);
                let mut sorted = finish.sort(plan, groups, &progress)?;
                write_run(&mut runs, &mut sorted)?;
                own.merge(sorted.into_report());
                Ok(())
            })?;
            if !finish.revise(&own.diagnostics) {
                break (runs, own);
            }
            are_groups_checked = true;
        };
        if group_check.needs_comparison() {
            self.for_buckets(
                plan,
                (held + group_check.size_bytes(), allowance),
                |groups, held| Ok(group_check.compare(groups, &|| (allowance.admits)(held))?),
            )?;
        }
        // The group check stops without an error if the statement is cancelled, so that is tested here.
        allowance.admit(held, 0)?;
        group_check.finish(plan, report)?;
        Ok((Merge::new(runs, finish.ranking.limit)?, own))
    }
}
