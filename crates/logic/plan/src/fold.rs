//! Evaluates a plan on batches of rows, and collects the outcome in a partial result.

use crate::batch::{Batch, BatchBuilder, Cell, Column, Field, Outline};
use crate::broken;
use crate::computed::in_batches;
use crate::diagnostics::{Diagnostics, RowKeys, Topic};
use crate::error::{PlanError, Result};
use crate::expr::{Evaluation, ExprId, Input, Review, Role};
use crate::filter::Filter;
use crate::join::{JoinKind, Probe};
use crate::partial::{Page, Partial};
use crate::plan::{Plan, Sink};
use crate::progress::{Progress, Tally};
use crate::pruner::Pruner;
use crate::sink::{Function, GroupFinder, Outputs};
use crate::value::Value;
use isotherm_types::Key;
use isotherm_types::limits::{SQL_NAME_BYTES_MAX, SQL_PAGE_BYTES};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Folds batches under one plan. They may come in any order, except that a [`Sink::Page`] needs key order.
#[derive(Default)]
pub struct Fold {
    partial: Partial,
    /// The [weight](Plan::weight) of the plan, once it is computed.
    weight: Option<usize>,
    /// What its sink needs of each row.
    roles: Option<BTreeMap<ExprId, Role>>,
    pruner: Option<Option<Pruner>>,
    finder: GroupFinder,
    page: Page,
    page_bytes: usize,
    /// The first key that was read for the page.
    first_key: Option<Key>,
    is_complete: bool,
}

impl Fold {
    /// Whether further rows would be ignored.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The number of rows in its page, which should be sent before more are read.
    pub fn page_rows(&self) -> usize {
        self.page.rows.len()
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.partial.size_bytes() + self.finder.size_bytes() + self.page_bytes
    }

    /// Adds the visible rows of a batch.
    pub fn add(&mut self, plan: &Plan, batch: &Batch) -> Result<()> {
        self.add_within(plan, batch, &|_| Ok(()))
    }

    /// As [`Self::add`], but reports its work to `progress`, which can end it with an error.
    pub fn add_within(
        &mut self,
        plan: &Plan,
        batch: &Batch,
        progress: &Progress<'_>,
    ) -> Result<()> {
        let tally = Tally::new(progress);
        let mut parts = batch.parts(*self.weight.get_or_insert_with(|| plan.weight()));
        parts.try_for_each(|part| self.add_part(plan, Input::Batch(batch), part, &tally))
    }

    /// Whether it can [skip](Self::skip) any rows.
    pub fn may_skip(&mut self, plan: &Plan) -> bool {
        self.pruner.get_or_insert_with(|| Pruner::of(plan)).is_some()
    }

