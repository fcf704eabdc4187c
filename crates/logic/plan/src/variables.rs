//! The constants in which two runs of one statement differ: the bounds of a sliding window, and parameters.

use crate::batch::{Batch, Outline};
use crate::error::Result;
use crate::expr::ambiguities::is_only_text;
use crate::expr::{Comparison, Evaluation, Expr, ExprId, Input, Op, Program};
use crate::plan::{Plan, Sink};
use crate::progress::{Progress, Tally};
use crate::pruner::is_alike;
use crate::value::Value;
use isotherm_types::fault;

/// A longer text is hardly the name of a customer.
const PARAMETER_BYTES_MAX: usize = 256;

/// What a plan does with a [`Variable`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum VariableKind {
    /// It only compares values with this time, by their order.
    TimeBound,
    /// The same with a number.
    NumberBound,
    /// It groups only the rows in which an expression has exactly this value.
    Parameter,
}

/// A constant whose value has no other effect than that of its kind.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Variable {
    /// What it is used for.
    pub kind: VariableKind,
    constant: ExprId,
    /// It is the second argument of each.
    comparisons: Vec<ExprId>,
}

/// Finds the rows for which the positions of some bounds matter.
pub struct Margins {
    /// With all these bounds at their lowest, and at their highest.
    programs: [Program; 2],
    comparisons: Vec<ExprId>,
    /// The fields whose empty text is a value.
    keeps_empty: Vec<usize>,
}

/// What refers to each expression of a plan.
struct Uses<'p> {
    plan: &'p Plan,
    /// The expressions that have it as an argument, once for each time.
    users: Vec<Vec<ExprId>>,
    /// Whether the sink, a join or a check names it.
    is_named: Vec<bool>,
    is_joined: Vec<bool>,
}

impl Variable {
    /// Most variables of a plan. Further ones count as ordinary constants.
    pub const COUNT_MAX: usize = 16;

    /// Its value in its `plan`.
    pub fn value<'p>(&self, plan: &'p Plan) -> &'p Value {
        let Expr::Constant(value) = &plan.program.0[self.constant] else {
            unreachable!("a variable is a constant of its plan")
        };
        value
    }

    /// Gives it another value in the `program` of its plan.
    pub fn set(&self, program: &mut Program, value: Value) {
        program.0[self.constant] = Expr::Constant(value);
    }
}

impl<'p> Uses<'p> {
    fn of(plan: &'p Plan) -> Self {
        let all = &plan.program.0;
        let (mut users, mut is_joined) = (vec![Vec::new(); all.len()], Vec::new());
        for (id, expr) in all.iter().enumerate() {
            expr.arguments().iter().for_each(|argument| users[*argument].push(id));
            let inherits = expr.arguments().iter().any(|argument| is_joined[*argument]);
            is_joined.push(inherits || matches!(expr, Expr::Joined { .. }));
        }
        let mut named = Vec::from_iter(plan.deciding().into_iter().map(|(id, _)| id));
        match &plan.sink {
            Sink::Groups { .. } => {}
            Sink::Best(ranking) | Sink::Firsts { ranking, .. } => named.extend(&ranking.outputs),
            Sink::Page { outputs, .. } => named.extend(outputs),
        }
        named.extend(plan.joins.iter().flat_map(|join| [join.on, join.filter]).flatten());
        named.extend(plan.checks.sorted.keys().chain(&plan.checks.bounded));
        let mut is_named = vec![false; all.len()];
        named.into_iter().for_each(|id| is_named[id] = true);
        Self { plan, users, is_named, is_joined }
    }

    /// The operation and the first argument of `user`, if it compares a value of the stored row with `constant`.
    fn comparison(&self, user: ExprId, constant: ExprId) -> Option<(Op, Comparison, &'p Expr)> {
        let all = &self.plan.program.0;
        let Expr::Call(op, sides) = &all[user] else { return None };
        let comparison = op.comparison()?;
        (sides[0] != constant && !self.is_joined[sides[0]])
            .then(|| (*op, comparison, &all[sides[0]]))
    }

    /// Whether it is used only as a part of the condition that every row has to meet.
    fn is_conjunct(&self, id: ExprId) -> bool {
        let is_condition = self.plan.condition == Some(id);
        !self.is_named[id]
            && match self.users[id][..] {
                [] => is_condition,
                [user] if matches!(self.plan.program.0[user], Expr::Call(Op::And, _)) => {
                    !is_condition && self.is_conjunct(user)
                }
                _ => false,
            }
    }

