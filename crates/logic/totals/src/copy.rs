//! A total as it travels from a leader to its followers.

use crate::residual::ResidualRows;
use crate::template::Template;
use crate::total::{Total, grouped_plan};
use crate::valid_values::ValidValues;
use bytes::Bytes;
use isotherm_codec::{append, decode_prefix};
use isotherm_plan::batch::{Batch, Column, ROWS_MAX};
use isotherm_plan::{Plan, RunningPartial, Variable};
use isotherm_types::{Key, KeyRange, Timestamp};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A larger total stays with its leader, because its copy would hold up the other messages between two nodes.
pub(crate) const COPY_BYTES_MAX: usize = 4 << 20;
/// Another release could fold the same rows differently, so it must not take the copy.
const FORMAT: &str = env!("CARGO_PKG_VERSION");

/// A total of another replica.
pub struct TotalCopy {
    /// All changes that the total includes come from the log entries up to this one.
    pub applied_index: u64,
    pub(crate) span: KeyRange,
    pub(crate) template: Arc<Template>,
    pub(crate) total: Total,
}

#[derive(Serialize, Deserialize)]
struct Sent {
    applied_index: u64,
    span: (Key, Key),
    plan: Bytes,
    at: Timestamp,
    valid_values: Vec<ValidValues>,
    settled: Bytes,
    residual: Vec<SentBatch>,
    skipped_rows: u64,
}

#[derive(Serialize, Deserialize)]
struct SentBatch {
    rows: usize,
    columns: Vec<Bytes>,
    hidden: Vec<u16>,
}

impl SentBatch {
    fn of(Batch { rows, columns, hidden }: Batch) -> Self {
        Self { rows, columns: columns.iter().map(|own| own.encode().into()).collect(), hidden }
    }

    fn into_batch(self, width: usize) -> Option<Batch> {
        let Self { rows, columns, hidden } = self;
        let is_valid = (1..=ROWS_MAX).contains(&rows)
            && columns.len() == width
            && hidden.is_sorted_by(|a, b| a < b)
            && hidden.last().is_none_or(|last| usize::from(*last) < rows);
        let columns = columns.iter().map(|own| Column::decode(own, rows).map(Arc::new));
        Some(Batch { rows, columns: is_valid.then_some(columns)?.collect::<Option<_>>()?, hidden })
    }
}

impl TotalCopy {
    /// The copy of a `total` of `span` that admits the `template`, from a replica with this `applied_index`.
    /// `None` if its plan or its groups are too large.
    pub fn encode(
        span: &KeyRange,
        (total, template): (&Total, &Template),
        applied_index: u64,
    ) -> Option<Vec<u8>> {
        let sent = Sent {
            applied_index,
            span: (span.start().clone(), span.end().clone()),
            plan: template.plan.encode().ok()?.into(),
            at: total.at(),
            valid_values: total.valid_values.clone(),
            settled: total.settled.encode().ok()?.into(),
            residual: total.residual.batches().map(SentBatch::of).collect(),
            skipped_rows: total.skipped_rows,
        };
        let mut bytes = Vec::new();
        append(&(FORMAT, sent), &mut bytes);
        Some(bytes)
    }

    /// `None` if the `bytes` are damaged, or come from another release.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let format = decode_prefix::<String>(bytes, COPY_BYTES_MAX).ok();
        let (_, head) = format.filter(|(format, _)| format == FORMAT)?;
        let (sent, read) = decode_prefix::<Sent>(&bytes[head..], 2 * COPY_BYTES_MAX).ok()?;
        let Sent { applied_index, span, plan, at, valid_values, settled, residual, skipped_rows } =
            sent;
        let plan = Plan::decode(&plan).ok().filter(|plan| !plan.needs_stored_rows())?;
        let template = Template::of(&plan).ok()?;
        let fits = |(own, valid): (&Variable, &ValidValues)| {
            valid.suits(own.kind) && valid.admits(own.value(&plan))
        };
        let is_valid = head + read == bytes.len()
            && valid_values.len() == template.variables.len()
            && template.variables.iter().zip(&valid_values).all(fits)
            && (residual.is_empty() || valid_values.iter().any(ValidValues::is_sliding));
        let grouped = is_valid.then(|| grouped_plan(&template, &valid_values))?;
        let settled =
            RunningPartial::decode(&settled, grouped.as_ref().unwrap_or(&template.running)).ok()?;
        // The last column has the keys.
        let batches = residual.into_iter().map(|own| own.into_batch(plan.fields.len() + 1));
        let residual = batches.collect::<Option<ResidualRows>>()?;
        let settled = settled.into();
        let total = Total { at, valid_values, settled, residual, skipped_rows, changed_rows: 0 };
        let span = KeyRange::new(span.0, span.1).ok()?;
        Some(Self { applied_index, span, template: template.into(), total })
    }

    /// The total includes every change up to this timestamp, and no later one.
    pub fn at(&self) -> Timestamp {
        self.total.at()
    }

    /// Memory in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        self.template.size_bytes() + self.total.size_bytes()
    }
}
