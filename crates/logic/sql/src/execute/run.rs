//! A running plan: which reads it needs, and the rows that they give.

use super::allowance::Allowance;
use super::merge::Merge;
use super::overflow::Overflow;
use crate::diagnostics::Reviewed;
use crate::error::Result;
use crate::planner::{Pass, Planned};
use crate::span_set::SpanSet;
use isotherm_plan::expr::ExprId;
use isotherm_plan::sink::decode_row;
use isotherm_plan::value::Value;
use isotherm_plan::{Fold, Page, Partial, Plan, ScanReport, Sink, Usage};
use isotherm_types::KeyRange;
use isotherm_types::limits::SQL_PAGE_BYTES;
use std::collections::{BTreeSet, VecDeque};

/// Upper bound of what a value takes in a message beside its text.
const VALUE_BYTES: usize = 16;
/// Unloaded rows return in small pages, because their reader keeps each for long.
const RELOADED_BYTES: usize = 32 << 10;
/// Above this number of returned groups, the memory of their sorted rows is counted too. They take up to twice the memory of
/// the groups.
const SORTED_GROUPS_FEW: u64 = 10_000;
/// Number of spilled rows that `OFFSET` skips between two checks of the allowance.
const SKIPPED_ROWS_MAX: u64 = 1024;

pub(super) struct Run {
    pub planned: Planned,
    /// One for each pass so far.
    pub passed: Vec<PassStats>,
    /// The partials of the earlier passes or pages.
    merged: Option<Partial>,
    /// The partials that have spilled to a file.
    overflow: Option<Overflow>,
    is_done: bool,
    rows: VecDeque<Box<[u8]>>,
    /// Returns the rows after a spill.
    merge: Option<Merge>,
    /// Number of rows that were unloaded, and that the caller keeps.
    unloaded: usize,
    columns: usize,
    pub of_rows: ScanReport,
    pub of_groups: ScanReport,
    /// The columns whose invalid values are counted in the returned rows, because no other part has done it.
    unchecked: Vec<(usize, ExprId)>,
}

/// What was read of one table.
pub(super) struct PassStats {
    /// The keys that were not read yet.
    pub left: Option<KeyRange>,
    pub rows: u64,
    /// The fields that at least one row has.
    pub seen: BTreeSet<usize>,
}

impl Run {
    pub fn new(planned: Planned) -> Self {
        let (outputs, mut order): (_, Vec<_>) = match (&planned.finish, &planned.plan.sink) {
            (Some((finish, _)), _) => {
                (&finish.ranking.outputs, finish.ranking.sorted(&finish.program).collect())
            }
            (None, Sink::Best(ranking) | Sink::Firsts { ranking, .. }) => {
                (&ranking.outputs, ranking.sorted(&planned.plan.program).collect())
            }
            (None, Sink::Page { outputs, .. }) => (outputs, Vec::new()),
            (None, Sink::Groups { .. }) => unreachable!("groups are finished"),
        };
        if let Sink::Firsts { keys, .. } = &planned.plan.sink {
            order.extend(keys);
        }
        let is_unchecked =
            |(at, id): &(usize, ExprId)| !outputs[..*at].contains(id) && !order.contains(id);
        let unchecked = outputs.iter().copied().enumerate().filter(is_unchecked).collect();
        let (columns, is_done) =
            (outputs.len(), matches!(planned.plan.sink, Sink::Page { limit: 0, .. }));
        let (passed, merged, rows, of_rows, of_groups) = Default::default();
        let mut run = Self {
            planned,
            passed,
            merged,
            overflow: None,
            is_done,
            rows,
            merge: None,
            unloaded: 0,
            columns,
            of_rows,
            of_groups,
            unchecked,
        };
        run.begin_pass();
        run
    }

    /// Begins the next pass. Returns whether there is one.
    fn begin_pass(&mut self) -> bool {
        let Some(pass) = self.planned.passes.get(self.passed.len()) else { return false };
        self.passed.push(PassStats {
            left: pass.scan.keys.span.clone(),
            rows: 0,
            seen: BTreeSet::new(),
        });
        self.planned.turn_to(self.passed.len() - 1);
        true
    }

    pub fn next_read(&self) -> Option<(&Plan, Option<&KeyRange>)> {
        let plan = &self.planned.plan;
        self.passed.last().filter(|_| !self.is_done).map(|passed| (plan, passed.left.as_ref()))
    }

    /// The spans within the keys of the next read that have to be read.
    pub fn next_spans(&self) -> Vec<KeyRange> {
        let Some((Pass { scan, .. }, PassStats { left: Some(left), .. })) =
            self.planned.passes.iter().zip(&self.passed).next_back()
        else {
            return Vec::new();
        };
        scan.keys.parts.within(left).collect()
    }

