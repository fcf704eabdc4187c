//! Parsed rows: their keys, their deadlines, and some of their fields as columns.

use crate::rows::Rows;
use indexmap::IndexSet;
use isotherm_plan::batch::{
    Batch, BatchBuilder, Column, Extractor, Field, KeyColumn, MemberNames, Records, Run, Step,
};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// Most fields that a segment keeps, unless one query reads more.
const FIELDS_MAX: usize = 64;
/// Most bytes of the columns of a segment. Only paths that overlap can reach it.
const BYTES_MAX: usize = 16 << 20;
/// A chunk is divided when its columns have grown to this size.
const CHUNK_BYTES_MAX: usize = 4 << 20;
/// A column with up to this number of bytes per row is cheap to keep, even if the rows have nothing else.
const SHORT_BYTES: usize = 64;

/// The number of a column; `None` for a path that no row has.
pub(crate) type Position = Option<usize>;

/// Immutable rows in key order, stored as columns.
pub(crate) struct ColumnSegment {
    /// The first field is [`Field::Key`]. If there is a path, the second is [`Field::Broken`], which SQL reads beside any
    /// path.
    pub fields: Arc<[Field]>,
    pub columns: Vec<Arc<Column>>,
    /// Fields that were parsed but too large to keep, so that no query builds the chunk again for them. A merge forgets
    /// them.
    pub too_large: Vec<Field>,
    /// The rows that expire, by their deadline.
    pub deadlines: Vec<(Timestamp, u16)>,
    pub mixture: Mixture,
    /// `None` if the rows were not parsed as records.
    pub names: Option<Arc<MemberNames>>,
    /// The mean size of the rows that were first parsed.
    pub row_bytes: usize,
}

/// Which kinds of rows and names a segment may have. That decides which fields need no column of their own.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Mixture {
    has_strings: bool,
    has_hashes: bool,
    has_other_case: bool,
    /// A Bloom filter of the top-level names.
    names: [u64; Extractor::NAME_WORDS],
}

/// Finds the columns of the same fields in many segments. Most share their list of fields, so names are rarely compared.
pub(crate) struct ColumnLookup<'a> {
    pub fields: &'a [Field],
    /// Whether the fields have a `*`, in which case the names of each segment matter too.
    has_star: bool,
    last: Option<(Arc<[Field]>, Mixture)>,
    positions: Option<Vec<Position>>,
}

impl<'a> ColumnLookup<'a> {
    pub fn new(fields: &'a [Field]) -> Self {
        Self { fields, has_star: fields.contains(&Field::Unlisted), last: None, positions: None }
    }

    /// The same as [`ColumnSegment::positions`].
    pub fn positions(&mut self, segment: &ColumnSegment) -> Option<&[Position]> {
        let is_known = self.last.as_ref().is_some_and(|(fields, mixture)| {
            Arc::ptr_eq(fields, &segment.fields) && *mixture == segment.mixture
        });
        if !is_known || self.has_star {
            self.last = Some((segment.fields.clone(), segment.mixture));
            self.positions = segment.positions(self.fields);
        }
        self.positions.as_deref()
    }
}

/// Consecutive rows of one of two segments, with the number of that segment.
type SourceRun = (usize, Range<usize>);

/// Appends a run of rows. An empty run is left out, and one that continues the last is joined with it.
fn push_run(runs: &mut Vec<SourceRun>, source: usize, rows: Range<usize>) {
    match runs.last_mut() {
        _ if rows.is_empty() => {}
        Some((own, last)) if *own == source && last.end == rows.start => last.end = rows.end,
        _ => runs.push((source, rows)),
    }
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
    /// Whether it is certain that no row has `field`. A warm-up reads the empty name, and must not be served without a scan.
    fn lacks(&self, field: &Field) -> bool {
        let Field::Path(steps, _) = field else { return false };
        let name = steps.first().and_then(Step::name).filter(|name| !name.is_empty());
        name.map(Extractor::name_bits).is_some_and(|(word, bits)| self.names[word] & bits != bits)
    }

    /// Whether `field` has the same cells as its [`general`] form.
    fn allows_general(&self, field: &Field) -> bool {
        match field {
            Field::Path(_, Records::All) => !self.has_other_case,
            Field::Path(_, Records::Json) => !self.has_other_case && !self.has_hashes,
            Field::Path(_, Records::Hashes) => !self.has_other_case && !self.has_strings,
            _ => !self.has_hashes,
        }
    }
}