    /// Counts rows without reading their values, if the bounds of their columns show that the condition accepts none of them.
    /// Returns whether it has skipped them. The sink must not be a page.
    pub fn skip(&mut self, plan: &Plan, parts: &[Outline<'_>]) -> bool {
        let pruner = self.pruner.get_or_insert_with(|| Pruner::of(plan));
        pruner.as_ref().is_some_and(|pruner| pruner.skip(plan, parts, &mut self.partial.report))
    }

    /// The partial of computed rows, which have a value for each field. It may grow to `bytes_max`.
    pub fn of_rows(
        plan: &Plan,
        rows: &[Vec<Value>],
        bytes_max: usize,
        progress: &Progress<'_>,
    ) -> Result<Partial> {
        in_batches(&plan.program, progress, |mut batches, tally| {
            let mut fold = Self::default();
            fold.partial.allow(bytes_max);
            for batch in rows.split_inclusive(|row| batches.is_filled_by(row)) {
                fold.add_part(plan, Input::Rows(batch), 0..batch.len(), tally)?;
            }
            Ok(fold.finish())
        })
    }

    /// What the rows without a partner add to a right join, given the `diagnostics` of all partials. `None` for other plans.
    pub fn of_unmatched(
        plan: &Plan,
        diagnostics: &Diagnostics,
        progress: &Progress<'_>,
    ) -> Result<Option<Partial>> {
        let Some(join) = plan.joins.first().filter(|join| join.kind == JoinKind::Right) else {
            return Ok(None);
        };
        let (mut plan, mut fold) = (Plan { condition: None, ..plan.clone() }, Self::default());
        plan.joins[0] = join.of_unmatched(diagnostics);
        let columns = vec![BatchBuilder::missing_column(1).into(); plan.fields.len()];
        let nulls = Batch { rows: 1, columns, hidden: Vec::new() };
        fold.add_part(&plan, Input::Batch(&nulls), 0..1, &Tally::new(progress))?;
        fold.partial.report.rows = 0;
        Ok(Some(fold.finish()))
    }

    fn add_part(
        &mut self,
        plan: &Plan,
        input: Input<'_>,
        mut part: Range<usize>,
        tally: &Tally<'_>,
    ) -> Result<()> {
        if self.is_complete {
            return Ok(());
        }
        let (checks, known) = (&plan.checks, &mut self.partial.report.diagnostics);
        let mut rows = Evaluation::new(&plan.program, input, part.clone()).counted_by(tally);
        if let Input::Batch(batch) = input {
            let keys = plan.fields.iter().position(|field| *field == Field::Key);
            rows.keys = RowKeys(keys.map(|at| &*batch.columns[at]));
        }
        let mut filter = Filter::new(checks, rows.keys);
        Review::new(checks, &mut rows).classify_bounded(&rows, known)?;
        match plan.condition {
            Some(condition) => filter.apply(&mut rows, condition)?,
            None => drop(rows.filter(None)?),
        }
        let Sink::Page { key, outputs, limit } = &plan.sink else {
            if let Input::Batch(batch) = input {
                self.note_fields(plan, batch, &rows, part)?;
            }
            self.join(plan, rows, &mut filter, tally)?;
            return tally.keep(self.size_bytes(), 0);
        };
        let Input::Batch(batch) = input else {
            return Err(PlanError::malformed("computed rows have no keys"));
        };
        for join in &plan.joins {
            rows = Probe::new(join, rows, &mut filter)?.last_round(&mut filter, known)?;
        }
        rows.retain((0..*limit.min(&(rows.rows() as u64)) as u16).collect());
        let review = Review::new(checks, &mut rows);
        let outputs = Outputs::of(outputs, &mut rows, &review)?;
        part.end = self.fill_page(&batch.columns[*key], part.end, (&rows, &outputs), *limit)?;
        self.note_conditions(&mut filter, part.end);
        self.note_fields(plan, batch, &rows, part)?;
        tally.keep(self.size_bytes(), 0)
    }

    /// Takes rows through the joins that they have not passed yet, and then to the sink.
    fn join<'a>(
        &mut self,
        plan: &'a Plan,
        rows: Evaluation<'a>,
        filter: &mut Filter<'a>,
        tally: &Tally<'_>,
    ) -> Result<()> {
        self.note_conditions(filter, usize::MAX);
        tally.count_round(std::mem::take(&mut filter.pairs));
        tally.keep(self.size_bytes(), rows.size_bytes())?;
        if rows.rows() == 0 {
            return Ok(());
        }
        let Some(join) = plan.joins.get(rows.partners.len()) else { return self.keep(plan, rows) };
        let mut probe = Probe::new(join, rows, filter)?;
        while let Some(round) = probe.next_round(filter, &mut self.partial.report.diagnostics)? {
            self.join(plan, round, filter, tally)?;
        }
        let round = probe.last_round(filter, &mut self.partial.report.diagnostics)?;
        self.join(plan, round, filter, tally)
    }

    /// Notes what the conditions have shown of the rows before `end`.
    fn note_conditions(&mut self, filter: &mut Filter<'_>, end: usize) {
        let report = &mut self.partial.report;
        for (row, diagnostic) in filter.diagnostics.drain(..).filter(|(row, _)| *row < end) {
            report.diagnostics.add_at(&diagnostic, filter.keys, row);
        }
        for (id, rows) in filter.invalid.drain(..) {
            report.add_invalid(id, rows.partition_point(|row| usize::from(*row) < end) as u64);
        }
    }