    /// Drops what it has read, and asks for the same rows again.
    pub fn restart(&mut self) {
        (self.merged, self.overflow, self.merge, self.is_done) = (None, None, None, false);
        self.of_groups = ScanReport::default();
        self.passed.clear();
        self.begin_pass();
    }

    /// Whether a join in parts has reported a type mismatch that is [outdated](isotherm_plan::join::Join::has_outdated) now
    /// that the whole table is known.
    pub fn has_outdated_diagnostics(&self) -> bool {
        let joins = &self.planned.plan.joins;
        self.merged.iter().any(|own| joins.iter().any(|join| join.has_outdated(own.diagnostics())))
    }

    /// Takes the result of a read. The statement holds `held` bytes beside the partials of this run.
    pub fn accept(
        &mut self,
        read: &KeyRange,
        partial: Partial,
        held: usize,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        let page = match self.planned.plan.sink {
            Sink::Page { .. } => self.accept_page(read, partial.into_page()),
            _ => self.accept_table(partial, held, allowance)?,
        };
        // Reading the keys would slow down every total, so only one that is going to fail runs again with them.
        if Reviewed::of_rows(&self.planned, &page.report).fails_at_a_row()
            && self.planned.read_keys()
        {
            self.restart();
            return Ok(());
        }
        self.pass_on(page);
        while self.planned.offset > 0
            && let Some(merge) = &mut self.merge
            && merge.next_row()?.is_some()
        {
            self.planned.offset -= 1;
            if self.planned.offset.is_multiple_of(SKIPPED_ROWS_MAX) {
                allowance.admit(held + merge.size_bytes(), 0)?;
            }
        }
        Ok(())
    }

    /// Adds a page to the rows that are ready.
    pub fn pass_on(&mut self, mut page: Page) {
        let skipped = self.planned.offset.min(page.rows.len() as u64);
        self.planned.offset -= skipped;
        self.rows.extend(page.rows.drain(skipped as usize..));
        self.of_rows.merge(page.report);
    }

    /// Adds the partial of some computed rows, before the last is [accepted](Self::accept).
    pub fn add(&mut self, partial: Partial, allowance: Allowance<'_>) -> Result<()> {
        let (plan, merged) = (&self.planned.plan, self.merged.get_or_insert_default());
        merged.merge(partial, plan)?;
        if Overflow::takes(plan) && allowance.spills(merged.size_bytes()) {
            let overflow = self.overflow.take().map_or_else(|| Overflow::new(allowance), Ok)?;
            self.overflow.insert(overflow).add(merged, plan)?;
        }
        Ok(())
    }

    /// Adds the rows of a right join that have found no partner, so that the table of that join can be replaced.
    pub fn add_unmatched(&mut self, held: usize, allowance: Allowance<'_>) -> Result<()> {
        let (merged, progress) =
            (self.merged.get_or_insert_default(), |usage| allowance.check_fold(held, 0, usage));
        let rest = Fold::of_unmatched(&self.planned.plan, merged.diagnostics(), &progress)?;
        merged.forget_matches();
        self.add(rest.unwrap_or_default(), allowance)
    }

    fn note(&mut self, report: &ScanReport) -> &mut PassStats {
        let passed = self.passed.last_mut().expect("a pass has begun");
        passed.rows = passed.rows.saturating_add(report.rows);
        passed.seen.extend(&report.seen);
        passed
    }

    fn accept_page(&mut self, read: &KeyRange, mut page: Page) -> Page {
        let passed = self.note(&page.report);
        passed.left = passed.left.take().and_then(|left| match &page.last_key {
            Some(last) => left.after(last),
            None if read.end() == left.end() => None,
            None => KeyRange::new(read.end().clone(), left.end().clone()).ok(),
        });
        let left = SpanSet::of(self.next_spans()).hull();
        let passed = self.passed.last_mut().expect("a pass has begun");
        passed.left = left;
        self.is_done = passed.left.is_none() && !self.begin_pass();
        if let Sink::Page { limit, .. } = &mut self.planned.plan.sink {
            page.rows.truncate(usize::try_from(*limit).unwrap_or(usize::MAX));
            *limit -= page.rows.len() as u64;
            self.is_done |= *limit == 0;
        }
        page
    }

