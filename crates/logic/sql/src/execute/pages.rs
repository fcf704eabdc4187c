//! The rows of a large input of a block, a page at a time.

use super::allowance::Allowance;
use super::run::Run;
use super::spool::Reader;
use super::workspace::{Rows, Side, Workspace};
use crate::error::Result;
use crate::layout::Layout;
use crate::planner::plan;
use crate::stages::{Block, Input};
use std::sync::Arc;

pub(super) struct Pages {
    /// Describes the rows, but has none.
    pub side: Side,
    origin: Origin,
}

enum Origin {
    Stored {
        run: Box<Run>,
        planned_from: Box<(Block, Layout)>,
        /// Number of rows so far.
        taken: usize,
    },
    /// The spilled result of a stage.
    Stage(Arc<Rows>, Reader),
}

impl Pages {
    /// The rows of a stored input that this block fetches.
    pub fn stored(
        input: &Input,
        (block, layout): (Block, Layout),
        space: &mut Workspace,
    ) -> Result<Self> {
        let rows = Rows { width: block.outputs.len() + 1, ..Rows::default() };
        let side = space.side(input, rows.into(), block.outputs.iter().copied().zip(0..).collect());
        let run = Run::new(plan(&mut space.stages, &block, layout.clone())?).into();
        Ok(Self {
            side,
            origin: Origin::Stored { run, planned_from: (block, layout).into(), taken: 0 },
        })
    }

    pub fn of_stage(mut side: Side) -> Self {
        Self { origin: Origin::Stage(std::mem::take(&mut side.rows), Reader::new(0..1)), side }
    }

    /// What has to read before there is another page, if anything.
    pub fn reading(&self) -> Option<&Run> {
        match &self.origin {
            Origin::Stored { run, .. } if run.next_read().is_some() => Some(run),
            _ => None,
        }
    }

    pub fn reading_mut(&mut self) -> Option<&mut Run> {
        if let Origin::Stored { run, .. } = &mut self.origin { Some(run) } else { None }
    }

    /// `None` at the end, or if a [read](Self::reading) is needed.
    pub fn next(
        &mut self,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<Rows>> {
        match &mut self.origin {
            Origin::Stored { run, taken, .. } => {
                let mut page = Rows { first: *taken, ..Rows::default() };
                space.collect(run, &mut page, allowance)?;
                *taken = page.count();
                Ok((!page.all.is_empty()).then_some(page))
            }
            Origin::Stage(rows, reader) => {
                let spool = rows.spilled.as_ref().expect("only a spilled result is large");
                space.read_page(spool, reader, allowance)
            }
        }
    }

    /// Begins again with the first page.
    pub fn rewind(&mut self, space: &mut Workspace) -> Result<()> {
        match &mut self.origin {
            Origin::Stored { run, planned_from, taken } => {
                let (block, layout) = &**planned_from;
                (**run, *taken) = (Run::new(plan(&mut space.stages, block, layout.clone())?), 0);
            }
            Origin::Stage(_, reader) => *reader = Reader::new(0..1),
        }
        Ok(())
    }

    /// Keeps the scan report of its reads.
    pub fn retire(self, space: &mut Workspace) {
        if let Origin::Stored { run, .. } = self.origin {
            space.retire(*run);
        }
    }
}