    fn keep<'a>(&mut self, plan: &'a Plan, mut rows: Evaluation<'a>) -> Result<()> {
        let Partial { report, groups, best, .. } = &mut self.partial;
        let (review, row_keys) = (Review::new(&plan.checks, &mut rows), rows.keys);
        // Of several roles of an expression, the last includes the others.
        let roles = || BTreeSet::from_iter(plan.deciding()).into_iter().collect();
        for (&id, &role) in self.roles.get_or_insert_with(roles).iter() {
            report.add_invalid(id, rows.invalid(id)?);
            review.check(&mut rows, id, role, &mut |row, diagnostic| {
                report.diagnostics.add_at(diagnostic, row_keys, row)
            })?;
            rows.count_copies(id)?;
        }
        review.classify_sorted(&mut rows, &mut report.diagnostics)?;
        match &plan.sink {
            Sink::Groups { keys, aggregates } => {
                let found = self.finder.find(
                    groups,
                    aggregates.len(),
                    &rows.vectors(keys)?,
                    rows.rows(),
                )?;
                let found = groups.assign(found);
                let mut each = aggregates.iter().enumerate();
                each.try_for_each(|(at, one)| match (one.function, one.operands(&plan.program)) {
                    (Function::Choice(choice), &[by, value]) => groups.choose(
                        at,
                        choice,
                        &found,
                        [&*rows.vector(by)?, &*rows.vector(value)?],
                    ),
                    _ => groups.add(at, one.function, &found, &*rows.vector(one.argument)?),
                })
            }
            Sink::Firsts { keys, ranking } => {
                let found = self.finder.find(groups, 1, &rows.vectors(keys)?, rows.rows())?;
                groups.keep_firsts((keys, ranking), &groups.assign(found), &mut rows, &review)
            }
            Sink::Best(ranking) => best.add(ranking, &mut rows, &review),
            Sink::Page { .. } => Ok(()),
        }
    }

    /// Returns how many rows of the batch the page has passed.
    fn fill_page(
        &mut self,
        keys: &Column,
        mut end: usize,
        (rows, outputs): (&Evaluation<'_>, &Outputs),
        limit: u64,
    ) -> Result<usize> {
        let key_of =
            |row| Key::copy_from_slice(keys.cell(row, &mut Vec::new()).bytes().unwrap_or_default());
        self.first_key.get_or_insert_with(|| key_of(0));
        for at in 0..rows.rows() {
            let row = outputs.encode(rows, at)?;
            self.page_bytes += row.len() + size_of_val(&row);
            self.page.rows.push(row);
            if self.page.rows.len() as u64 >= limit || self.page_bytes >= SQL_PAGE_BYTES {
                (self.is_complete, end) = (true, rows.row(at) + 1);
                break;
            }
        }
        // Rows are sent as soon as the fold ends, so that a reader does not wait for a page to fill.
        self.page.last_key = (!self.page.rows.is_empty()).then(|| key_of(end - 1));
        Ok(end)
    }

    /// Notes which fields the `passed` rows have.
    fn note_fields(
        &mut self,
        plan: &Plan,
        batch: &Batch,
        accepted: &Evaluation<'_>,
        passed: Range<usize>,
    ) -> Result<()> {
        let (report, mut buffer) = (&mut self.partial.report, Vec::new());
        let visible_before =
            |end: usize| end - batch.hidden.partition_point(|row| usize::from(*row) < end);
        report.rows += (visible_before(passed.end) - visible_before(passed.start)) as u64;
        let visible = || batch.visible().map(usize::from).filter(|row| passed.contains(row));
        for (at, (field, column)) in plan.fields.iter().zip(&batch.columns).enumerate() {
            if column.is_missing() {
                continue;
            }
            if *field == Field::Broken {
                let rows = visible().filter(|row| column.cell(*row, &mut buffer) != Cell::Missing);
                for row in
                    broken::that_may_count(plan, batch, rows.map(|row| row as u16).collect())?
                {
                    if let Some(key) = column.cell(row, &mut buffer).bytes() {
                        report.diagnostics.broken_rows += 1;
                        report.diagnostics.note(at, Topic::Broken, key);
                    }
                }
            } else if *field == Field::Unlisted {
                let rows = (0..accepted.rows())
                    .map(|at| accepted.row(at))
                    .take_while(|row| *row < passed.end);
                let shown = |name: &[u8]| {
                    String::from_utf8_lossy(&name[..name.len().min(SQL_NAME_BYTES_MAX)])
                        .into_owned()
                };
                let names = rows.filter_map(|row| column.cell(row, &mut buffer).bytes().map(shown));
                report.unlisted = names.chain(report.unlisted.take()).min();
            } else if !report.seen.contains(&at) {
                report.seen.extend(
                    visible()
                        .any(|row| column.cell(row, &mut buffer) != Cell::Missing)
                        .then_some(at),
                );
            }
        }
        Ok(())
    }

    /// The partial of all added rows.
    pub fn finish(mut self) -> Partial {
        if let Some(first_key) = self.first_key {
            self.page.report = std::mem::take(&mut self.partial.report);
            self.partial.pages.insert(first_key, self.page);
        }
        self.partial
    }
}
