//! Divides the rows of a large input by the hash of their key, in a temporary file.

use super::allowance::Allowance;
use super::pages::Pages;
use super::run::Run;
use super::spool::{BUCKETS, Spool};
use super::workspace::{ComputedRows, Side, Workspace};
use crate::error::Result;
use crate::graph::NodeId;
use isotherm_plan::Sink;
use isotherm_plan::join::class_hashes;

/// The rows of an input that meet its conditions, divided into buckets.
pub(super) struct Buckets {
    /// The position of the input in its block.
    pub at: usize,
    /// Describes the rows, but has none.
    pub side: Side,
    pub spool: Spool,
}

impl Buckets {
    pub fn count(&self) -> usize {
        self.side.bucketed_rows.unwrap_or(0)
    }
}

/// Fills [`Buckets`] from the pages of an input.
pub(super) struct BucketWriter {
    pub pages: Pages,
    /// Applies the conditions that the pages have not met yet.
    filter: Option<Run>,
    /// Computes the key. Its scan report is dropped, because the join computes the key again.
    key: Run,
    buckets: Buckets,
}

impl BucketWriter {
    pub fn new(
        (at, pages): (usize, Pages),
        key: NodeId,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Self> {
        let (mut side, mut filter) = (pages.side.clone(), None);
        if !side.conditions.is_empty() {
            filter = Some(space.projection(&side, side.columns.keys().copied().collect())?);
            side = side.filtered(ComputedRows::default());
        }
        side.bucketed_rows = Some(0);
        let key = space.projection(&side, vec![key])?;
        Ok(Self {
            pages,
            filter,
            key,
            buckets: Buckets { at, side, spool: Spool::new(allowance)? },
        })
    }

    /// Adds the pages that are available. Returns whether the input has ended.
    pub fn advance(&mut self, space: &mut Workspace, allowance: Allowance<'_>) -> Result<bool> {
        while let Some(mut page) = self.pages.next(space, allowance)? {
            if let Some(filter) = &mut self.filter {
                let accepted = space.project_page(filter, &page, allowance)?;
                space.bytes -= std::mem::replace(&mut page, accepted).bytes;
            }
            let before = self.buckets.spool.size_bytes();
            self.add(&page, space.size_bytes(), allowance)?;
            space.bytes -= page.bytes + before;
            space.hold(self.buckets.spool.size_bytes(), allowance)?;
        }
        Ok(self.pages.reading().is_none())
    }

    fn add(&mut self, page: &ComputedRows, held: usize, allowance: Allowance<'_>) -> Result<()> {
        let plan = &self.key.planned.plan;
        let Sink::Best(ranking) = &plan.sink else { unreachable!("it is a projection") };
        let progress = |usage| allowance.check_fold(held, 0, usage);
        let hashes = class_hashes(&plan.program, ranking.outputs[0], &page.all, &progress)?;
        let before = self.buckets.count();
        for ((row, hash), number) in page.all.iter().zip(hashes).zip(before..) {
            // Null has no partner anywhere, and can be the most frequent key.
            self.buckets
                .spool
                .push_row(hash.map_or(number, |hash| hash as usize) % BUCKETS, row)?;
        }
        self.buckets.side.bucketed_rows = Some(before + page.all.len());
        Ok(())
    }

    pub fn finish(mut self, space: &mut Workspace) -> Result<Buckets> {
        self.pages.retire(space);
        self.filter.into_iter().for_each(|run| space.retire(run));
        space.bytes -= self.buckets.spool.size_bytes();
        self.buckets.spool.flush()?;
        space.bytes += self.buckets.spool.size_bytes();
        Ok(self.buckets)
    }
}