impl ColumnSegment {
    /// Parses exactly these fields. `None` if they are too large.
    pub fn parse(rows: &Rows, fields: impl IntoIterator<Item = Field>) -> Option<Self> {
        let fields =
            Vec::from_iter(IndexSet::<Field>::from_iter([Field::Key].into_iter().chain(fields)));
        let (mut builder, mut deadlines, mut mixture) =
            (BatchBuilder::with_names(&fields[1..]), Vec::new(), Mixture::default());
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
        mixture.names = builder.names();
        deadlines.sort_unstable();
        let row_bytes = rows.iter().map(|(key, row)| key.len() + row.value.len()).sum::<usize>()
            / rows.count().max(1);
        let keys = Column::Keys(KeyColumn::of(rows.iter().map(|(key, _)| key)));
        Some(Self {
            row_bytes,
            fields: fields.into(),
            names: builder.member_names().cloned().map(Arc::new),
            columns: [Arc::new(keys)].into_iter().chain(builder.take().columns).collect(),
            too_large: Vec::new(),
            deadlines,
            mixture,
        })
    }

    /// Parses the `needed` fields, then those that were `kept` so far, and with `adds_usual` the `usual` ones that turn out
    /// to be compact.
    pub fn parse_for(
        rows: &Rows,
        needed: &[Field],
        kept: &[Field],
        usual: &[Field],
        adds_usual: bool,
    ) -> Option<Self> {
        let optional = if adds_usual { usual } else { &[] };
        let mut all = needed.iter().chain(kept).chain(optional);
        let reads_records =
            all.any(|field| matches!(field, Field::Path(..) | Field::Broken | Field::Unlisted));
        // `Unlisted` depends on the query, so it gets no column.
        let needed = &Vec::from_iter(needed.iter().filter(|own| **own != Field::Unlisted).cloned());
        let parse = |mut needed: Vec<Field>| {
            let room = FIELDS_MAX.saturating_sub(needed.len());
            if reads_records {
                needed.insert(0, Field::Broken);
            }
            let others = IndexSet::<&Field>::from_iter(
                kept.iter().chain(optional).filter(|field| !needed.contains(field)),
            );
            let segment =
                Self::parse(rows, needed.iter().chain(others.into_iter().take(room)).cloned())?;
            Some(segment.with_columns(|at| {
                needed.contains(&segment.fields[at])
                    || kept.contains(&segment.fields[at])
                    || !matches!(*segment.columns[at], Column::Cells(_))
            }))
        };
        // A field is spelled as in the rows, so that `price` and `"Price"` share a column.
        let spelled = |field: &Field| {
            kept.iter()
                .chain(usual)
                .find(|own| is_same_member(field, own))
                .cloned()
                .unwrap_or_else(|| general(field))
        };
        parse(needed.iter().map(spelled).collect())
            .filter(|segment| segment.positions(needed).is_some())
            .or_else(|| parse(needed.to_vec()))
    }

    /// The number of leading columns that are kept as long as any other column is.
    fn fixed_columns(&self) -> usize {
        1 + usize::from(self.fields.get(1) == Some(&Field::Broken))
    }

    /// The columns that count as read by a read of `positions`.
    pub fn used_by(&self, positions: &[Position]) -> impl Iterator<Item = usize> {
        (0..self.fixed_columns()).chain(positions.iter().flatten().copied())
    }

    /// The same rows with their keys, and with the columns whose position `stays`.
    pub fn with_columns(&self, stays: impl Fn(usize) -> bool) -> Self {
        let left: Vec<usize> = (0..self.fields.len()).filter(|at| *at == 0 || stays(*at)).collect();
        Self {
            fields: left.iter().map(|at| self.fields[*at].clone()).collect(),
            columns: left.iter().map(|at| self.columns[*at].clone()).collect(),
            too_large: self.too_large.clone(),
            deadlines: self.deadlines.clone(),
            names: self.names.clone(),
            ..*self
        }
    }

