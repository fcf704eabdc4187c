//! The result of a plan over some rows.

use crate::batch::Cell;
use crate::diagnostics::{Diagnostics, Topic};
use crate::error::{PlanError, Result, require};
use crate::expr::{Expr, ExprId};
use crate::plan::{self, Plan, Sink};
use crate::sink::{Best, Groups, KeyTwins, Ranking, Summary, decode_row};
use crate::value::Value;
use isotherm_types::Key;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What the rows have shown beside the result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanReport {
    /// Number of rows, whether the condition accepted them or not.
    pub rows: u64,
    /// The fields that one of them has.
    pub seen: BTreeSet<usize>,
    /// For how many rows an expression was invalid.
    pub invalid: BTreeMap<ExprId, u64>,
    /// The least name of a field that `*` has left out.
    pub unlisted: Option<String>,
    /// They are sent after the partial.
    #[serde(skip)]
    pub diagnostics: Diagnostics,
}

impl ScanReport {
    /// Adds those of other rows.
    pub fn merge(&mut self, other: Self) {
        self.rows = self.rows.saturating_add(other.rows);
        self.seen.extend(other.seen);
        self.diagnostics.merge(other.diagnostics);
        other.invalid.into_iter().for_each(|(id, count)| self.add_invalid(id, count));
        self.unlisted = self.unlisted.take().into_iter().chain(other.unlisted).min();
    }

    /// Counts invalid values of an expression.
    pub fn add_invalid(&mut self, id: ExprId, count: u64) {
        if count > 0 {
            let sum = self.invalid.entry(id).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.diagnostics.size_bytes()
            + 16 * self.seen.len()
            + 32 * self.invalid.len()
            + self.unlisted.as_ref().map_or(0, String::len)
    }
}

/// Rows of a result, in their order.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Page {
    /// Each is for [`decode_row`].
    pub rows: Vec<Box<[u8]>>,
    /// If set, the keys after this one are still to be read.
    pub last_key: Option<Key>,
    /// About the rows that were read for it.
    pub report: ScanReport,
}

impl Page {
    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let rows: usize = self.rows.iter().map(|row| row.len() + 32).sum();
        rows + self.report.size_bytes() + self.last_key.as_ref().map_or(0, Key::len)
    }
}

/// The result over some rows. Partials of disjoint spans merge in any order.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Partial {
    pub(crate) report: ScanReport,
    pub(crate) groups: Groups,
    pub(crate) best: Best,
    /// By the first key that was read for each. They keep their own reports, because those after a gap are read again.
    pub(crate) pages: BTreeMap<Key, Page>,
}

impl Partial {
    /// Lets it grow to `bytes` when it is merged, and when it is finished.
    pub fn allow(&mut self, bytes: usize) {
        (self.groups.allowed_bytes, self.best.allowed_bytes) = (bytes, bytes);
    }

    /// What it knows about its rows, unless it has pages.
    pub fn report(&self) -> &ScanReport {
        &self.report
    }

    /// What its rows have shown, unless it has pages.
    pub fn diagnostics(&self) -> &Diagnostics {
        &self.report.diagnostics
    }

    /// The key of a group that an index knows by this cell of the [grouped field](Plan::grouped_field). It gets the diagnostics that its
    /// rows would get.
    pub fn key_of(&mut self, cell: Cell<'_>, plan: &Plan) -> Option<Value> {
        let (field, key) = plan.grouped_field()?;
        let value = match key {
            Expr::Spelling(_) => cell.spelling(),
            Expr::Call(op, _) => op.apply(&[cell.value()]),
            _ => cell.value(),
        };

        if cell.is_empty_text() && plan.checks.keeps_empty().contains(&field) {
            return (!matches!(key, Expr::Call(..))).then(|| Value::text(""));
        }
        if cell.may_be_id() && matches!(key, Expr::Column(_)) {
            self.report.diagnostics.note(
                field,
                Topic::IdAsNumber,
                cell.bytes().unwrap_or_default(),
            );
        }
        Some(value)
    }

