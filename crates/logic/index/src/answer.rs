//! What an index answers.

use crate::no_answer::NoAnswer;
use isotherm_aggregate::{AggregateError, Partial};
use isotherm_types::{Key, KeyRange};

/// What an index knows about a span at one timestamp.
#[derive(Default)]
pub struct Answer {
    /// Aggregates of disjoint spans.
    pub known: Vec<(KeyRange, Partial)>,
    /// The rest of the span, which has to be read.
    pub unknown: Vec<KeyRange>,
    /// Why it has to be read. Of several reasons, that of a leaf takes precedence over the ends of the span.
    pub why: Option<NoAnswer>,
}

impl Answer {
    /// Adds the span from `start` to `end`, which has to be read.
    pub(crate) fn add_unknown(&mut self, start: &Key, end: &Key, why: NoAnswer) {
        self.why = self.why.filter(|known| *known != NoAnswer::Edge).or(Some(why));
        let before = self.unknown.pop_if(|last| last.end() == start);
        let start = before.as_ref().map_or(start, KeyRange::start);
        self.unknown.push(span_of(start, end));
    }

    /// Extends the last known span by the next leaf, or begins another one. Returns whether the leaf is known.
    pub(crate) fn add_known(
        &mut self,
        start: &Key,
        end: &Key,
        merge: impl FnOnce(&mut Partial) -> Result<bool, AggregateError>,
    ) -> Result<bool, AggregateError> {
        if let Some((span, partial)) = self.known.last_mut()
            && span.end() == start
        {
            let is_known = merge(partial)?;
            if is_known {
                *span = span_of(span.start(), end);
            }
            return Ok(is_known);
        }
        let mut partial = Partial::new();
        let is_known = merge(&mut partial)?;
        if is_known {
            self.known.push((span_of(start, end), partial));
        }
        Ok(is_known)
    }
}

/// The span between two bounds of leaves.
pub(crate) fn span_of(start: &Key, end: &Key) -> KeyRange {
    KeyRange::new(start.clone(), end.clone()).expect("leaves ascend")
}
