//! A join whose small tables do not fit into a plan. The coordinator keeps them, and joins the large one page by page.

use super::allowance::Allowance;
use super::run::Run;
use super::workspace::{Rows, Workspace};
use crate::error::Result;
use crate::layout::Layout;
use crate::planner::plan;
use crate::stages::Block;
use isotherm_plan::Partial;
use isotherm_types::KeyRange;
use std::mem::take;

pub(super) struct InParts {
    /// Gives the rows of the large table.
    pub fetch: Run,
    /// What that is planned from.
    fetched: (Block, Layout),
    /// Takes them as computed rows.
    pub join: Run,
    merged: Partial,
    /// Number of the rows that were joined.
    rows: usize,
    /// Memory of the statement without `merged` and the current page.
    held: usize,
}

impl InParts {
    pub fn new(fetched: (Block, Layout), join: Run, space: &mut Workspace) -> Result<Self> {
        let fetch = Run::new(plan(&mut space.stages, &fetched.0, fetched.1.clone())?);
        Ok(Self { fetch, fetched, join, merged: Partial::default(), rows: 0, held: space.bytes })
    }

    /// Joins what was fetched. Returns whether the join has ended; if not, a read is needed.
    pub fn advance(&mut self, space: &mut Workspace, allowance: Allowance<'_>) -> Result<bool> {
        while let Some((join, _)) = self.join.next_read() {
            let mut page = Rows { first: self.rows, ..Rows::default() };
            space.collect(&mut self.fetch, &mut page, allowance)?;
            self.rows += page.all.len();
            self.merged.merge(space.fold(join, &page, allowance)?, join)?;
            space.bytes = self.held;
            if self.fetch.next_read().is_some() {
                return space.hold(self.merged.size_bytes(), allowance).map(|()| false);
            }
            let all = take(&mut self.merged);
            self.join.accept(&KeyRange::all(), all, space.size_bytes(), allowance)?;
            if self.join.next_read().is_some() {
                // The rows have shown that they need another order.
                let (block, layout) = &self.fetched;
                (self.fetch, self.rows) =
                    (Run::new(plan(&mut space.stages, block, layout.clone())?), 0);
            }
        }
        Ok(true)
    }
}
