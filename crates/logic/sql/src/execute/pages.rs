//! The rows of a large input of a block, a page at a time.

use super::allowance::Allowance;
use super::run::Run;
use super::spool::Reader;
use super::workspace::{ComputedRows, Side, Workspace};
use crate::error::Result;
use crate::layout::JoinLayout;
use crate::planner::plan;
use crate::stages::{Block, Input};
use std::sync::Arc;

pub(super) struct Pages {
    /// Describes the rows, but has none.
    pub side: Side,
    origin: PageSource,
}

enum PageSource {
    Stored {
        run: Box<Run>,
        planned_from: Box<(Block, JoinLayout)>,
        /// Number of rows so far.
        taken: usize,
    },
    /// The spilled result of a stage.
    Stage(Arc<ComputedRows>, Reader),
}

impl Pages {
    /// The pages of a stored input, which `block` fetches.
    pub fn stored(
        input: &Input,
        (block, layout): (Block, JoinLayout),
        space: &mut Workspace,
    ) -> Result<Self> {
        let rows = ComputedRows { width: block.outputs.len() + 1, ..ComputedRows::default() };
        let side = space.side(input, rows.into(), block.outputs.iter().copied().zip(0..).collect());
        let run = Run::new(plan(&mut space.stages, &block, layout.clone())?).into();
        Ok(Self {
            side,
            origin: PageSource::Stored { run, planned_from: (block, layout).into(), taken: 0 },
        })
    }

    pub fn of_stage(mut side: Side) -> Self {
        Self { origin: PageSource::Stage(std::mem::take(&mut side.rows), Reader::new(0..1)), side }
    }

    /// The run that needs a read before there is another page, if any.
    pub fn reading(&self) -> Option<&Run> {
        match &self.origin {
            PageSource::Stored { run, .. } if run.next_read().is_some() => Some(run),
            _ => None,
        }
    }

    pub fn reading_mut(&mut self) -> Option<&mut Run> {
        if let PageSource::Stored { run, .. } = &mut self.origin { Some(run) } else { None }
    }

    /// The next page. `None` at the end, or if a [read](Self::reading) is needed.
    pub fn next(
        &mut self,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<ComputedRows>> {
        match &mut self.origin {
            PageSource::Stored { run, taken, .. } => {
                let mut page = ComputedRows { first: *taken, ..ComputedRows::default() };
                space.collect(run, &mut page, allowance)?;
                *taken = page.count();
                Ok((!page.all.is_empty()).then_some(page))
            }
            PageSource::Stage(rows, reader) => {
                let spool = rows.spilled.as_ref().expect("only a spilled result is large");
                space.read_page(spool, reader, allowance)
            }
        }
    }

    /// Begins again with the first page.
    pub fn rewind(&mut self, space: &mut Workspace) -> Result<()> {
        match &mut self.origin {
            PageSource::Stored { run, planned_from, taken } => {
                let (block, layout) = &**planned_from;
                (**run, *taken) = (Run::new(plan(&mut space.stages, block, layout.clone())?), 0);
            }
            PageSource::Stage(_, reader) => *reader = Reader::new(0..1),
        }
        Ok(())
    }

    /// Ends the reading, and keeps its scan report.
    pub fn retire(self, space: &mut Workspace) {
        if let PageSource::Stored { run, .. } = self.origin {
            space.retire(*run);
        }
    }
}
