//! Folding rows into a partial.

use crate::numbers::Needs;
use crate::row::Row;
use crate::{Partial, Query, Result};
use isotherm_types::{Timestamp, ValueKind};

/// Rows after which the growth of the `distinct` sketch is measured.
const MEASURE_EVERY: u64 = 1024;

/// Folds rows into a [`Partial`], one after the other.
pub struct Fold<'q> {
    query: &'q Query,
    needs: Needs,
    partial: Partial,
    /// Position of the previous row's group, which neighbours often share.
    last: Option<usize>,
    /// For digests.
    buffer: Vec<u8>,
}

impl<'q> Fold<'q> {
    /// Creates a fold without rows.
    pub fn new(query: &'q Query) -> Self {
        let needs = Needs::of(query);
        Self { query, needs, partial: Partial::new(), last: None, buffer: Vec::new() }
    }

    /// Adds a row.
    #[inline]
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.add_expiring(key, value, None)
    }

    /// Adds a row that may have a deadline, which only a digest depends on.
    #[inline]
    pub fn add_expiring(
        &mut self,
        key: &[u8],
        value: &[u8],
        expires_at: Option<Timestamp>,
    ) -> Result<()> {
        self.add_typed(key, value, ValueKind::String, expires_at)
    }

    /// Adds a row of any type.
    #[inline]
    pub fn add_typed(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires_at: Option<Timestamp>,
    ) -> Result<()> {
        let query = self.query;
        let row = Row::new(&query.values, key, value, kind);
        if let Some(filter) = &query.filter
            && !filter.accepts(&row)
        {
            return Ok(());
        }
        let at = self.group(&row)?;
        let group = &mut self.partial.groups[at];
        group.rows += 1;
        if let Some(skipped) = self.needs.digest {
            let key = key.get(skipped as usize..).unwrap_or_default();
            group.digest.add_typed(key, value, kind, expires_at, &mut self.buffer);
        }
        if !self.needs.numbers && !self.needs.distinct {
            return Ok(());
        }
        let part = row.part();
        let number = part.and_then(|part| query.number(part));
        let mut grown = 0;
        if let Some(numbers) = &mut group.numbers {
            match number.as_ref().and_then(|number| numbers.add(number)) {
                Some(more) => grown = more,
                None => group.skipped += 1,
            }
        }
        if let (Some(distinct), Some(part)) = (&mut group.distinct, part) {
            let is_due = group.rows.is_multiple_of(MEASURE_EVERY);
            let before = if is_due { distinct.size_bytes() } else { 0 };
            distinct.add(number.as_ref(), &query.values.source, part, query.rules);
            if is_due {
                grown += distinct.size_bytes().saturating_sub(before);
            }
        }
        if grown > 0 {
            self.partial.grew(grown)?;
        }
        Ok(())
    }

    #[inline]
    fn group(&mut self, row: &Row<'_, '_>) -> Result<usize> {
        let name = self.query.group_of(row);
        if let Some(last) = self.last
            && self.partial.groups[last].name.as_deref() == name.as_deref()
        {
            return Ok(last);
        }
        let at = self.partial.find(name.as_deref(), self.needs, self.query.groups_max)?;
        self.last = Some(at);
        Ok(at)
    }

    /// Returns the partial of all added rows.
    pub fn finish(self) -> Partial {
        self.partial
    }
}
