//! Folds batches into a partial.

use crate::batch::{Batch, Cell, Column, Field};
use crate::error::Result;
use crate::expr::{Evaluation, ExprId, Input, Review, Role};
use crate::partial::{Page, Partial};
use crate::plan::{Plan, Sink};
use crate::remarks::Topic;
use crate::sink::{GroupFinder, Outputs};
use isotherm_types::Key;
use isotherm_types::limits::{SQL_NAME_BYTES_MAX, SQL_PAGE_BYTES};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Folds batches under one plan. Only for a [`Sink::Page`] they must come in key order.
#[derive(Default)]
pub struct Fold {
    partial: Partial,
    /// The weight of the plan, and what its sink needs of each row.
    needs: Option<(usize, BTreeMap<ExprId, Role>)>,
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

    /// Whether it has rows of a page, which should be sent before more are read.
    pub fn has_page(&self) -> bool {
        self.page.last_key.is_some()
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.partial.size_bytes() + self.finder.size_bytes() + self.page_bytes
    }

    /// Adds the visible rows of a batch.
    pub fn add(&mut self, plan: &Plan, batch: &Batch) -> Result<()> {
        // Of several roles of an expression, the last includes the others.
        let roles = || BTreeSet::from_iter(plan.deciding()).into_iter().collect();
        let (weight, _) = *self.needs.get_or_insert_with(|| (plan.weight(), roles()));
        batch.parts(weight).try_for_each(|part| self.add_part(plan, batch, part))
    }

    fn add_part(&mut self, plan: &Plan, batch: &Batch, part: Range<usize>) -> Result<()> {
        if self.is_complete {
            return Ok(());
        }
        let mut rows = Evaluation::new(&plan.program, Input::Batch(batch), part.clone());
        let (mut review, mut remarks) =
            (Review::new(plan.checks.as_ref(), &mut rows, self.partial.remarks()), Vec::new());
        if let Some(condition) = plan.condition {
            review.check(&mut rows, condition, Role::Condition, &mut |row, remark| {
                remarks.push((row, remark.clone()))
            })?;
        }
        review.survey_bounded(&rows, &mut self.partial.findings.remarks)?;
        let invalid = rows.filter(plan.condition)?;
        let end = match &plan.sink {
            Sink::Page { key, outputs, limit } => {
                rows.retain((0..*limit.min(&(rows.rows() as u64)) as u16).collect());
                let outputs = Outputs::of(outputs, &mut rows, &mut review)?;
                self.fill_page(&batch.columns[*key], part.end, (&rows, &outputs), *limit)?
            }
            _ => part.end,
        };
        self.note_fields(plan, batch, &rows, part.start..end);
        let Partial { findings, groups, best, .. } = &mut self.partial;
        remarks
            .iter()
            .filter(|(row, _)| *row < end)
            .for_each(|(_, remark)| findings.remarks.add(remark));
        if let Some(condition) = plan.condition {
            findings.add_invalid(
                condition,
                invalid.partition_point(|row| usize::from(*row) < end) as u64,
            );
        }
        if rows.rows() == 0 {
            return Ok(());
        }
        for (&id, &role) in self.needs.iter().flat_map(|(_, roles)| roles) {
            findings.add_invalid(id, rows.invalid(id)?);
            review.check(&mut rows, id, role, &mut |_, remark| findings.remarks.add(remark))?;
        }
        review.survey(&mut rows, &mut findings.remarks)?;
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
                each.try_for_each(|(at, one)| {
                    groups.add(at, one.function, &found, &*rows.vector(one.argument)?)
                })
            }
            Sink::Best(ranking) => best.add(ranking, &mut rows, &mut review),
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
    ) {
        let (findings, mut buffer) = (&mut self.partial.findings, Vec::new());
        let visible_before =
            |end: usize| end - batch.hidden.partition_point(|row| usize::from(*row) < end);
        findings.rows += (visible_before(passed.end) - visible_before(passed.start)) as u64;
        let visible = || batch.visible().map(usize::from).filter(|row| passed.contains(row));
        for (at, (field, column)) in plan.fields.iter().zip(&batch.columns).enumerate() {
            if column.is_missing() {
                continue;
            }
            if *field == Field::Broken {
                for row in visible() {
                    if let Some(key) = column.cell(row, &mut buffer).bytes() {
                        findings.remarks.broken_rows += 1;
                        findings.remarks.note(at, Topic::Broken, key);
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
                findings.unlisted = names.chain(findings.unlisted.take()).min();
            } else if !findings.seen.contains(&at) {
                findings.seen.extend(
                    visible()
                        .any(|row| column.cell(row, &mut buffer) != Cell::Missing)
                        .then_some(at),
                );
            }
        }
    }

    /// The partial of all added rows.
    pub fn finish(mut self) -> Partial {
        if let Some(first_key) = self.first_key {
            self.page.findings = std::mem::take(&mut self.partial.findings);
            self.partial.pages.insert(first_key, self.page);
        }
        self.partial
    }
}
