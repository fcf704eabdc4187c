//! What only complete groups can show: values that an aggregate has left out, and values with several spellings.

use crate::error::Result;
use crate::partial::{Partial, ScanReport};
use crate::plan::Plan;
use crate::sink::KeyTwins;
use crate::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Looks at all groups of a result, which can come in several parts.
pub struct GroupCheck {
    keys: KeyTwins,
    /// For each aggregate, how many values it has left out, and the least that it has counted in several spellings.
    aggregates: Vec<(u64, Option<Value>)>,
}

impl GroupCheck {
    /// Fails for a plan without groups.
    pub fn new(plan: &Plan) -> Result<Self> {
        let (keys, aggregates) = plan.grouping()?;
        Ok(Self { keys: KeyTwins::new(keys.len()), aggregates: vec![(0, None); aggregates.len()] })
    }

    /// Adds groups that no other part has.
    pub fn add(
        &mut self,
        Partial { groups, .. }: &Partial,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<()> {
        for (at, (left_out, twin)) in self.aggregates.iter_mut().enumerate() {
            *left_out = left_out.saturating_add(groups.left_out(at));
            *twin = twin.take().into_iter().chain(groups.counted_twin(at)).min();
        }
        self.keys.add(groups.keys(is_wanted))
    }

    /// Whether [`Self::compare`] has anything to do.
    pub fn needs_comparison(&self) -> bool {
        self.keys.needs_comparison()
    }

    /// Looks at a part again, after all were added.
    pub fn compare(&mut self, partial: &Partial, is_wanted: &dyn Fn() -> bool) -> Result<()> {
        self.keys.compare(partial.groups.keys(is_wanted))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.keys.size_bytes()
    }

    /// Adds what it has seen to the `report` of the plan.
    pub fn finish(self, plan: &Plan, report: &mut ScanReport) -> Result<()> {
        let (keys, aggregates) = plan.grouping()?;
        let (counts, twins): (Vec<u64>, Vec<_>) = self.aggregates.into_iter().unzip();
        // `min` and `max` of one expression leave out the same values, and `arg_max` some of them, so the largest count stays.
        let left_out = aggregates.iter().map(|one| one.operands(&plan.program)[0]).zip(counts);
        for (id, count) in BTreeMap::from_iter(BTreeSet::from_iter(left_out)) {
            report.add_invalid(id, count);
        }
        let counted = aggregates.iter().map(|one| one.argument).zip(twins);
        for (subject, twin) in keys.iter().copied().zip(self.keys.into_least()).chain(counted) {
            plan.twin_diagnostic(subject, twin)
                .iter()
                .for_each(|diagnostic| report.diagnostics.add(diagnostic));
        }
        Ok(())
    }
}
