//! Folds batches into a partial.

use crate::batch::{Batch, Cell, Field};
use crate::error::Result;
use crate::expr::{Evaluation, ExprId, Input};
use crate::partial::{Page, Partial};
use crate::plan::{Plan, Sink};
use crate::sink::{GroupFinder, encode_row};
use isotherm_types::Key;
use isotherm_types::limits::{SQL_NAME_BYTES_MAX, SQL_PAGE_BYTES};
use std::collections::BTreeSet;

/// Folds batches under one plan. Only for a [`Sink::Page`] they must come in key order.
#[derive(Default)]
pub struct Fold {
    partial: Partial,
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
        self.partial.size_bytes() + self.page_bytes
    }

    /// Adds the visible rows of a batch.
    pub fn add(&mut self, plan: &Plan, batch: &Batch) -> Result<()> {
        if batch.rows == 0 || self.is_complete {
            return Ok(());
        }
        let (mut rows, invalid) =
            Evaluation::filtered(&plan.program, Input::Batch(batch), plan.condition)?;
        let end = match &plan.sink {
            Sink::Page { key, outputs, limit } => {
                self.fill_page(batch, &mut rows, *key, outputs, *limit)?
            }
            _ => batch.rows,
        };
        self.note_fields(plan, batch, &rows, end);
        let Partial { findings, groups, best, .. } = &mut self.partial;
        if let Some(condition) = plan.condition {
            findings.add_invalid(
                condition,
                invalid.partition_point(|row| usize::from(*row) < end) as u64,
            );
        }
        if rows.rows() == 0 {
            return Ok(());
        }
        for id in BTreeSet::from_iter(plan.deciding()) {
            findings.add_invalid(id, rows.invalid(id)?);
        }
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
            Sink::Best(ranking) => best.add(ranking, &mut rows),
            Sink::Page { .. } => Ok(()),
        }
    }

    /// Returns how many rows of the batch the page has passed.
    fn fill_page(
        &mut self,
        batch: &Batch,
        rows: &mut Evaluation<'_>,
        key: usize,
        outputs: &[ExprId],
        limit: u64,
    ) -> Result<usize> {
        let key_of = |row| {
            Key::copy_from_slice(
                batch.columns[key].cell(row, &mut Vec::new()).bytes().unwrap_or_default(),
            )
        };
        self.first_key.get_or_insert_with(|| key_of(0));
        rows.retain((0..limit.min(rows.rows() as u64) as u16).collect());
        let (outputs, mut end) = (rows.vectors(outputs)?, batch.rows);
        for at in 0..rows.rows() {
            let row = encode_row(&outputs, at)?;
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

    /// Notes which fields the rows before `end` have.
    fn note_fields(&mut self, plan: &Plan, batch: &Batch, accepted: &Evaluation<'_>, end: usize) {
        let (findings, mut buffer) = (&mut self.partial.findings, Vec::new());
        findings.rows += (end - batch.hidden.partition_point(|row| usize::from(*row) < end)) as u64;
        for (at, (field, column)) in plan.fields.iter().zip(&batch.columns).enumerate() {
            if *field == Field::Unlisted {
                let rows =
                    (0..accepted.rows()).map(|at| accepted.row(at)).take_while(|row| *row < end);
                let shown = |name: &[u8]| {
                    String::from_utf8_lossy(&name[..name.len().min(SQL_NAME_BYTES_MAX)])
                        .into_owned()
                };
                let names = rows.filter_map(|row| column.cell(row, &mut buffer).bytes().map(shown));
                findings.unlisted = names.chain(findings.unlisted.take()).min();
            } else if !findings.seen.contains(&at) {
                let mut rows = batch.visible().map(usize::from).take_while(|row| *row < end);
                findings.seen.extend(
                    rows.any(|row| column.cell(row, &mut buffer) != Cell::Missing).then_some(at),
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
