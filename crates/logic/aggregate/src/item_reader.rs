//! The fields that an index reads of a single row.

use crate::input::Place;
use crate::{Function, Functions};
use isotherm_plan::batch::{Extractor, Field};

/// Finds the value and the group of a single row in one pass. Scans read batches instead.
#[derive(Debug, Clone)]
pub(crate) struct ItemReader {
    pub extractor: Extractor,
    /// Slots of the extractor, for those that are fields.
    pub value: Option<usize>,
    pub group: Option<usize>,
}

impl ItemReader {
    pub fn new(functions: &Functions, value: &Place, group: &Place) -> Self {
        let mut extractor = Extractor::default();
        let mut slot = |place: &Place| match place.field() {
            Field::Path(steps, records) => Some(extractor.add(&steps, records)),
            _ => None,
        };
        let value = if functions.any(Function::is_numeric) { slot(value) } else { None };
        let group = slot(group);
        Self { extractor, value, group }
    }
}