    /// Adds a group that an index knows. Every row of it has all fields of the plan.
    pub fn add_summary(&mut self, key: &[Value], summary: &Summary, plan: &Plan) -> Result<()> {
        self.report.rows += summary.rows;
        // An index knows nothing of a field that no expression reads.
        self.report.seen.extend(plan.program.0.iter().filter_map(|expr| match expr {
            Expr::Column(column) | Expr::Spelling(column) | Expr::Key { column, .. } => {
                Some(*column)
            }
            _ => None,
        }));
        self.groups.add_summary(key, summary, plan.aggregates())
    }

    /// Memory in bytes; at least its encoded size.
    pub fn size_bytes(&self) -> usize {
        let pages: usize =
            self.pages.iter().map(|(first, page)| first.len() + page.size_bytes()).sum();
        self.report.size_bytes() + self.groups.size_bytes() + self.best.size_bytes() + pages
    }

    /// Whether no row was read for it.
    pub fn is_empty(&self) -> bool {
        self.report.rows == 0 && self.groups.count() + self.best.count() + self.pages.len() == 0
    }

    /// Adds the partial of other rows.
    pub fn merge(&mut self, mut other: Self, plan: &Plan) -> Result<()> {
        self.report.merge(other.report);
        let allowed_bytes = self.groups.allowed_bytes.max(other.groups.allowed_bytes);
        self.allow(allowed_bytes);
        other.groups.allowed_bytes = allowed_bytes;
        match &plan.sink {
            Sink::Groups { .. } | Sink::Firsts { .. } => {
                self.groups.merge(other.groups, plan.aggregates())
            }
            Sink::Best(ranking) => self.best.merge(other.best, ranking.limit),
            Sink::Page { .. } => {
                self.pages.extend(other.pages);
                let mut is_before_gap = true;
                self.pages.retain(|_, page| {
                    is_before_gap && std::mem::replace(&mut is_before_gap, page.last_key.is_none())
                });
                Ok(())
            }
        }
    }

    /// At least one partial, each of about `bytes_max` bytes or less, which merge into this one.
    pub fn split(self, bytes_max: usize, plan: &Plan) -> Result<Vec<Self>> {
        if self.size_bytes() <= bytes_max {
            return Ok(vec![self]);
        }
        let mut parts = vec![Self { report: self.report, ..Self::default() }];
        parts.extend(
            self.groups
                .split(bytes_max, plan.aggregates())?
                .into_iter()
                .map(|groups| Self { groups, ..Self::default() }),
        );
        parts.extend(
            self.best.split(bytes_max)?.into_iter().map(|best| Self { best, ..Self::default() }),
        );
        parts.extend(
            self.pages.into_iter().map(|page| Self { pages: [page].into(), ..Self::default() }),
        );
        Ok(parts)
    }

    /// Moves its groups into this number of `buckets`. A key gets the same bucket in every partial.
    pub fn take_groups(&mut self, buckets: usize) -> impl Iterator<Item = Self> + use<> {
        let all = std::mem::take(&mut self.groups).into_buckets(buckets);
        all.into_iter().map(|groups| Self { groups, ..Self::default() })
    }

    /// Moves out its sorted rows, each after the key by which it is sorted.
    pub fn take_sorted(&mut self) -> impl Iterator<Item = [Box<[u8]>; 2]> + use<> {
        std::mem::take(&mut self.best).into_keyed_rows()
    }

    /// Forgets which rows of a right join have found a partner, because its table is replaced.
    pub fn forget_matches(&mut self) {
        self.report.diagnostics.forget_matches();
    }

    /// Its scan report alone, unless it has pages.
    pub fn into_report(self) -> ScanReport {
        self.report
    }

