//! Parsed rows: their keys, their deadlines, and some of their fields as columns.

use crate::rows::Rows;
use indexmap::IndexSet;
use isotherm_plan::batch::{Batch, BatchBuilder, Cell, Cells, Column, Field, Records, Run, Step};
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use std::ops::Range;
use std::sync::Arc;

/// Most fields that a segment keeps, unless one query reads more.
const FIELDS_MAX: usize = 64;
/// Most bytes of the columns of a segment. Only paths that overlap can reach it.
const BYTES_MAX: usize = 16 << 20;

/// Rows in key order. It never changes.
pub(crate) struct Segment {
    /// The first is [`Field::Key`].
    pub fields: Arc<[Field]>,
    columns: Vec<Arc<Column>>,
    /// The rows that expire, by their deadline.
    deadlines: Vec<(Timestamp, u16)>,
    mixture: Mixture,
    /// The mean size of the rows that were first parsed.
    pub row_bytes: usize,
}

/// What can make two spellings of a field differ.
#[derive(Clone, Copy, Default)]
struct Mixture {
    has_strings: bool,
    has_hashes: bool,
    has_other_case: bool,
}

/// The form in which a field is kept, so that `price`, `"price"` and `json:price` can share a column.
fn general(field: &Field) -> Field {
    let any_case =
        |step: &Step| step.name().map_or_else(|| step.clone(), |name| Step::AnyCase(name.to_vec()));
    match field {
        Field::Path(steps, _) => Field::Path(steps.iter().map(any_case).collect(), Records::All),
        Field::Value => Field::StringValue,
        other => other.clone(),
    }
}

/// Whether `wanted` names the same member as the [`general`] field `kept`, if all rows spell it as `kept` does.
fn is_same_member(wanted: &Field, kept: &Field) -> bool {
    let (Field::Path(wanted, _), Field::Path(kept, Records::All)) = (wanted, kept) else {
        return general(wanted) == *kept;
    };
    let is_same = |steps: (&Step, &Step)| match steps {
        (Step::AnyCase(wanted), Step::AnyCase(kept)) => wanted.eq_ignore_ascii_case(kept),
        (Step::Exact(wanted), Step::AnyCase(kept)) => wanted == kept,
        (wanted, kept) => wanted == kept,
    };
    wanted.len() == kept.len() && wanted.iter().zip(kept).all(is_same)
}

impl Mixture {
    /// Whether `field` has the same cells as its [`general`] form.
    fn allows_general(self, field: &Field) -> bool {
        match field {
            Field::Path(_, Records::All) => !self.has_other_case,
            Field::Path(_, Records::Json) => !self.has_other_case && !self.has_hashes,
            Field::Path(_, Records::Hashes) => !self.has_other_case && !self.has_strings,
            _ => !self.has_hashes,
        }
    }
}

impl Segment {
    /// Parses exactly these fields. `None` if they are too large.
    pub fn parse(rows: &Rows, fields: impl IntoIterator<Item = Field>) -> Option<Self> {
        let fields =
            Vec::from_iter(IndexSet::<Field>::from_iter([Field::Key].into_iter().chain(fields)));
        let (mut builder, mut deadlines, mut mixture) =
            (BatchBuilder::new(&fields, 0), Vec::new(), Mixture::default());
        for (at, (key, row)) in (0..).zip(rows.iter()) {
            builder
                .push(key, row.value, row.kind)
                .ok()
                .filter(|_| builder.size_bytes() <= BYTES_MAX)?;
            deadlines.extend(row.expires_at.map(|deadline| (deadline, at)));
            mixture.has_strings |= row.kind == ValueKind::String;
            mixture.has_hashes |= row.kind == ValueKind::Hash;
        }
        mixture.has_other_case = builder.has_other_case();
        deadlines.sort_unstable();
        let row_bytes = rows.iter().map(|(key, row)| key.len() + row.value.len()).sum::<usize>()
            / rows.count().max(1);
        Some(Self {
            row_bytes,
            fields: fields.into(),
            columns: builder.take().columns,
            deadlines,
            mixture,
        })
    }

    /// Parses the `needed` fields, then those that were `kept` so far, and `optional` ones that turn out to be compact.
    pub fn parse_for(
        rows: &Rows,
        needed: &[Field],
        kept: &[Field],
        optional: &[Field],
    ) -> Option<Self> {
        let parse = |needed: Vec<Field>| {
            let room = FIELDS_MAX.saturating_sub(needed.len());
            let others = IndexSet::<&Field>::from_iter(
                kept.iter().chain(optional).filter(|field| !needed.contains(field)),
            );
            let segment =
                Self::parse(rows, needed.iter().chain(others.into_iter().take(room)).cloned())?;
            let is_worthwhile = |(field, column): &(Field, Arc<Column>)| {
                *field == Field::Key
                    || needed.contains(field)
                    || kept.contains(field)
                    || !matches!(**column, Column::Cells(_))
            };
            let (fields, columns): (Vec<_>, _) =
                segment.fields.iter().cloned().zip(segment.columns).filter(is_worthwhile).unzip();
            Some(Self { fields: fields.into(), columns, ..segment })
        };
        // In the case that the rows have, so that `price` and `"Price"` share a column.
        let spelled = |field: &Field| {
            kept.iter()
                .chain(optional)
                .find(|own| is_same_member(field, own))
                .cloned()
                .unwrap_or_else(|| general(field))
        };
        parse(needed.iter().map(spelled).collect())
            .filter(|segment| segment.columns_of(needed).is_some())
            .or_else(|| parse(needed.to_vec()))
    }

