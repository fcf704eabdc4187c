//! What a node computes of its rows.

use crate::batch::{BatchBuilder, Extractor, Field};
use crate::diagnostics::{Diagnostic, Diagnostics, Topic};
use crate::error::{PlanError, Result, require};
use crate::expr::{Checks, Expr, ExprId, Op, Program, Role, TextOrder};
use crate::join::{Join, JoinKind};
use crate::sink::{Aggregate, Function, MEMORY_MAX, Ranking};
use crate::value::Value;
use isotherm_codec::decode_prefix;
use isotherm_types::limits::{PLAN_BYTES_MAX, SQL_COLUMNS_MAX};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The first byte of a plan or a partial is its format, and a node refuses one that it does not know. This one is only that of
/// partials without diagnostics.
const FIRST_FORMAT: u8 = 1;
/// A plan is followed by its checks and joins, and a partial by its diagnostics.
const SECOND_FORMAT: u8 = 2;
/// Only of plans, and only with further operations.
const THIRD_FORMAT: u8 = 3;
/// Only of plans that use what release 5 lacks.
const FOURTH_FORMAT: u8 = 4;
/// A fold recurses through the joins.
const JOINS_MAX: usize = 128;
/// The number of rounds of joins that count as one for the size of a batch. Most of them end at a quick condition.
const ROUNDS_PER_WEIGHT: usize = 32;

/// The part of a query that runs beside the rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The columns that `program` reads.
    pub fields: Vec<Field>,
    /// All expressions.
    pub program: Program,
    /// Only rows for which this is true go on, to the joins and then to the sink.
    pub condition: Option<ExprId>,
    /// What is kept of them.
    pub sink: Sink,
    /// What its values are checked for.
    #[serde(skip)]
    pub checks: Checks,
    /// In the order in which a row passes them.
    #[serde(skip)]
    pub joins: Vec<Join>,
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
    /// `DISTINCT ON`: the first row for each combination of keys. Those rows are kept as groups, and are sorted at the end.
    Firsts {
        /// What tells the groups apart.
        keys: Vec<ExprId>,
        /// The order within a group, and also that of the result.
        ranking: Ranking,
    },
}

/// With an `appendix`, it has the second format.
pub(crate) fn encode(value: &impl Serialize, appendix: Option<&impl Serialize>) -> Result<Vec<u8>> {
    let (mut bytes, config) = (vec![FIRST_FORMAT], bincode::config::standard());
    bincode::serde::encode_into_std_write(value, &mut bytes, config)
        .map_err(PlanError::malformed)?;
    if let Some(appendix) = appendix {
        bytes[0] = SECOND_FORMAT;
        bincode::serde::encode_into_std_write(appendix, &mut bytes, config)
            .map_err(PlanError::malformed)?;
    }
    Ok(bytes)
}

pub(crate) fn decode<T: DeserializeOwned, A: DeserializeOwned>(
    bytes: &[u8],
) -> Result<(T, Option<A>)> {
    let [format @ FIRST_FORMAT..=FOURTH_FORMAT, rest @ ..] = bytes else {
        return Err(PlanError::TooNew);
    };
    let (value, read) = decode_prefix(rest, MEMORY_MAX).map_err(PlanError::malformed)?;
    let appendix = (*format >= SECOND_FORMAT).then(|| decode_prefix(&rest[read..], MEMORY_MAX));
    let (appendix, more) = appendix.transpose().map_err(PlanError::malformed)?.unzip();
    require(read + more.unwrap_or(0) == rest.len(), "bytes follow its end")
        .map(|()| (value, appendix))
}

fn check_size(encoded: &[u8], table_bytes: usize) -> Result<()> {
    let why =
        "the names and constants of the query take more than 1 MiB: use fewer or shorter ones";
    if encoded.len() > PLAN_BYTES_MAX || table_bytes > MEMORY_MAX {
        Err(PlanError::Limit(why))
    } else {
        Ok(())
    }
}

