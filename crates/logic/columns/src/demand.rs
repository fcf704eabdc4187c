//! The spans and fields of a replica that queries have read in the last day.

use indexmap::IndexSet;
use isotherm_plan::batch::Field;
use isotherm_types::{Key, KeyRange};
use std::sync::Arc;

const TICKS_PER_HOUR: u64 = 3600;
/// A little more than a day, so that a daily report keeps its columns.
const IDLE_HOURS_MAX: u32 = 25;

/// Fields of a span that queries read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Want {
    /// The keys of the rows.
    pub span: KeyRange,
    /// The fields, beside those that every chunk has.
    pub fields: Arc<[Field]>,
    /// Number of hours that have begun since the last such query.
    pub idle_hours: u32,
}

/// The wants of a replica, the most recent first.
#[derive(Default, Clone)]
pub(crate) struct Demand {
    wants: Vec<Want>,
    /// The hour to which the ages of the wants refer.
    hour: u64,
}

fn touch(a: &KeyRange, b: &KeyRange) -> bool {
    let adjoin =
        |left: &KeyRange, right: &KeyRange| !left.end().is_empty() && left.end() == right.start();
    a.overlaps(b) || adjoin(a, b) || adjoin(b, a)
}

fn is_stored(field: &Field) -> bool {
    match field {
        Field::Path(steps, _) => {
            let bytes = steps.iter().map(|step| 16 + step.name().map_or(0, <[u8]>::len));
            (1..=Want::FIELD_BYTES_MAX).contains(&bytes.sum())
        }
        Field::Value | Field::StringValue => true,
        Field::Key | Field::Unlisted | Field::Broken | Field::WrittenAt => false,
    }
}

impl Want {
    /// Most wants of a replica.
    pub const COUNT_MAX: usize = 32;
    /// Most fields of one want. A chunk that two wants share can hold the fields of both.
    pub const FIELDS_MAX: usize = 30;
    /// Longest path of a field, where each step counts 16 bytes more than its name.
    pub const FIELD_BYTES_MAX: usize = 256;

    /// Disjoint spans in key order, each with the fields of the `wants` in it. Earlier wants have precedence.
    pub fn join(wants: &[Self]) -> Vec<(KeyRange, Arc<[Field]>)> {
        let mut spans = Vec::from_iter(wants.iter().map(|want| want.span.clone()));
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        spans.dedup_by(|next, last| touch(last, next).then(|| *last = last.hull(next)).is_some());
        let with_fields = |span: KeyRange| {
            let inside = wants.iter().filter(|want| span.covers(&want.span));
            let fields = IndexSet::<&Field>::from_iter(inside.flat_map(|want| want.fields.iter()));
            let fields = fields.into_iter().take(Self::FIELDS_MAX).cloned().collect();
            (span, fields)
        };
        spans.into_iter().map(with_fields).collect()
    }

    fn implies<'a>(
        &self,
        span: &KeyRange,
        mut fields: impl Iterator<Item = &'a Field>,
        idle_hours: u32,
    ) -> bool {
        self.idle_hours <= idle_hours
            && self.span.covers(span)
            && fields.all(|field| self.fields.contains(field))
    }
}

impl Demand {
    pub fn advance(&mut self, tick: u64) {
        let passed = (tick / TICKS_PER_HOUR).saturating_sub(self.hour);
        self.hour += passed;
        self.wants.retain_mut(|want| {
            want.idle_hours = want.idle_hours.saturating_add(passed as u32);
            want.idle_hours <= IDLE_HOURS_MAX
        });
    }

    pub fn within(&self, span: &KeyRange) -> Vec<Want> {
        let part = |want: &Want| Some(Want { span: want.span.intersect(span)?, ..want.clone() });
        self.wants.iter().filter_map(part).collect()
    }

    pub fn note(&mut self, span: &KeyRange, fields: &[Field], idle_hours: u32) {
        let fields = fields.iter().filter(|field| is_stored(field)).take(Want::FIELDS_MAX);
        if self.wants.iter().any(|known| known.implies(span, fields.clone(), idle_hours)) {
            return;
        }
        // Copied, because the bounds can share the buffer of a request.
        let [start, end] = [span.start(), span.end()].map(|key| Key::copy_from_slice(key));
        let Ok(span) = KeyRange::new(start, end) else { return };
        let mut new = Want { span, fields: fields.cloned().collect(), idle_hours };
        // Wants for the same fields are joined, so one query for each customer becomes one want for the table.
        let is_full = self.wants.len() >= Want::COUNT_MAX;
        for known in self.wants.iter().filter(|known| known.fields == new.fields) {
            if is_full || (known.idle_hours == idle_hours && touch(&known.span, &new.span)) {
                new.span = new.span.hull(&known.span);
            }
        }
        self.wants.retain(|known| !new.implies(&known.span, known.fields.iter(), known.idle_hours));
        self.wants.insert(self.wants.partition_point(|known| known.idle_hours < idle_hours), new);
        self.wants.truncate(Want::COUNT_MAX);
    }

    /// Adds what `other` wants of `span`.
    pub fn inherit(&mut self, mut other: Self, span: &KeyRange) {
        let tick = self.hour.max(other.hour) * TICKS_PER_HOUR;
        self.advance(tick);
        other.advance(tick);
        other
            .within(span)
            .iter()
            .rev()
            .for_each(|want| self.note(&want.span, &want.fields, want.idle_hours));
    }
}