    /// Leaves out the columns that would be a second copy of the rows. It remembers their
    /// fields, and those that are `known` to be too large.
    pub fn without_large_columns(&self, known: &[Field]) -> Self {
        let (rows, bytes_max) = (self.rows(), (self.row_bytes * 3 / 4).max(SHORT_BYTES));
        let is_large = |at: &usize| {
            // A packed column would look large beside a few rows, only because of its fixed part.
            matches!(*self.columns[*at], Column::Cells(_) | Column::Dictionary { .. })
                && self.columns[*at].size_bytes() > size_of::<Column>() + rows.max(1) * bytes_max
        };
        let large: Vec<usize> =
            (self.fixed_columns()..self.fields.len()).filter(is_large).collect();
        let fields = large.iter().map(|at| &self.fields[*at]).chain(known);
        Self {
            too_large: IndexSet::<&Field>::from_iter(fields)
                .into_iter()
                .take(FIELDS_MAX)
                .cloned()
                .collect(),
            ..self.with_columns(|at| !large.contains(&at))
        }
    }

    /// Whether the segment lacks one of the `fields` because it is too large.
    pub fn refuses(&self, fields: &[Field]) -> bool {
        fields.iter().any(|field| self.position_in(&self.too_large, field).is_some())
    }

    /// Whether the `fields` have a `*` that only the stored rows can check.
    pub fn may_have_unlisted(&self, fields: &[Field]) -> bool {
        let star = fields.iter().position(|field| *field == Field::Unlisted);
        star.zip(self.names.as_ref())
            .is_some_and(|(star, names)| !names.are_listed(&fields[..star]))
    }

    /// Replaces the rows of the ascending `keys` by `rows`, which have some of these keys. `None` if the result is too large.
    pub fn updated(&self, keys: &[&[u8]], rows: &Rows) -> Option<Self> {
        let new = Self::parse(rows, self.fields.iter().cloned())?;
        let (mut runs, mut key_runs, mut next_old, mut next_new) = (Vec::new(), Vec::new(), 0, 0);
        for key in keys {
            let found = self.keys().search(key);
            let (Ok(rank) | Err(rank)) = found;
            push_run(&mut runs, 0, next_old..rank);
            push_run(&mut key_runs, 0, next_old..rank);
            next_old = rank + usize::from(found.is_ok());
            if next_new < rows.count() && rows.get(next_new).0 == *key {
                push_run(&mut runs, 1, next_new..next_new + 1);
                // A key that stays is not encoded again.
                let (source, row) = found.map_or((1, next_new), |row| (0, row));
                push_run(&mut key_runs, source, row..row + 1);
                next_new += 1;
            }
        }
        push_run(&mut runs, 0, next_old..self.rows());
        push_run(&mut key_runs, 0, next_old..self.rows());
        Self::splice([self, &new], &runs, &key_runs)
    }

    /// A copy of some of its `rows`. `None` if it is too large.
    pub fn part(&self, rows: Range<usize>) -> Option<Self> {
        let mut runs = Vec::new();
        push_run(&mut runs, 0, rows);
        Self::splice([self, self], &runs, &runs)
    }

    /// The positions of the rows within `span`.
    pub fn rows_in(&self, span: &KeyRange) -> Range<usize> {
        let end = if span.end().is_empty() { self.rows() } else { self.keys().rank(span.end()) };
        self.keys().rank(span.start())..end
    }

    /// Divides the rows of `span` evenly, if they are too many or too large for one chunk.
    pub fn divided(self, span: &KeyRange, chunk_rows: usize) -> Option<Vec<(KeyRange, Self)>> {
        let rows = self.rows();
        let count =
            rows.div_ceil(chunk_rows).max(self.size_bytes().div_ceil(CHUNK_BYTES_MAX)).min(rows);
        if count <= 1 {
            return Some(vec![(span.clone(), self)]);
        }
        let bound = |row: usize| match row {
            0 => span.start().clone(),
            _ if row == rows => span.end().clone(),
            _ => self.key(row),
        };
        let part = |part: usize| {
            let (first, end) = (rows * part / count, rows * (part + 1) / count);
            Some((KeyRange::new(bound(first), bound(end)).ok()?, self.part(first..end)?))
        };
        (0..count).map(part).collect()
    }

    /// Whether this number of `rows` fills only a small part of a chunk.
    pub fn are_few(&self, rows: usize, chunk_rows: usize) -> bool {
        4 * rows < chunk_rows.min(CHUNK_BYTES_MAX / self.row_bytes.max(1))
    }

