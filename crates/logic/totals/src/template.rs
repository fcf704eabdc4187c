//! A plan, divided into what all runs of a statement share, and the values of its variables.

use crate::miss_reason::MissReason;
use isotherm_plan::expr::Expr;
use isotherm_plan::value::Value;
use isotherm_plan::{Plan, RunningPlan, Variable};
use isotherm_types::fault;
use std::hash::BuildHasher;

/// Most memory of the joined tables of a plan, because each query copies, encodes and compares them.
const TABLE_BYTES_MAX: usize = 2 << 20;

/// One run of a statement: its plan, with the values of its variables.
pub struct Template {
    pub(crate) plan: Plan,
    pub(crate) running: RunningPlan,
    pub(crate) variables: Vec<Variable>,
    /// The encoded plan without the values of its variables. It is compared byte by byte, so no part of the plan can be
    /// overlooked.
    blanked: Vec<u8>,
    /// Only finds candidates, which are then compared in full.
    pub(crate) hash: u64,
}

impl Template {
    /// Fails quickly for a plan that can never be kept because of its size.
    pub fn check(plan: &Plan) -> Result<(), MissReason> {
        if plan.table_bytes() > TABLE_BYTES_MAX { Err(MissReason::TooLarge) } else { Ok(()) }
    }

    /// The template of a valid plan that can be computed from columns.
    pub fn of(plan: &Plan) -> Result<Self, MissReason> {
        let (variables, mut blanked) = (plan.variables(), plan.clone());
        variables.iter().for_each(|variable| variable.set(&mut blanked.program, Value::Null));
        if fault!(TotalsIgnoreJoinedRows) {
            blanked.joins.clear();
        }
        let blanked = blanked.encode().map_err(|_| MissReason::TooLarge)?;
        let hash = foldhash::quality::FixedState::default().hash_one((&blanked, &variables));
        Ok(Self {
            plan: plan.clone(),
            running: RunningPlan::new(plan.clone()),
            variables,
            blanked,
            hash,
        })
    }

    /// The plan, with its values.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Whether both templates differ at most in the values of their variables.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.variables == other.variables && self.blanked == other.blanked
    }

    /// The value of each variable.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Value> {
        self.variables.iter().map(|variable| variable.value(&self.plan))
    }

    /// Memory in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        let expressions = self.plan.program.weight() * size_of::<Expr>();
        // Constants and names take about as much as they do when they are encoded.
        let of_plan = self.plan.table_bytes() + expressions + self.blanked.len();
        size_of::<Self>() + 2 * of_plan + self.blanked.len()
    }
}
