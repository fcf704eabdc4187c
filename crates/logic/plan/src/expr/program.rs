//! Expressions as a flat list, in which each refers to earlier ones.

use super::op::{Comparison, Op};
use super::set::Set;
use super::time_op::TimeOp;
use super::vector::Vector;
use crate::batch::Batch;
use crate::error::{PlanError, Result, require};
use crate::value::{Value, Zones};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Most expressions and arguments of a program together.
const WEIGHT_MAX: usize = 32_768;
/// Deepest nesting: the evaluation recurses.
const DEPTH_MAX: usize = 320;

/// The position of an expression in its program.
pub type ExprId = usize;

/// An expression.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Expr {
    /// The same value for every row.
    Constant(Value),
    /// The value in a column of the input.
    Column(usize),
    /// The same as text, as it is stored.
    Spelling(usize),
    /// A column of keys as text, without its first bytes.
    Key {
        /// The column.
        column: usize,
        /// Number of bytes to leave out.
        skipped: usize,
    },
    /// An operation on earlier expressions.
    Call(Op, Vec<ExprId>),
    /// Whether an earlier expression equals one of the constants, by this comparison.
    In(Op, ExprId, Set),
    /// The value in a column of a joined table; null for a row without a partner.
    Joined {
        /// The position of the join in its plan.
        join: usize,
        /// The column.
        column: usize,
    },
    /// The rules for all conversions between zones in its program. It has no value.
    Zones(Zones),
    /// Whether a stored row lacks the field of this column, unlike one that has null there. It needs no format of plans,
    /// because only columns of cluster version 13 use it.
    IsMissing(usize),
    /// Cannot be sent, and so stays the last variant.
    #[serde(skip)]
    External(External),
}

impl Expr {
    /// The expressions that it is computed of.
    pub fn arguments(&self) -> &[ExprId] {
        match self {
            Self::Call(_, arguments) => arguments,
            Self::In(_, argument, _) => std::slice::from_ref(argument),
            _ => &[],
        }
    }

    /// The column, if it is a field as a value or as text.
    pub fn field(&self) -> Option<usize> {
        if let Self::Column(column) | Self::Spelling(column) = self { Some(*column) } else { None }
    }
}

/// A function of stored cells that a front end defines, because its rules are not those of SQL.
pub trait ExternalFunction: std::fmt::Debug + Send + Sync + std::panic::RefUnwindSafe {
    /// The results for `rows`, or for all rows of the batch.
    fn evaluate(&self, batch: &Batch, rows: Option<&[u16]>) -> Vector;
}

/// An [`ExternalFunction`], which equals only itself.
#[derive(Debug, Clone)]
pub struct External(pub Arc<dyn ExternalFunction>);

impl PartialEq for External {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for External {}

impl std::hash::Hash for External {
    fn hash<H: std::hash::Hasher>(&self, _: &mut H) {}
}

/// Expressions over the same input.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program(pub Vec<Expr>);

impl Program {
    /// Appends an expression.
    pub fn push(&mut self, expr: Expr) -> ExprId {
        self.0.push(expr);
        self.0.len() - 1
    }

    /// The expressions that name time zones.
    pub fn zone_names(&self) -> impl Iterator<Item = ExprId> {
        self.0.iter().filter_map(|expr| match expr {
            Expr::Call(Op::Time(TimeOp::Zoned(_)), arguments) => arguments.last().copied(),
            _ => None,
        })
    }

    /// Its rules of zones. A program that stays on the coordinator needs none.
    pub(crate) fn zones(&self) -> Option<&Zones> {
        self.0
            .iter()
            .rev()
            .find_map(|expr| if let Expr::Zones(own) = expr { Some(own) } else { None })
    }

    /// A measure of its work per row: one for each expression, and for each argument beyond the second.
    pub fn weight(&self) -> usize {
        let weight = |expr: &Expr| {
            if let Expr::Call(_, arguments) = expr { arguments.len().max(2) - 1 } else { 1 }
        };
        self.0.iter().map(weight).sum()
    }

    /// Checks that the operations can take a value.
    pub(crate) fn validate_value(value: &Value) -> Result<()> {
        let Value::Number(number) = value else { return Ok(()) };
        let kept = number.clone().in_range();
        require(kept.is_some_and(|kept| kept.small() == number.small()), "a number is out of range")
    }

    /// Checks that it can be evaluated over this number of `columns`.
    pub fn validate(&self, columns: usize) -> Result<()> {
        let mut depths: Vec<usize> = Vec::with_capacity(self.0.len());
        for expr in &self.0 {
            let mut depth = 0;
            match expr {
                Expr::Constant(value) => Self::validate_value(value)?,
                Expr::Joined { .. } | Expr::Zones(_) | Expr::External(_) => {}
                Expr::Column(column)
                | Expr::Spelling(column)
                | Expr::IsMissing(column)
                | Expr::Key { column, .. } => require(*column < columns, "an unknown column")?,
                Expr::In(op, argument, _) => {
                    require(
                        op.comparison() == Some(Comparison::Equal) && *argument < depths.len(),
                        "wrong arguments",
                    )?;
                    depth = depths[*argument] + 1;
                }
                Expr::Call(op, arguments) => {
                    require(
                        op.takes(arguments.len()) && arguments.iter().all(|id| *id < depths.len()),
                        "wrong arguments",
                    )?;
                    depth = arguments.iter().fold(0, |depth, id| depth.max(depths[*id] + 1));
                }
            }
            depths.push(depth);
        }
        if self.weight() > WEIGHT_MAX || depths.iter().any(|depth| *depth > DEPTH_MAX) {
            return Err(PlanError::Limit(
                "the query has too many expressions, or nests them too deeply: simplify it",
            ));
        }
        Ok(())
    }
}
