//! In PostgreSQL's dialect, refuses to order or compare a field that has its type only by chance.
//!
//! One sampled `N/A` makes a field of numbers or times text, and so does a sample without its values. A dashboard's `max` would then
//! change from 10 to 9 without an error.

use super::state::Lowering;
use crate::error::{Result, excerpt, refuse_as};
use crate::graph::{Node, NodeId};
use crate::likeness::Doubt;
use crate::sample::Seen;
use crate::stages::{Source, Stage, Work};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::sink::window::WindowFunction;
use std::collections::HashSet;

/// The expressions that give a column of a stage.
fn origins(stages: &[Stage], stage: usize, at: usize) -> Vec<NodeId> {
    match &stages[stage].work {
        Work::Select(block) => Vec::from_iter(block.outputs.get(at).copied()),
        Work::Windows { input, .. } => origins(stages, *input, at),
        Work::UnionAll(all) => all.iter().flat_map(|one| origins(stages, *one, at)).collect(),
        Work::Values(_) | Work::Series { .. } => Vec::new(),
    }
}

fn advice(doubt: Doubt, name: &str) -> String {
    let numbers = format!(
        "so 9 would come after 10: write TRY_CAST({name} AS numeric) for the order of numbers"
    );
    let why = match doubt {
        Doubt::Unsampled => format!("only because no sampled row has a value, {numbers}"),
        Doubt::Numbers => format!("although most of its sampled values are numbers, {numbers}"),
        Doubt::Times => format!(
            "although most of its sampled values are times, so their spelling would decide: write TRY_CAST({name} AS timestamptz) for the order of times"
        ),
        Doubt::Flags => format!(
            "although most of its sampled values are true or false: write TRY_CAST({name} AS boolean) for flags"
        ),
        Doubt::Dates => {
            return format!(
                "{name} is a timestamptz although most of its sampled values are dates, which would begin in UTC and not in the zone of the session: write {name}::text::date, or {name}::text::timestamptz; `isotherm table suggest` helps to declare its type"
            );
        }
        Doubt::LocalDates => format!(
            "although its sampled values look like dates, so the year would count last: write to_date({name}, 'MM/DD/YYYY') or the like for the order of dates"
        ),
    };
    format!(
        "{name} is text {why}, or {name}::text for that of texts; `isotherm table suggest` helps to declare its type"
    )
}

impl Lowering {
    fn doubt(&mut self, id: NodeId) -> Option<Doubt> {
        let Node::Field(table, field) = self.graph.node(id).clone() else { return None };
        self.sample(table).doubt(&field)
    }

    /// A text that the statement has asked for, and that may be ordered.
    pub(super) fn meant_as_text(&mut self, id: NodeId) -> NodeId {
        let is_plain = match self.graph.node(id) {
            Node::Field(table, field) => {
                let (table, field) = (*table, field.clone());
                let is_flag = |seen: &Seen| seen.likeness.doubt_equal(b"t").is_some();
                self.doubt(id).is_none() && !self.sample(table).seen(&field).is_some_and(is_flag)
            }
            Node::Column(..) | Node::Branch(..) => false,
            _ => self.graph.choices(id).is_empty(),
        };
        if is_plain { id } else { self.graph.call(Op::CastText, &[id]) }
    }

    /// The arguments whose order decides the value of a node.
    fn ordered_by<'a>(&'a self, node: &'a Node) -> &'a [NodeId] {
        match node {
            Node::Aggregate(function, argument) if function.sorts() => {
                match self.graph.node(*argument) {
                    Node::Call(Op::Pair, pair) => &pair[..1],
                    _ => node.arguments(),
                }
            }
            Node::Call(Op::Compare(Comparison::Equal | Comparison::NotEqual), _) => &[],
            Node::Call(Op::Compare(_) | Op::Extreme(_), all) => all,
            Node::Window(window, all) => window.split(all)[2],
            _ => &[],
        }
    }

    fn refuse_doubt(&self, doubt: Doubt, id: NodeId) -> Result<()> {
        let name = excerpt(self.graph.labels.get(&id).map_or("column", String::as_str));
        refuse_as(SqlState::DATATYPE_MISMATCH, advice(doubt, &name))
    }

    /// Refuses the comparisons of a field with a constant that one odd value in the sample has given another meaning.
    fn check_comparisons(&mut self) -> Result<()> {
        let sides = |node: &Node| match node {
            Node::Call(Op::Compare(_), sides) => {
                Some((sides[0], self.graph.constant(sides[1])?.to_text()?))
            }
            _ => None,
        };
        for (id, constant) in Vec::from_iter(self.graph.nodes().filter_map(sides)) {
            let Node::Field(table, field) = self.graph.node(id).clone() else { continue };
            let sample = self.sample(table);
            let Some(likeness) = sample.seen(&field).map(|seen| &seen.likeness) else { continue };
            let doubt = match self.graph.scalar(id) {
                Some(Scalar::Text) => likeness.doubt_equal(&constant),
                _ => (self.is_zoned(id) && likeness.has_mostly_dates()).then_some(Doubt::Dates),
            };
            doubt.map_or(Ok(()), |doubt| self.refuse_doubt(doubt, id))?;
        }
        Ok(())
    }

    /// To be called when all `stages` are bound.
    pub fn check_orders(&mut self, stages: &[Stage]) -> Result<()> {
        self.check_comparisons()?;
        let mut open =
            Vec::from_iter(self.graph.nodes().flat_map(|node| self.ordered_by(node)).copied());
        for node in self.graph.nodes() {
            if let Node::Window(window, all) = node
                && matches!(window.function, WindowFunction::Aggregate(own) if own.sorts())
            {
                open.extend(window.split(all)[0]);
            }
        }
        for stage in stages {
            if let Work::Select(block) = &stage.work {
                open.extend(block.order.iter().map(|(id, _)| id));
            }
        }
        let mut seen = HashSet::new();
        while let Some(id) = open.pop() {
            if self.graph.scalar(id) != Some(Scalar::Text) || !seen.insert(id) {
                continue;
            }
            if let Some(doubt) = self.doubt(id) {
                return self.refuse_doubt(doubt, id);
            }
            open.extend(match self.graph.node(id) {
                Node::Column(source, at, ..)
                    if let Source::Stage(stage) = self.sources[*source] =>
                {
                    origins(stages, stage, *at)
                }
                Node::Branch(_, all) => all.clone(),
                _ => self.graph.choices(id),
            });
        }
        Ok(())
    }
}
