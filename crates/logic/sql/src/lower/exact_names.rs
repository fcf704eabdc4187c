//! In PostgreSQL's dialect, names that differ in their case are different ones.

use super::scope::{is_named, step};
use super::state::Lowering;
use isotherm_plan::batch::Step;
use sqlparser::ast::Ident;

fn exact(step: &Step) -> Step {
    step.name().map_or_else(|| step.clone(), |name| Step::Exact(name.to_vec()))
}

impl Lowering {
    /// Whether a table of `FROM` has a column with exactly this name.
    pub fn has_exact_column(&mut self, name: &Ident) -> bool {
        let name = exact(&step(name));
        self.names.relations.clone().iter().any(|relation| self.has(relation, &name))
    }

    /// Removes the schema from a path, and makes its first name exact. That name may match in another case only if
    /// PostgreSQL would find nothing.
    pub(super) fn settle_start(&mut self, steps: &mut Vec<Step>) {
        let all = [&self.names.relations[..], &self.outer].concat();
        let is_qualified = |steps: &[Step]| all.iter().any(|one| one.qualifies(steps));
        if is_named(&steps[0], "public") && is_qualified(&steps[1..]) {
            steps.remove(0);
        }
        let own = Vec::from_iter(steps.iter().map(exact));
        if is_qualified(&own) || all.iter().any(|one| self.has(one, &own[0])) {
            steps[0] = own[0].clone();
        }
    }
}