    /// Combines rows of two segments with the same fields. The `key_runs` have the same keys as the `runs`.
    fn splice(sources: [&Self; 2], runs: &[SourceRun], key_runs: &[SourceRun]) -> Option<Self> {
        let keys = if key_runs == [(0, 0..sources[0].rows())] {
            sources[0].columns[0].clone()
        } else {
            let runs =
                key_runs.iter().map(|(source, rows)| (sources[*source].keys(), rows.clone()));
            Arc::new(Column::Keys(KeyColumn::splice(&Vec::from_iter(runs))))
        };
        let column = |at: usize| {
            let runs: Vec<Run<'_>> = runs
                .iter()
                .map(|(source, rows)| (&*sources[*source].columns[at], rows.clone()))
                .collect();
            Column::splice(&runs, BYTES_MAX).map(Arc::new)
        };
        let others = (1..sources[0].fields.len()).map(column);
        let columns = [Some(keys)].into_iter().chain(others).collect::<Option<_>>()?;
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
            names: std::array::from_fn(|word| a.names[word] | b.names[word]),
        };
        let names = match sources.map(|source| source.names.as_ref()) {
            [Some(a), Some(b)] if a == b => Some(a.clone()),
            [a, b] => a.zip(b).map(|(a, b)| a.union(b).into()),
        };
        Some(Self {
            names,
            fields: sources[0].fields.clone(),
            columns,
            too_large: Vec::new(),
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

    fn keys(&self) -> &KeyColumn {
        let Column::Keys(keys) = &*self.columns[0] else { unreachable!("the keys come first") };
        keys
    }

    pub fn rows(&self) -> usize {
        self.keys().count()
    }

    pub fn key(&self, row: usize) -> Key {
        Key::copy_from_slice(self.keys().key(row, &mut Vec::new()))
    }

    pub fn find(&self, key: &[u8]) -> Option<u16> {
        self.keys().search(key).ok().map(|row| row as u16)
    }

    /// The column of each field. `None` if the segment lacks a field that a row may have.
    pub fn positions(&self, fields: &[Field]) -> Option<Vec<Position>> {
        let position = |field: &Field| {
            if *field == Field::Unlisted {
                return (self.names.is_some() && !self.may_have_unlisted(fields)).then_some(None);
            }
            let found = self.position_in(&self.fields, field);
            (found.is_some() || self.mixture.lacks(field)).then_some(found)
        };
        fields.iter().map(position).collect()
    }

    fn position_in(&self, list: &[Field], field: &Field) -> Option<usize> {
        list.iter().position(|own| own == field).or_else(|| {
            list.iter()
                .position(|own| is_same_member(field, own))
                .filter(|_| self.mixture.allows_general(field))
        })
    }

    fn expired(&self, at: Timestamp) -> impl Iterator<Item = u16> {
        self.deadlines.iter().take_while(move |(deadline, _)| *deadline <= at).map(|(_, row)| *row)
    }

    /// The number of the rows that are among the ascending `hidden` ones, or have expired by `at`.
    pub fn count_hidden(&self, hidden: &[u16], at: Timestamp) -> usize {
        hidden.len() + self.expired(at).filter(|row| hidden.binary_search(row).is_err()).count()
    }

    /// The columns at `positions` without the `hidden` rows, those that have expired by `at`, and those that are not `within` a span.
    pub fn batch(
        &self,
        positions: &[Position],
        at: Timestamp,
        within: Option<&KeyRange>,
        hidden: &[u16],
    ) -> Batch {
        let missing = || Arc::new(BatchBuilder::missing_column(self.rows()));
        let column = |at: &Position| at.map_or_else(missing, |at| self.columns[at].clone());
        let columns = positions.iter().map(column).collect();
        let mut hidden = hidden.to_vec();
        hidden.extend(self.expired(at));
        if let Some(span) = within {
            let Range { start, end } = self.rows_in(span);
            hidden.extend((0..start).chain(end..self.rows()).map(|row| row as u16));
        }
        hidden.sort_unstable();
        hidden.dedup();
        Batch { rows: self.rows(), columns, hidden }
    }

    pub fn size_bytes(&self) -> usize {
        let steps = self
            .fields
            .iter()
            .chain(&self.too_large)
            .flat_map(|field| if let Field::Path(steps, _) = field { &steps[..] } else { &[] });
        let names: usize = steps
            .map(|step| size_of::<Field>() + size_of::<Step>() + step.name().map_or(0, <[u8]>::len))
            .sum();
        let columns: usize = self.columns.iter().map(|column| column.size_bytes()).sum();
        size_of::<Self>()
            + names
            + self.names.as_deref().map_or(0, MemberNames::size_bytes)
            + columns
            + self.deadlines.capacity() * size_of::<(Timestamp, u16)>()
    }
}