    /// Takes the partial of a whole table. The returned page is empty until the last table was read.
    fn accept_table(
        &mut self,
        mut partial: Partial,
        held: usize,
        allowance: Allowance<'_>,
    ) -> Result<Page> {
        self.note(partial.report()).left = None;
        if let Some(mut earlier) = self.merged.take() {
            earlier.merge(partial, &self.planned.plan)?;
            partial = earlier;
        }
        if self.begin_pass() {
            self.merged = Some(partial);
            return Ok(Page::default());
        }
        self.planned.turn_to(self.passed.len());
        let before = held + partial.size_bytes();
        let progress = |usage| allowance.check_fold(before, 0, usage);
        if let Some(rest) =
            Fold::of_unmatched(&self.planned.plan, partial.diagnostics(), &progress)?
        {
            partial.merge(rest, &self.planned.plan)?;
        }
        self.planned.turn_to(0);
        let copies = self.copies();
        let plan = &mut self.planned.plan;
        if plan.revise(partial.diagnostics()) {
            self.restart();
            return Ok(Page::default());
        }
        self.is_done = true;
        if let Some(mut overflow) = self.overflow.take() {
            overflow.add(&mut partial, plan)?;
            let (mut report, merge) = (partial.into_report(), &mut self.merge);
            match (&mut self.planned.finish, &plan.sink) {
                (Some((finish, _)), _) => {
                    let (rows, own) =
                        overflow.finish((plan, finish), &mut report, held, allowance)?;
                    (*merge, self.of_groups) = (Some(rows), own);
                }
                (None, Sink::Best(ranking)) => *merge = Some(overflow.into_sorted(ranking.limit)?),
                (None, _) => unreachable!("no other sink overflows"),
            }
            return Ok(Page { report, ..Page::default() });
        }
        let bytes = held + copies * partial.size_bytes();
        let is_wanted = &|| (allowance.admits)(bytes);
        let Some((finish, _)) = &mut self.planned.finish else {
            return Ok(partial.into_sorted(plan, is_wanted)?);
        };
        let with_groups = held + partial.size_bytes();
        let progress = |usage: Usage| {
            allowance.admit(bytes.max(with_groups + usage.kept_bytes), usage.batch_bytes)
        };
        let page;
        (page, self.of_groups) = finish.run(plan, partial, &progress)?;
        Ok(page)
    }

    /// Memory of what was read and not taken yet, in bytes.
    pub fn size_bytes(&self) -> usize {
        let rows: usize = self.rows.iter().map(|row| row.len() + size_of_val(row)).sum();
        rows + self.merged.as_ref().map_or(0, Partial::size_bytes)
            + self.overflow.as_ref().map_or(0, Overflow::size_bytes)
            + self.merge.as_ref().map_or(0, Merge::size_bytes)
    }

    pub fn copies(&self) -> usize {
        let sorted = self.planned.finish.as_ref().map_or(0, |(finish, _)| finish.ranking.limit);
        if sorted > SORTED_GROUPS_FEW { 3 } else { 1 }
    }

    /// Drops all that the checks do not need.
    pub fn without_rows(mut self) -> Self {
        self.planned.plan.joins.clear();
        Self { rows: VecDeque::new(), merge: None, ..self }
    }

    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty()
            || self.unloaded > 0
            || self.merge.as_ref().is_some_and(Merge::has_rows)
    }

    /// The remaining rows of the result. `None` while rows are still to be read.
    pub fn last_rows(&self) -> Option<&VecDeque<Box<[u8]>>> {
        (self.is_done && self.unloaded == 0 && !self.rows.is_empty()).then_some(&self.rows)
    }

    pub fn unload(&mut self) {
        self.unloaded += std::mem::take(&mut self.rows).len();
        self.planned.plan.joins.clear();
    }

    pub fn reload<E>(
        &mut self,
        mut next: impl FnMut() -> std::result::Result<Box<[u8]>, E>,
    ) -> std::result::Result<(), E> {
        let mut bytes = self.rows.iter().map(|row| row.len() + size_of_val(row)).sum::<usize>();
        while self.unloaded > 0 && bytes < RELOADED_BYTES {
            let row = next()?;
            bytes += row.len() + size_of_val(&row);
            self.rows.push_back(row);
            self.unloaded -= 1;
        }
        Ok(())
    }

    pub fn take_rows(&mut self) -> Result<Vec<Vec<Value>>> {
        let is_grouped = self.planned.finish.is_some();
        let report = if is_grouped { &mut self.of_groups } else { &mut self.of_rows };
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < SQL_PAGE_BYTES
            && let Some(encoded) = match &mut self.merge {
                Some(merge) => merge.next_row()?,
                None => self.rows.pop_front(),
            }
        {
            let mut row = decode_row(&encoded, self.columns, &mut report.diagnostics)?;
            for (at, id) in &self.unchecked {
                report.add_invalid(*id, (row[*at] == Value::Invalid).into());
            }
            row.iter_mut().filter(|value| value.is_null()).for_each(|value| *value = Value::Null);
            // The zeros of a number and the digits of a time take more room as text.
            bytes += encoded.len()
                + row
                    .iter()
                    .map(
                        |value| {
                            if let Value::Text(_) = value { VALUE_BYTES } else { 3 * VALUE_BYTES }
                        },
                    )
                    .sum::<usize>();
            rows.push(row);
        }
        Ok(rows)
    }
}
