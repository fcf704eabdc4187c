//! What a node computes of its rows.

use crate::batch::{BatchBuilder, Extractor, Field};
use crate::error::{PlanError, Result, require};
use crate::expr::{Expr, ExprId, Program};
use crate::sink::{Aggregate, Function, MEMORY_MAX, Ranking};
use isotherm_codec::decode_prefix;
use isotherm_types::limits::{PLAN_BYTES_MAX, SQL_COLUMNS_MAX};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The first byte of plans and their partials. A plan with a new operation needs a higher one, which older nodes refuse.
const FORMAT: u8 = 1;
/// The highest format that an operation needs.
const FORMAT_MAX: u8 = 2;

/// The part of a query that runs beside the rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The columns that `program` reads.
    pub fields: Vec<Field>,
    /// All expressions.
    pub program: Program,
    /// Only rows for which this is true go to the sink.
    pub condition: Option<ExprId>,
    /// What is kept of them.
    pub sink: Sink,
}

/// What is kept of the accepted rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sink {
    /// Aggregates for each combination of keys.
    Groups {
        /// Without any, all rows are one group.
        keys: Vec<ExprId>,
        /// What is computed for each group.
        aggregates: Vec<Aggregate>,
    },
    /// The first rows in some order.
    Best(Ranking),
    /// Some of the first rows in key order, and where to go on. So a slow reader occupies no node between two pages.
    Page {
        /// The position of [`Field::Key`].
        key: usize,
        /// The columns of the result.
        outputs: Vec<ExprId>,
        /// Most rows.
        limit: u64,
    },
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    let mut bytes = vec![FORMAT];
    bincode::serde::encode_into_std_write(value, &mut bytes, bincode::config::standard())
        .map_err(PlanError::malformed)?;
    Ok(bytes)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let [FORMAT..=FORMAT_MAX, rest @ ..] = bytes else { return Err(PlanError::TooNew) };
    let (value, read) = decode_prefix(rest, MEMORY_MAX).map_err(PlanError::malformed)?;
    require(read == rest.len(), "bytes follow its end").map(|()| value)
}

fn check_size(encoded: &[u8]) -> Result<()> {
    let why =
        "the names and constants of the query take more than 1 MiB: use fewer or shorter ones";
    if encoded.len() > PLAN_BYTES_MAX { Err(PlanError::Limit(why)) } else { Ok(()) }
}

impl Plan {
    /// The form in which it is sent.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut bytes = encode(self)?;
        for expr in &self.program.0 {
            if let Expr::Call(op, _) = expr {
                bytes[0] = bytes[0].max(op.format());
            }
        }
        check_size(&bytes).map(|()| bytes)
    }

    /// Decodes and validates a plan.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        check_size(bytes)?;
        let plan: Self = decode(bytes)?;
        plan.validate().map(|()| plan)
    }

    /// Checks its limits, and that everything exists that it refers to.
    pub fn validate(&self) -> Result<()> {
        self.program.validate(self.fields.len())?;
        let is_too_deep = |field: &Field| matches!(field, Field::Path(steps, _) if steps.len() > Extractor::STEPS_MAX);
        let mut used = self.deciding();
        // The planner adds these by itself.
        let added = [Field::Key, Field::Unlisted]
            .iter()
            .filter(|field| self.fields.contains(field))
            .count();
        if self.fields.len() - added > SQL_COLUMNS_MAX
            || used.len() > 2 * SQL_COLUMNS_MAX
            || self.fields.iter().any(is_too_deep)
        {
            return Err(PlanError::Limit(
                "the query has too many columns or aggregates, or a path of more than 128 steps: simplify it",
            ));
        }
        let (outputs, is_valid) = match &self.sink {
            Sink::Groups { aggregates, .. } => (
                &[][..],
                !aggregates
                    .iter()
                    .any(|one| matches!(one.function, Function::ApproxQuantile(1_000_001..))),
            ),
            Sink::Best(ranking) => (&ranking.outputs[..], !ranking.order.is_empty()),
            Sink::Page { key, outputs, .. } => {
                (&outputs[..], self.fields.get(*key) == Some(&Field::Key))
            }
        };
        used.extend(outputs.iter().chain(&self.condition));
        require(
            is_valid
                && outputs.len() <= SQL_COLUMNS_MAX
                && used.iter().all(|id| *id < self.program.0.len()),
            "an unusable sink",
        )
    }

    /// The expressions that the sink needs of every accepted row.
    pub(crate) fn deciding(&self) -> Vec<ExprId> {
        match &self.sink {
            Sink::Groups { keys, aggregates } => {
                keys.iter().copied().chain(aggregates.iter().map(|one| one.argument)).collect()
            }
            Sink::Best(ranking) => ranking.order.iter().map(|(id, _)| *id).collect(),
            Sink::Page { .. } => Vec::new(),
        }
    }

    pub(crate) fn aggregates(&self) -> &[Aggregate] {
        if let Sink::Groups { aggregates, .. } = &self.sink { aggregates } else { &[] }
    }

    /// A measure of its work per row.
    pub fn weight(&self) -> usize {
        self.program.weight().max(self.fields.len()).max(self.deciding().len())
    }

    /// Makes batches for it.
    pub fn builder(&self) -> BatchBuilder {
        BatchBuilder::new(&self.fields, self.weight())
    }
}
