//! Results of stages that have moved to a temporary file, and are read page by page.

use super::allowance::Allowance;
use super::run::Run;
use super::spool::{Reader, Spool};
use super::workspace::{ComputedRows, Side, Workspace};
use crate::error::Result;
use crate::stages::StageKind;
use std::ops::Range;

/// The memory of the rows that are read at once.
const PAGE_BYTES: usize = 2 << 20;

impl Workspace {
    /// Moves the rows that a run has produced so far to the result of the current stage.
    pub fn collect_result(
        &mut self,
        run: &mut Run,
        rows: &mut ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        while run.has_rows() {
            run.take_rows()?.into_iter().try_for_each(|row| self.push(rows, row, allowance))?;
            self.spill(rows, allowance)?;
        }
        Ok(())
    }

    /// Moves the result of the current stage to its file, if it is large.
    pub fn spill(&mut self, rows: &mut ComputedRows, allowance: Allowance<'_>) -> Result<()> {
        let is_of_windows = |work: &StageKind| matches!(work, StageKind::Windows { input, .. } if *input == self.results.len());
        match self.stages.list.iter().any(|stage| is_of_windows(&stage.work)) {
            true => Ok(()),
            false => self.spill_rows(rows, allowance),
        }
    }

    /// The `side` without the rows that fail its conditions. The remaining rows may fit into memory.
    pub fn filter_spilled(&mut self, side: &Side, allowance: Allowance<'_>) -> Result<Side> {
        let (mut filter, mut rows) = (
            self.projection(side, side.columns.keys().copied().collect())?,
            ComputedRows::default(),
        );
        self.for_pages(&side.rows, allowance, |space, page| {
            filter.pass_on(space.fold(&filter.planned.plan, page, allowance)?.into_page());
            space.collect(&mut filter, &mut rows, allowance)?;
            space.spill_rows(&mut rows, allowance)
        })?;
        self.retire(filter);
        Ok(side.filtered(rows))
    }

    fn spill_rows(&mut self, rows: &mut ComputedRows, allowance: Allowance<'_>) -> Result<()> {
        if rows.spilled.is_none() && rows.all.len() > 1 && allowance.spills(rows.bytes) {
            rows.spilled = Some(Spool::new(allowance)?);
        }
        let Some(spool) = &mut rows.spilled else { return Ok(()) };
        rows.first += rows.all.len();
        std::mem::take(&mut rows.all).iter().try_for_each(|row| spool.push_row(0, row))?;
        spool.flush()?;
        self.bytes -= std::mem::replace(&mut rows.bytes, spool.size_bytes());
        self.hold(rows.bytes, allowance)
    }

    /// The next page, or `None` at the end. The caller has to release the memory of the page.
    pub fn read_page(
        &mut self,
        spool: &Spool,
        reader: &mut Reader,
        allowance: Allowance<'_>,
    ) -> Result<Option<ComputedRows>> {
        let mut page = ComputedRows::default();
        while page.bytes < PAGE_BYTES
            && let Some(row) = reader.next_row(spool)?
        {
            self.keep(&mut page, row, allowance)?;
        }
        Ok((!page.all.is_empty()).then_some(page))
    }

    pub fn read_all(
        &mut self,
        spool: &Spool,
        lists: Range<usize>,
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let (mut rows, mut reader) = (ComputedRows::default(), Reader::new(lists));
        while let Some(row) = reader.next_row(spool)? {
            self.keep(&mut rows, row, allowance)?;
        }
        Ok(rows)
    }

    /// Calls `each` with all `rows`, in one page or in several.
    pub fn for_pages(
        &mut self,
        rows: &ComputedRows,
        allowance: Allowance<'_>,
        mut each: impl FnMut(&mut Self, &ComputedRows) -> Result<()>,
    ) -> Result<()> {
        let Some(spool) = &rows.spilled else { return each(self, rows) };
        let mut reader = Reader::new(0..1);
        while let Some(page) = self.read_page(spool, &mut reader, allowance)? {
            each(self, &page)?;
            self.bytes -= page.bytes;
        }
        Ok(())
    }
}
