//! The ranges that did not answer the last Prepare from this node.
//!
//! A transaction prepares them before its other ranges, so it takes no key of a healthy range while it waits for one that
//! is down. This is only a hint: a wrong one costs one transaction a round of replication.

use crate::ranges::{Sent, StepError};
use isotherm_proto::internal::error::Code;
use isotherm_types::{Key, KeyRange};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Most spans. Their keys have at most 8 MiB.
const SPANS_MAX: usize = 1024;

/// Spans that do not overlap, by their first key.
#[derive(Default)]
pub struct FailingSpans(Mutex<BTreeMap<Key, KeyRange>>);

impl FailingSpans {
    /// Notes how a Prepare or a Commit in `span` has ended. A range that refuses it with a reason is not down.
    pub fn note(&self, span: &KeyRange, sent: &Sent) {
        let has_failed = matches!(
            &sent.reply,
            Err(StepError::Failed(error)) if matches!(error.code(), Code::Unavailable | Code::Indeterminate)
        );
        let mut spans = self.0.lock();
        spans.retain(|_, known| !known.overlaps(span));
        if has_failed {
            if spans.len() >= SPANS_MAX {
                spans.pop_first();
            }
            spans.insert(span.start().clone(), span.clone());
        }
    }

    pub fn contains(&self, key: &Key) -> bool {
        contains(&self.0.lock(), key)
    }

    /// Separates the `items` of failing ranges from the others. The items of one key stay together and in order.
    pub fn partition<T>(&self, items: Vec<T>, key_of: impl Fn(&T) -> &Key) -> [Vec<T>; 2] {
        let spans = self.0.lock();
        if spans.is_empty() {
            return [Vec::new(), items];
        }
        let (failing, others) = items.into_iter().partition(|item| contains(&spans, key_of(item)));
        [failing, others]
    }
}

fn contains(spans: &BTreeMap<Key, KeyRange>, key: &Key) -> bool {
    spans.range::<Key, _>(..=key).next_back().is_some_and(|(_, span)| span.contains(key))
}
