//! A block that the leaders cannot run, and whose largest input does not fit into memory. The coordinator keeps the other inputs,
//! and joins that one page by page.

use super::allowance::Allowance;
use super::joins::Joiner;
use super::pages::Pages;
use super::run::Run;
use super::workspace::{ComputedRows, Side, Workspace};
use crate::error::Result;
use crate::graph::Sources;
use crate::layout::Probed;
use crate::planner::plan;
use crate::stages::Block;
use isotherm_plan::Partial;
use isotherm_plan::join::Join;
use isotherm_types::KeyRange;

pub(super) struct InParts {
    pub pages: Pages,
    /// The join, which takes the pages as computed rows.
    pub join: Run,
}

impl InParts {
    /// `pages` reads the input `at`, and `sides` has the other inputs.
    pub fn new(
        block: &Block,
        (at, pages): (usize, Pages),
        sides: Vec<Side>,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Self> {
        space.note(format!("the coordinator read {} in parts", pages.side.name));
        let (join, _) = space.plan_for_pages(block, (at, &pages.side), sides, allowance)?;
        Ok(Self { pages, join })
    }

    /// Joins what was fetched. Returns whether the join has ended; if not, a read is needed.
    pub fn advance(&mut self, space: &mut Workspace, allowance: Allowance<'_>) -> Result<bool> {
        while self.join.next_read().is_some() {
            while let Some(page) = self.pages.next(space, allowance)? {
                space.join_page(&mut self.join, page, allowance)?;
            }
            if self.pages.reading().is_some() {
                return Ok(false);
            }
            if !space.end_pages(&mut self.join, allowance)? {
                self.pages.rewind(space)?;
            }
        }
        Ok(true)
    }
}

impl Workspace {
    /// Plans the join of pages of the input `at` with the other `sides`. Also returns the sources of each join in that plan.
    pub fn plan_for_pages(
        &mut self,
        block: &Block,
        (at, probed): (usize, &Side),
        sides: Vec<Side>,
        allowance: Allowance<'_>,
    ) -> Result<(Run, Vec<Sources>)> {
        let joiner = Joiner::new(self, block.conditions.clone(), allowance);
        let mut layout = joiner.for_leaders(block, (at, probed.conditions.clone()), sides)?;
        layout.probed = Probed::Kept(probed.columns.clone());
        let sources = layout.lookups.iter().map(|lookup| lookup.sources).collect();
        let run = Run::new(plan(&mut self.stages, block, layout)?);
        // The plan has its own copy of what it needs of the other tables.
        let tables = run.planned.plan.joins.iter().map(Join::size_bytes);
        self.bytes = self.results.iter().map(|rows| rows.bytes).chain(tables).sum();
        Ok((run, sources))
    }

    /// Joins one page. The memory of the `run` is charged to the workspace until [`Self::end_pages`].
    pub fn join_page(
        &mut self,
        run: &mut Run,
        page: ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        let partial = self.fold(&run.planned.plan, &page, allowance)?;
        self.bytes -= page.bytes + run.size_bytes();
        run.add(partial, allowance)?;
        self.hold(run.size_bytes(), allowance)
    }

    /// Returns whether the `run` has its result. If not, the rows have turned out to need another order, and all pages have
    /// to be joined again.
    pub fn end_pages(&mut self, run: &mut Run, allowance: Allowance<'_>) -> Result<bool> {
        self.bytes -= run.size_bytes();
        run.accept(&KeyRange::all(), Partial::default(), self.size_bytes(), allowance)?;
        Ok(run.next_read().is_none())
    }
}