    /// Replaces the rows of the ascending `keys` by `rows`, which have some of these keys. `None` if the result is too large.
    pub fn updated(&self, keys: &[&[u8]], rows: &Rows) -> Option<Self> {
        let new = Self::parse(rows, self.fields.iter().cloned())?;
        let (mut runs, mut next_old, mut next_new) = (Vec::new(), 0, 0);
        for key in keys {
            let rank = self.rank(key);
            let taken = next_new..next_new + usize::from(new.has_at(next_new, key));
            next_new = taken.end;
            runs.extend([(0, next_old..rank), (1, taken)]);
            next_old = rank + usize::from(self.has_at(rank, key));
        }
        runs.push((0, next_old..self.rows()));
        runs.retain(|(_, rows)| !rows.is_empty());
        Self::splice([self, &new], &runs)
    }

    /// A copy of some of its `rows`. `None` if it is too large.
    pub fn part(&self, rows: Range<usize>) -> Option<Self> {
        Self::splice([self, self], &[(0, rows)])
    }

    /// Rows of two segments with the same fields. Each run has the number of its segment.
    fn splice(sources: [&Self; 2], runs: &[(usize, Range<usize>)]) -> Option<Self> {
        let column = |at: usize| {
            let runs: Vec<Run<'_>> = runs
                .iter()
                .map(|(source, rows)| (&*sources[*source].columns[at], rows.clone()))
                .collect();
            Some(Arc::new(match at {
                0 => Column::Cells(Cells::splice(&runs, BYTES_MAX)?),
                _ => Column::splice(&runs, BYTES_MAX)?,
            }))
        };
        let columns = (0..sources[0].fields.len()).map(column).collect::<Option<_>>()?;
        let mut deadlines = Vec::new();
        if sources.iter().any(|source| !source.deadlines.is_empty()) {
            let by_row = sources.map(Self::deadlines_by_row);
            let picked = runs.iter().flat_map(|(source, rows)| &by_row[*source][rows.clone()]);
            deadlines.extend(picked.zip(0..).filter_map(|(deadline, at)| Some(((*deadline)?, at))));
            deadlines.sort_unstable();
        }
        let [a, b] = sources.map(|source| source.mixture);
        let mixture = Mixture {
            has_strings: a.has_strings | b.has_strings,
            has_hashes: a.has_hashes | b.has_hashes,
            has_other_case: a.has_other_case | b.has_other_case,
        };
        Some(Self {
            fields: sources[0].fields.clone(),
            columns,
            deadlines,
            mixture,
            row_bytes: sources[0].row_bytes,
        })
    }

    fn deadlines_by_row(&self) -> Vec<Option<Timestamp>> {
        let mut by_row = vec![None; self.rows()];
        self.deadlines
            .iter()
            .for_each(|(deadline, row)| by_row[usize::from(*row)] = Some(*deadline));
        by_row
    }

    fn keys(&self) -> &Cells {
        let Column::Cells(keys) = &*self.columns[0] else { unreachable!("keys are kept as cells") };
        keys
    }

    pub fn rows(&self) -> usize {
        self.keys().count()
    }

    pub fn key(&self, row: usize) -> &[u8] {
        Cell::bytes(self.keys().get(row)).unwrap_or_default()
    }

    /// The number of rows before `key`.
    fn rank(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.rows());
        while low < high {
            let middle = low.midpoint(high);
            if self.key(middle) < key { low = middle + 1 } else { high = middle }
        }
        low
    }

    fn has_at(&self, row: usize, key: &[u8]) -> bool {
        row < self.rows() && self.key(row) == key
    }

    pub fn find(&self, key: &[u8]) -> Option<u16> {
        let row = self.rank(key);
        self.has_at(row, key).then_some(row as u16)
    }

    /// `None` if it lacks one of the fields.
    pub fn columns_of(&self, fields: &[Field]) -> Option<Vec<Arc<Column>>> {
        let column = |field: &Field| {
            let at = self.fields.iter().position(|own| own == field).or_else(|| {
                self.fields
                    .iter()
                    .position(|own| is_same_member(field, own))
                    .filter(|_| self.mixture.allows_general(field))
            })?;
            Some(self.columns[at].clone())
        };
        fields.iter().map(column).collect()
    }

    /// The batch without the `hidden` rows, those that have expired by `at`, and those that are not `within` a span.
    pub fn batch(
        &self,
        fields: &[Field],
        at: Timestamp,
        within: Option<&KeyRange>,
        hidden: &[u16],
    ) -> Option<Batch> {
        let (columns, mut hidden) = (self.columns_of(fields)?, hidden.to_vec());
        hidden.extend(
            self.deadlines.iter().take_while(|(deadline, _)| *deadline <= at).map(|(_, row)| row),
        );
        if let Some(span) = within {
            let end = if span.end().is_empty() { self.rows() } else { self.rank(span.end()) };
            hidden
                .extend((0..self.rank(span.start())).chain(end..self.rows()).map(|row| row as u16));
        }
        hidden.sort_unstable();
        hidden.dedup();
        Some(Batch { rows: self.rows(), columns, hidden })
    }

    pub fn size_bytes(&self) -> usize {
        let steps = self
            .fields
            .iter()
            .flat_map(|field| if let Field::Path(steps, _) = field { &steps[..] } else { &[] });
        let names: usize = steps
            .map(|step| size_of::<Field>() + size_of::<Step>() + step.name().map_or(0, <[u8]>::len))
            .sum();
        let columns: usize = self.columns.iter().map(|column| column.size_bytes()).sum();
        size_of::<Self>()
            + names
            + columns
            + self.deadlines.capacity() * size_of::<(Timestamp, u16)>()
    }
}
