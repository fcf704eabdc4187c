//! Orders the loops of a join, and gives each condition to the first loop that can decide it.

use crate::error::{Result, unsupported};
use crate::tree::{EFFECT, Join, Node, Op, Slots, Source, Step, uses};

#[derive(Default)]
pub(super) struct Unordered {
    pub steps: Vec<Step>,
    conditions: Vec<Node>,
}

/// Why a step comes next, the best reason first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The step has no rows, so nothing after it runs.
    Empty,
    Keyed,
    Connected,
    /// Columns multiply the rows. So they come after all that can exclude their table, but before a cross product.
    Columns,
    OwnsColumns,
    Filtered,
    Other,
}

impl From<Step> for Unordered {
    fn from(step: Step) -> Self {
        Self { steps: vec![step], conditions: Vec::new() }
    }
}

impl Unordered {
    pub fn append(&mut self, other: Self) {
        self.steps.extend(other.steps);
        self.conditions.extend(other.conditions);
    }

    pub fn require(&mut self, condition: Node) {
        match condition.op {
            Op::And => condition.args.iter().for_each(|part| self.require(part.clone())),
            _ => self.conditions.push(condition),
        }
    }

    pub fn order(mut self) -> Result<Join> {
        let slots = self.steps.iter().fold(0, |all, step| all | step.slots);
        let uses =
            self.steps.iter().fold(uses(&self.conditions), |all, step| all | step.uses) & !slots;
        // A condition with an effect sees only the rows that all others have accepted.
        let mut pending = slots | EFFECT;
        let mut join = Join { conditions: self.decided(pending), steps: Vec::new(), slots, uses };
        while !self.steps.is_empty() {
            let ready =
                self.steps.iter().enumerate().filter(|(_, step)| step.uses & pending & slots == 0);
            let next = ready.min_by_key(|(_, step)| self.rank(step, pending));
            let (at, _) = next.ok_or_else(|| unsupported("LATERAL in a RIGHT JOIN"))?;
            let mut step = self.steps.remove(at);
            pending &= !step.slots;
            for condition in self.decided(pending) {
                if step.is_hashed() && condition.uses == step.slots {
                    step.filters.push(condition);
                } else if let Some((key, probe)) = equality(&step, &condition) {
                    step.keys.push(key.clone());
                    step.probes.push(probe.clone());
                } else {
                    step.conditions.push(condition);
                }
            }
            join.steps.push(step);
        }
        join.steps
            .last_mut()
            .map_or(&mut join.conditions, |last| &mut last.conditions)
            .extend(self.conditions);
        Ok(join)
    }

    fn decided(&mut self, pending: Slots) -> Vec<Node> {
        self.conditions.extract_if(.., |condition| condition.uses & pending == 0).collect()
    }

    fn rank(&self, step: &Step, pending: Slots) -> Rank {
        let alone = match &step.source {
            Source::Relation(content) if content.relation.is_empty() => return Rank::Empty,
            _ if reads_columns(step) => return Rank::Columns,
            Source::Relation(content) if content.per_column.is_some() => Rank::OwnsColumns,
            _ if step.uses != 0 => Rank::Connected,
            _ => Rank::Other,
        };
        let decided =
            self.conditions.iter().filter(|condition| condition.uses & pending == step.slots);
        let ranks = decided.map(|condition| match equality(step, condition) {
            _ if condition.uses == step.slots => Rank::Filtered,
            Some(_) => Rank::Keyed,
            None => Rank::Connected,
        });
        ranks.fold(alone, Rank::min)
    }
}

fn reads_columns(step: &Step) -> bool {
    match &step.source {
        Source::Optional(join) => join.steps.iter().any(reads_columns),
        source => matches!(source, Source::Columns(..)),
    }
}

/// Splits an equality into the side that reads only the rows of the step, and the side that does not read them.
fn equality<'n>(step: &Step, condition: &'n Node) -> Option<(&'n Node, &'n Node)> {
    let (true, Op::Test("="), [a, b]) = (step.is_hashed(), &condition.op, &*condition.args) else {
        return None;
    };
    [(a, b), (b, a)]
        .into_iter()
        .find(|(key, probe)| key.uses == step.slots && probe.uses & step.slots == 0)
}