    fn variable(&self, constant: ExprId) -> Option<Variable> {
        let Expr::Constant(value) = &self.plan.program.0[constant] else { return None };
        let orders = |user: &ExprId| {
            self.comparison(*user, constant).is_some_and(|(_, own, _)| !own.is_equality())
        };
        let mut comparisons = self.users[constant].clone();
        if fault!(TotalsVarySharedConstants) && comparisons.iter().any(orders) {
            comparisons.retain(orders);
        }
        let kind = match (value, &comparisons[..]) {
            _ if self.is_named[constant] || self.plan.condition == Some(constant) => return None,
            (Value::Time(_), [_, ..]) if comparisons.iter().all(orders) => VariableKind::TimeBound,
            (Value::Number(_), [_, ..]) if comparisons.iter().all(orders) => {
                VariableKind::NumberBound
            }
            (_, &[user])
                if matches!(self.plan.sink, Sink::Groups { .. })
                    && let Some((op, Comparison::Equal, left)) =
                        self.comparison(user, constant)
                    && equals_only_itself(op, left, value)
                    && self.is_conjunct(user) =>
            {
                VariableKind::Parameter
            }
            _ => return None,
        };
        Some(Variable { kind, constant, comparisons })
    }
}

/// Whether `left` equals the `constant` only if both are the same key of a group, and the comparison is unambiguous.
fn equals_only_itself(op: Op, left: &Expr, constant: &Value) -> bool {
    use Op::{CastText, KeyPart, Lower, OnlyInteger, OnlyNumber, SplitPart, Substring, ToNumber};
    let has_type = match (left, constant) {
        (Expr::Spelling(_) | Expr::Key { .. }, Value::Text(_)) => true,
        (Expr::Call(op, _), Value::Text(_)) => {
            matches!(op, KeyPart { .. } | CastText | Substring | SplitPart | Lower)
        }
        (Expr::Call(op, _), Value::Number(_)) => matches!(op, OnlyInteger | OnlyNumber | ToNumber),
        _ => false,
    };
    constant.heap_bytes() <= PARAMETER_BYTES_MAX
        && ((has_type && matches!(op, Op::Compare(_))) || is_only_text(constant))
}

impl Plan {
    /// Its variables, in the order of its program.
    pub fn variables(&self) -> Vec<Variable> {
        let uses = Uses::of(self);
        let all = (0..self.program.0.len()).filter_map(|id| uses.variable(id));
        all.take(Variable::COUNT_MAX).collect()
    }

    /// The plan that accepts any value for these `parameters`, and has those values as the first keys of its groups. It has a diagnostic
    /// or an invalid value wherever this plan has one for any values.
    pub fn grouped_by<'v>(&self, parameters: impl IntoIterator<Item = &'v Variable>) -> Self {
        let (mut plan, mut first_keys) = (self.clone(), Vec::new());
        for parameter in parameters {
            // Unlike a constant, this passes on what is null, invalid or ambiguous.
            parameter.set(&mut plan.program, Value::text(""));
            if let Expr::Call(op, sides) = &mut plan.program.0[parameter.comparisons[0]] {
                *op = Op::StartsWith;
                first_keys.push(sides[0]);
            }
        }
        if let Sink::Groups { keys, .. } = &mut plan.sink {
            keys.splice(..0, first_keys);
        }
        plan
    }

    /// The margins of some of its `bounds`, each of which comes with its lowest and its highest value.
    pub fn margins<'v>(
        &self,
        bounds: impl IntoIterator<Item = (&'v Variable, [Value; 2])>,
    ) -> Margins {
        let (mut programs, mut comparisons) = ([(); 2].map(|()| self.program.clone()), Vec::new());
        for (bound, ends) in bounds {
            programs.iter_mut().zip(ends).for_each(|(program, end)| bound.set(program, end));
            comparisons.extend(&bound.comparisons);
        }
        Margins { programs, comparisons, keeps_empty: self.checks.keeps_empty().to_vec() }
    }
}

impl Margins {
    /// Whether their bounds show that none of some rows lies within.
    pub fn exclude(&self, rows: &Outline<'_>) -> bool {
        let programs = self.programs.each_ref().map(|program| &program.0[..]);
        self.comparisons.iter().all(|id| is_alike(programs, *id, rows))
    }

    /// The visible rows that lie between the two ends of a bound, ascending. Any other row adds the same to a partial, wherever
    /// the bounds are between their ends.
    pub fn rows(&self, batch: &Batch, progress: &Progress<'_>) -> Result<Vec<u16>> {
        let (tally, mut differs) = (Tally::new(progress), vec![false; batch.rows]);
        for part in batch.parts(self.programs[0].weight()) {
            let [mut low, mut high] = self.programs.each_ref().map(|program| {
                Evaluation::new(program, Input::Batch(batch), part.clone()).counted_by(&tally)
            });
            (low.keeps_empty, high.keeps_empty) = (&self.keeps_empty, &self.keeps_empty);
            for id in &self.comparisons {
                let (low, high) = (low.vector(*id)?, high.vector(*id)?);
                let (low, high) = (low.truths(part.len()), high.truths(part.len()));
                let pairs = differs[part.clone()].iter_mut().zip(low.iter().zip(&*high));
                pairs.for_each(|(differs, (low, high))| *differs |= low != high);
            }
        }
        Ok(batch.visible().filter(|row| differs[usize::from(*row)]).collect())
    }
}