    /// The form in which it is sent.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let of_pages = self.pages.values().map(|page| &page.report.diagnostics);
        let diagnostics = Vec::from_iter([self.diagnostics()].into_iter().chain(of_pages));
        plan::encode(self, diagnostics.iter().any(|some| !some.is_empty()).then_some(&diagnostics))
    }

    /// Decodes a partial, and checks that it belongs to `plan`.
    pub fn decode(bytes: &[u8], plan: &Plan) -> Result<Self> {
        let (mut partial, diagnostics): (Self, Option<Vec<Diagnostics>>) = plan::decode(bytes)?;
        let of_pages = partial.pages.values_mut().map(|page| &mut page.report);
        for (report, diagnostics) in
            [&mut partial.report].into_iter().chain(of_pages).zip(diagnostics.unwrap_or_default())
        {
            report.diagnostics.merge(diagnostics);
        }
        let foreign = match plan.sink {
            Sink::Groups { .. } | Sink::Firsts { .. } => partial.best.count() + partial.pages.len(),
            Sink::Best(_) => partial.groups.count() + partial.pages.len(),
            Sink::Page { .. } => partial.groups.count() + partial.best.count(),
        };
        require(foreign == 0, "the result of another sink")?;
        partial.groups.validate(plan.aggregates())?;
        partial.best.measure();
        Ok(partial)
    }

    /// Whether both give the same rows and scan report. Their groups can be in another order.
    pub fn has_result_of(&self, other: &Self, plan: &Plan) -> Result<bool> {
        let (keys, aggregates) = match &plan.sink {
            Sink::Groups { keys, aggregates } => (keys, aggregates),
            Sink::Best(Ranking { outputs, .. })
            | Sink::Firsts { ranking: Ranking { outputs, .. }, .. }
            | Sink::Page { outputs, .. } => {
                // Whether a diagnostic travels with its row depends on the batches.
                let [own, others] = [self, other].map(|one| -> Result<_> {
                    let Page { rows, mut report, .. } = one.clone().into_sorted(plan, &|| true)?;
                    let rows = rows
                        .iter()
                        .map(|row| decode_row(row, outputs.len(), &mut report.diagnostics));
                    Ok((rows.collect::<Result<Vec<_>>>()?, report))
                });
                return Ok(own? == others?);
            }
        };
        let [own, others] = [self, other].map(|Self { groups, .. }| {
            let rows = (0..groups.count()).map(|group| groups.row(group, keys.len(), aggregates));
            let oddities = |at| (groups.left_out(at), groups.counted_twin(at));
            let rows = rows.collect::<Result<BTreeSet<_>>>();
            rows.map(|rows| (rows, Vec::from_iter((0..aggregates.len()).map(oddities))))
        });
        Ok(self.report == other.report && own? == others?)
    }

    /// The rows of a plan without groups.
    pub fn into_page(self) -> Page {
        let mut all = Page { rows: self.best.into_rows(), last_key: None, report: self.report };
        for page in self.pages.into_values() {
            all.rows.extend(page.rows);
            all.report.merge(page.report);
            all.last_key = page.last_key;
        }
        all
    }

    /// The rows of a [`Sink::Best`] or a [`Sink::Firsts`], once all partials are merged.
    pub fn into_sorted(self, plan: &Plan, is_wanted: &dyn Fn() -> bool) -> Result<Page> {
        let Sink::Firsts { keys, ranking } = &plan.sink else { return Ok(self.into_page()) };
        let Self { mut report, groups, .. } = self;
        let mut twins = KeyTwins::new(keys.len());
        twins.add(groups.keys(is_wanted))?;
        twins.compare(groups.keys(is_wanted))?;
        for (key, twin) in keys.iter().zip(twins.into_least()) {
            plan.twin_diagnostic(*key, twin)
                .iter()
                .for_each(|diagnostic| report.diagnostics.add(diagnostic));
        }
        let check = || if is_wanted() { Ok(()) } else { Err(PlanError::CANCELLED) };
        check()?;
        Ok(Page { rows: groups.into_firsts(ranking.limit, &check)?, last_key: None, report })
    }
}
