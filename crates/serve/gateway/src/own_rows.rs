//! The rows that a block has written and not committed, and how its queries see them.

use crate::error::GatewayError;
use crate::statement_text::off_thread;
use isotherm_plan::{Fold, Partial, Plan, Sink};
use isotherm_schema::Tables;
use isotherm_table_writer::RowChange;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

pub(crate) type OwnRows = BTreeMap<Key, OwnRow>;

/// A change that is not committed.
#[derive(Debug, Clone)]
pub(crate) struct OwnRow {
    pub change: RowChange,
    /// The declarations by which it was made.
    pub tables: Arc<Tables>,
    /// Whether a stored row with its key is a duplicate, and not a reason to run the statement again.
    pub must_be_new: bool,
    /// Its line in `COPY`, or 0.
    pub line: u64,
}

impl OwnRow {
    /// This change together with an `earlier` one of its key, whose guard it takes.
    pub fn after(mut self, earlier: Option<&Self>) -> Self {
        let Some(earlier) = earlier else { return self };
        self.change.old.clone_from(&earlier.change.old);
        Self { tables: earlier.tables.clone(), must_be_new: earlier.must_be_new, ..self }
    }

    /// Its memory, with that of its place in a map and in a commit.
    pub fn size_bytes(&self) -> usize {
        let RowChange { key, old, new, .. } = &self.change;
        let values = old.iter().map(|own| &own.value).chain(new.iter().map(|own| &own.0));
        3 * size_of::<Self>() + key.len() + values.map(|own| own.len()).sum::<usize>()
    }
}

/// What the next read of a query takes from its block.
pub(crate) struct DividedRead {
    pub own: Vec<RowChange>,
    /// The span around these rows and the stored ones.
    pub span: KeyRange,
}

fn within<'r>(rows: &'r OwnRows, span: &KeyRange) -> impl Iterator<Item = &'r RowChange> + use<'r> {
    let from = rows.range::<Key, _>((Bound::Included(span.start()), Bound::Unbounded));
    let span = span.clone();
    from.take_while(move |(key, _)| span.contains(key)).map(|(_, own)| &own.change)
}

/// The keys of a span that precede `key`.
fn before(span: &KeyRange, key: &Key) -> Option<KeyRange> {
    (span.start() < key).then(|| KeyRange::new(span.start().clone(), key.clone()).ok())?
}

impl DividedRead {
    /// Leaves in `spans`, which are in key order, the keys that the leaders read. `None` if the block adds no row to those.
    pub fn of(rows: &OwnRows, plan: &Plan, spans: &mut Vec<KeyRange>) -> Option<Self> {
        if let Sink::Page { .. } = plan.sink {
            // The rows of a page are in key order, so it has either stored ones or one of the block.
            let next = within(rows, spans.first()?).next()?;
            *spans = Vec::from_iter(before(&spans[0], &next.key));
            let span = KeyRange::point(&next.key);
            return spans.is_empty().then(|| Self { own: vec![next.clone()], span });
        }
        let (span, mut own) = (spans.first()?.hull(spans.last()?), Vec::new());
        for whole in std::mem::take(spans) {
            let mut left = Some(whole.clone());
            for change in within(rows, &whole) {
                spans.extend(left.as_ref().and_then(|left| before(left, &change.key)));
                left = left.and_then(|left| left.after(&change.key));
                own.push(change.clone());
            }
            spans.extend(left);
        }
        (!own.is_empty()).then_some(Self { own, span })
    }
}

/// Adds the rows of a block to the `partial` of the stored ones, as a leader would. They count as written `at` the snapshot.
pub(crate) async fn add_own(
    mut partial: Partial,
    plan: Plan,
    (own, at): (Vec<RowChange>, Timestamp),
) -> Result<Partial, GatewayError> {
    off_thread(move || {
        let (mut builder, mut fold, mut waiting) = (plan.builder(), Fold::default(), 0);
        for RowChange { key, new, .. } in &own {
            let Some((value, kind)) = new else { continue };
            waiting += 1;
            if builder.push_version(key, value, *kind, Some(at))? {
                fold.add(&plan, &builder.take())?;
                waiting = 0;
            }
        }
        if waiting > 0 {
            fold.add(&plan, &builder.take())?;
        }
        partial.merge(fold.finish(), &plan)?;
        Ok(partial)
    })
    .await
}