impl Plan {
    /// If its one key of groups only reads a field, perhaps as a certain type: that field, and the key.
    pub fn grouped_field(&self) -> Option<(usize, &Expr)> {
        let Sink::Groups { keys, .. } = &self.sink else { return None };
        let [key] = keys[..] else { return None };
        match &self.program.0[key] {
            key @ (Expr::Column(field) | Expr::Spelling(field)) => Some((*field, key)),
            key @ Expr::Call(op, all)
                if op.gives_type()
                    && let [one] = all[..]
                    && let Expr::Column(field) = self.program.0[one] =>
            {
                Some((field, key))
            }
            _ => None,
        }
    }

    /// Largest [fan-out](Self::fan_out) that a node accepts, because a slice cannot end within a row.
    pub const FAN_OUT_MAX: usize = 1000;

    /// The form in which it is sent.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut bytes = encode(self, Some(&(&self.checks, &self.joins)))?;
        let uses = |is_new: fn(Op) -> bool| {
            self.program.0.iter().any(|expr| matches!(expr, Expr::Call(op, _) if is_new(*op)))
        };
        if self.reads_write_times() || uses(Op::needs_fourth_format) {
            bytes[0] = FOURTH_FORMAT;
        } else if uses(Op::needs_third_format) {
            bytes[0] = THIRD_FORMAT;
        }
        check_size(&bytes, self.table_bytes()).map(|()| bytes)
    }

    /// Decodes and validates a plan.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        check_size(bytes, 0)?;
        let (plan, appendix) = decode(bytes)?;
        let (checks, joins) = appendix.ok_or_else(|| PlanError::malformed("it has no checks"))?;
        let plan = Self { checks, joins, ..plan };
        plan.validate()?;
        let has_rules =
            plan.program.zone_names().next().is_none() || plan.program.zones().is_some();
        require(has_rules, "it lacks the rules of its time zones")?;
        Join::check_received(&plan.joins, &plan.program)?;
        check_size(bytes, plan.table_bytes())?;
        require(plan.fan_out() <= Self::FAN_OUT_MAX, "its joins are too large")?;
        require(
            plan.keeps_key_order() || !matches!(plan.sink, Sink::Page { .. }),
            "an unusable sink",
        )
        .map(|()| plan)
    }

    /// Whether it reads [`Field::WrittenAt`], which only the stored rows have.
    pub fn reads_write_times(&self) -> bool {
        self.fields.contains(&Field::WrittenAt)
    }

    /// Whether cached columns cannot stand in for the stored rows, because it needs their order or their timestamps.
    pub fn needs_stored_rows(&self) -> bool {
        matches!(self.sink, Sink::Page { .. }) || self.reads_write_times()
    }

    /// Most rows that its joins make of one.
    pub fn fan_out(&self) -> usize {
        self.joins.iter().map(|join| join.index().fan_out()).fold(1, usize::saturating_mul)
    }

    /// Whether its joins allow a [`Sink::Page`].
    fn keeps_key_order(&self) -> bool {
        self.fan_out() == 1 && self.joins.iter().all(|join| join.kind != JoinKind::Right)
    }

    /// Memory of its joined tables, its sets and its zones, in bytes.
    pub fn table_bytes(&self) -> usize {
        let own = |expr: &Expr| match expr {
            Expr::In(_, _, set) => set.size_bytes(),
            Expr::Zones(zones) => zones.size_bytes(),
            _ => 0,
        };
        self.program.0.iter().map(own).chain(self.joins.iter().map(Join::size_bytes)).sum()
    }

    /// Checks its limits, and that everything exists that it refers to.
    pub fn validate(&self) -> Result<()> {
        self.program.validate(self.fields.len())?;
        require(self.joins.len() <= JOINS_MAX, "too many joins")?;
        self.joins.iter().try_for_each(|join| join.validate(&self.program))?;
        let is_too_deep = |field: &Field| matches!(field, Field::Path(steps, _) if steps.len() > Extractor::STEPS_MAX);
        let mut used = Vec::from_iter(self.deciding().into_iter().map(|(id, _)| id));
        used.dedup();
        // The planner adds these by itself.
        let added = [Field::Key, Field::Unlisted, Field::Broken]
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
                !aggregates.iter().any(|one| {
                    matches!(
                        one.function,
                        Function::ApproxQuantile(1_000_001..) | Function::FirstRow
                    ) || one.function.keeper().is_some_and(|at| at >= aggregates.len())
                }),
            ),
            Sink::Best(ranking) | Sink::Firsts { ranking, .. } => {
                (&ranking.outputs[..], !ranking.order.is_empty())
            }
            Sink::Page { key, outputs, .. } => {
                (&outputs[..], self.fields.get(*key) == Some(&Field::Key))
            }
        };
        let Checks { sorted, bounded, texts, .. } = &self.checks;
        require(
            texts.iter().chain([&self.fields.len()]).is_sorted_by(|a, b| a < b),
            "an unknown column",
        )?;
        used.extend(sorted.keys().chain(bounded));
        used.extend(outputs.iter().chain(&self.condition));
        require(
            is_valid
                && outputs.len() <= SQL_COLUMNS_MAX
                && used.iter().all(|id| *id < self.program.0.len()),
            "an unusable sink",
        )
    }

    /// Sorts texts by their bytes where only some have turned out to spell numbers or times. Returns whether it has changed, and
    /// so has to run again. Only the `diagnostics` of all rows can tell that.
    pub fn revise(&mut self, diagnostics: &Diagnostics) -> bool {
        let checks = &mut self.checks;
        let has_changed = checks.revise(diagnostics, &mut self.program);
        match &mut self.sink {
            Sink::Groups { aggregates, .. } => {
                for one in aggregates {
                    if checks.sorted.get(&one.operands(&self.program)[0]) == Some(&TextOrder::Bytes)
                    {
                        one.function = one.function.by_bytes();
                    }
                }
            }
            Sink::Best(ranking) | Sink::Firsts { ranking, .. } => {
                ranking.follow(checks, &self.program)
            }
            Sink::Page { .. } => {}
        }
        has_changed
    }

    pub(crate) fn grouping(&self) -> Result<(&[ExprId], &[Aggregate])> {
        match &self.sink {
            Sink::Groups { keys, aggregates } => Ok((keys, aggregates)),
            _ => Err(PlanError::malformed("a plan without groups")),
        }
    }

    /// The expressions that the sink needs of every accepted row.
    pub(crate) fn deciding(&self) -> Vec<(ExprId, Role)> {
        match &self.sink {
            Sink::Groups { keys, aggregates } => {
                let role = |one: &Aggregate| {
                    if one.function == Function::CountSet { Role::Identity } else { Role::Operand }
                };
                keys.iter()
                    .map(|id| (*id, Role::Identity))
                    .chain(aggregates.iter().flat_map(|one| {
                        one.operands(&self.program).iter().copied().zip([role(one), Role::Identity])
                    }))
                    .collect()
            }
            Sink::Best(ranking) => {
                ranking.sorted(&self.program).map(|id| (id, Role::Operand)).collect()
            }
            Sink::Firsts { keys, ranking } => {
                let sorted = ranking.sorted(&self.program).map(|id| (id, Role::Operand));
                keys.iter().map(|id| (*id, Role::Identity)).chain(sorted).collect()
            }
            Sink::Page { .. } => Vec::new(),
        }
    }

    /// What it keeps for each group.
    pub fn aggregates(&self) -> &[Aggregate] {
        match &self.sink {
            Sink::Groups { aggregates, .. } => aggregates,
            Sink::Firsts { .. } => &[Aggregate { function: Function::FirstRow, argument: 0 }],
            Sink::Best(_) | Sink::Page { .. } => &[],
        }
    }

    /// The diagnostic on a key or a counted expression that has this value in several spellings.
    pub(crate) fn twin_diagnostic(
        &self,
        subject: ExprId,
        twin: Option<Value>,
    ) -> Option<Diagnostic> {
        // A cast to text asks for the spellings.
        let is_checked =
            !matches!(self.program.0[subject], Expr::Call(Op::CastText, _) | Expr::Key { .. });
        twin.filter(|_| is_checked).map(|value| Diagnostic {
            subject,
            topic: Topic::Spellings,
            value,
        })
    }

    /// A measure of its work per row.
    pub fn weight(&self) -> usize {
        self.program
            .weight()
            .max(self.fields.len())
            .max(self.deciding().len())
            .saturating_mul(self.fan_out().div_ceil(ROUNDS_PER_WEIGHT))
    }

    /// Makes batches for it.
    pub fn builder(&self) -> BatchBuilder {
        BatchBuilder::new(&self.fields, self.weight())
    }
}
