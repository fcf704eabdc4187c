//! Finds out which inputs of a block are small, by reading them.
//!
//! The table with the fewest rows read so far gets the next page, until all but the largest have ended. The leaders scan the
//! largest, so the coordinator reads only about as many of its rows as the second largest has, unless the others do not fit
//! into the plan. The choice does not depend on the sizes of pages, because it decides which errors occur.

use super::allowance::Allowance;
use super::bucket_join::BucketJoin;
use super::bucket_keys::{bucket_keys, equalities};
use super::in_parts::InParts;
use super::joins::Joiner;
use super::pages::Pages;
use super::run::Run;
use super::workspace::{ComputedRows, Side, Workspace};
use crate::condition::Condition;
use crate::error::{Result, excerpt, refuse};
use crate::graph::{Graph, Node, NodeId, Sources};
use crate::layout::{JoinLayout, LookupJoin, Probed};
use crate::planner::plan;
use crate::stages::Block;
use crate::warning::counted;
use isotherm_plan::Plan;
use isotherm_plan::sink::Function;
use isotherm_types::limits::PLAN_BYTES_MAX;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Most rows of a stored table that the coordinator keeps for a join.
const FETCHED_ROWS_MAX: usize = 200_000;
/// Tables up to this size count as equal. So if the large one is written first, as is usual, none of its rows is fetched.
const SMALL_ROWS: u64 = 10_000;
const LARGE_ADVICE: &str = "several large tables can only be joined by = on one key that they all have, and with free disk space on the node; otherwise narrow a table, or group it in a subquery and join that";

pub(super) struct Gather {
    /// The block without the conditions that concern only one input.
    block: Block,
    /// For each input, its own conditions and how far it was read.
    inputs: Vec<(Vec<Condition>, State)>,
    /// The largest stored input, if its leaders cannot run the block.
    unsent: Option<usize>,
    /// The stored inputs that count as large only because of their bytes. It becomes `None` if no join works that way, and
    /// they then have to stay in memory.
    wide: Option<Vec<usize>>,
}

/// How a block runs.
pub(super) enum Way {
    Whole(Box<Run>),
    InParts(Box<InParts>),
    InBuckets(Box<BucketJoin>),
}

enum State {
    Unread,
    Reading(Box<Run>, ComputedRows),
    Fetched(Box<Run>, Side),
    /// The result of a stage, in memory.
    Kept(Side),
    /// The result of a stage, in a file.
    Spilled(Side),
    Large,
}

impl State {
    fn of_result(side: Side) -> Self {
        if side.rows.spilled.is_some() { Self::Spilled(side) } else { Self::Kept(side) }
    }
}

/// The number of values and the memory of all sets in these expressions.
fn sets(graph: &Graph, roots: &[NodeId]) -> (usize, usize) {
    let set = |id| if let Node::Among(_, _, set) = graph.node(id) { Some(set) } else { None };
    let all = graph.find(roots, |id| set(id).is_some()).into_iter().filter_map(set);
    all.fold((0, 0), |(values, bytes), set| (values + set.values().len(), bytes + set.size_bytes()))
}

fn sized(name: &str, rows: usize) -> String {
    format!("{name} ({})", counted(rows as u64, "row"))
}

impl Gather {
    pub fn new(mut block: Block, space: &mut Workspace) -> Self {
        let (graph, is_join, mut inputs) =
            (&space.stages.graph, block.inputs.len() > 1, Vec::new());
        let lists = block.inputs.iter_mut().filter_map(|input| input.on.as_mut());
        for all in lists.chain([&mut block.conditions]).filter(|_| is_join) {
            all.extend(Vec::from_iter(all.iter().flat_map(|condition| condition.implied(graph))));
        }
        for input in &mut block.inputs {
            let others: Sources = !(1 << input.source);
            // A large set might not fit into the plan that fetches the rows.
            let is_own = |condition: &mut Condition| {
                graph.sources(condition.id) & others == 0
                    && sets(graph, &[condition.id]).1 <= PLAN_BYTES_MAX
            };
            let all = input.on.as_mut().unwrap_or(&mut block.conditions);
            inputs.push((all.extract_if(.., is_own).collect(), State::Unread));
        }
        let mut this = Self { block, inputs, unsent: None, wide: Some(Vec::new()) };
        (0..this.inputs.len()).for_each(|at| this.take_result(at, space));
        this
    }

    /// The columns of the input `at` that the block and the further `conditions` read.
    fn leaves(&self, at: usize, conditions: &[Condition], graph: &Graph) -> Vec<NodeId> {
        let mut roots = self.block.roots();
        roots.extend(conditions.iter().map(|condition| condition.id));
        let mut leaves = graph.leaves(&roots);
        leaves.retain(|id| graph.sources(*id) == 1 << self.block.inputs[at].source);
        leaves
    }

    fn take_result(&mut self, at: usize, space: &mut Workspace) {
        let (input, graph) = (&self.block.inputs[at], &space.stages.graph);
        let Some(stage) = space.stages.stage_of(input.source) else { return };
        let conditions = self.inputs[at].0.clone();
        let column =
            |id| if let Node::Column(_, at, _) = graph.node(id) { Some((id, *at)) } else { None };
        let columns = self.leaves(at, &conditions, graph).into_iter().filter_map(column).collect();
        let side = space.side(input, space.results[stage].clone(), columns);
        self.inputs[at].1 = State::of_result(Side { conditions, ..side });
    }

    /// A lower bound of the rows of a stored input. Of two equal inputs, the first counts as larger.
    fn size(&self, at: usize) -> Option<(u64, Reverse<usize>)> {
        let rows = match &self.inputs[at].1 {
            State::Unread => 0,
            State::Reading(run, _) | State::Fetched(run, _) => run.of_rows.rows,
            State::Large => u64::MAX,
            State::Kept(_) | State::Spilled(_) => return None,
        };
        Some((rows.max(SMALL_ROWS), Reverse(at)))
    }

    fn next_input(&self) -> Option<usize> {
        let is_open = |at: &usize| matches!(self.inputs[*at].1, State::Unread | State::Reading(..));
        (0..self.inputs.len()).filter(is_open).min_by_key(|at| self.size(*at))
    }

    fn side(&self, at: usize) -> Option<Side> {
        match &self.inputs[at].1 {
            State::Fetched(_, side) | State::Kept(side) => Some(side.clone()),
            _ => None,
        }
    }

    /// All inputs but the `probed` one, if the coordinator has them.
    fn sides(&self, probed: Option<usize>) -> Option<Vec<Side>> {
        (0..self.inputs.len()).filter(|at| Some(*at) != probed).map(|at| self.side(at)).collect()
    }

    /// Retires the runs of all fetched inputs but the `probed` one, which keeps their scan reports.
    fn retire(&mut self, probed: Option<usize>, space: &mut Workspace) {
        for (at, (_, state)) in self.inputs.drain(..).enumerate() {
            if let State::Fetched(run, _) = state
                && Some(at) != probed
            {
                space.retire(*run);
            }
        }
    }

    pub fn reading(&self) -> Option<&Run> {
        if let State::Reading(run, _) = &self.inputs[self.next_input()?].1 {
            Some(run)
        } else {
            None
        }
    }

    pub fn reading_mut(&mut self) -> Option<&mut Run> {
        let at = self.next_input()?;
        if let State::Reading(run, _) = &mut self.inputs[at].1 { Some(run) } else { None }
    }

    /// How the block runs, or `None` if a [read](Self::reading) is needed first.
    pub fn advance(
        &mut self,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<Way>> {
        let run = self.choose(space, allowance);
        if run.is_ok() || self.inputs.len() < 2 || !allowance.is_exceeded_by(space.size_bytes()) {
            return run;
        }
        let sizes = self.inputs.iter().zip(&self.block.inputs).filter_map(|((_, state), input)| {
            let rows = match state {
                State::Unread => return None,
                State::Reading(_, rows) => rows.all.len(),
                State::Fetched(_, side) | State::Kept(side) => side.rows.all.len(),
                State::Spilled(_) | State::Large => return None,
            };
            Some(sized(&space.stages.name(input.source), rows))
        });
        refuse(format!(
            "these rows of a join take more memory than a query may on this node: {}; {LARGE_ADVICE}",
            excerpt(Vec::from_iter(sizes).join(", "))
        ))
    }

    fn choose(&mut self, space: &mut Workspace, allowance: Allowance<'_>) -> Result<Option<Way>> {
        (0..self.inputs.len()).try_for_each(|at| self.take_rows(at, space, allowance))?;
        let largest = (0..self.inputs.len()).filter_map(|at| self.size(at)).max();
        if let (Some((_, Reverse(at))), None) = (largest, self.unsent)
            && let Some(sides) = self.sides(Some(at))
            && let Some(run) = self.at_leaders(at, sides, space, allowance)?
        {
            self.retire(Some(at), space);
            return Ok(Some(Way::Whole(run.into())));
        }
        if let Some(at) = self.unsent
            && let Some(sides) = self.sides(Some(at))
            && self.has_most_rows(at, &sides)
        {
            return self
                .in_parts(at, sides, space, allowance)
                .map(|own| Some(Way::InParts(own.into())));
        }
        if let Some(sides) = self.sides(None) {
            self.retire(None, space);
            let names = sides.iter().map(|side| sized(&side.name, side.rows.all.len()));
            space.note(format!("the coordinator read {}", Vec::from_iter(names).join(", ")));
            let joiner = Joiner::new(space, self.block.conditions.clone(), allowance);
            return joiner
                .on_coordinator(&self.block, sides)
                .map(|run| Some(Way::Whole(run.into())));
        }
        let Some(at) = self.next_input() else { return self.join_large(space, allowance) };
        if let State::Unread = self.inputs[at].1 {
            let (block, layout) = self.fetched(at, &space.stages.graph);
            let run = Run::new(plan(&mut space.stages, &block, layout)?);
            self.inputs[at].1 = State::Reading(run.into(), ComputedRows::default());
        }
        Ok(None)
    }

    /// The inputs that do not fit into memory.
    fn large(&self) -> Vec<usize> {
        let is_large = |at: &usize| matches!(self.inputs[*at].1, State::Large | State::Spilled(_));
        (0..self.inputs.len()).filter(is_large).collect()
    }

    /// Chooses how the block runs if several inputs are large, or if the large one is not a stored table.
    fn join_large(
        &mut self,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<Way>> {
        let large = self.large();
        // An input on the right of a left join needs all earlier inputs joined in memory.
        if let [at] = large[..]
            && (self.block.inputs[at].on.is_none() || at == 1)
            && let Some(sides) = self.sides(Some(at))
        {
            return self
                .in_parts(at, sides, space, allowance)
                .map(|own| Some(Way::InParts(own.into())));
        }
        if large.len() > 1
            && allowance.spills(usize::MAX)
            && let Some(keys) = bucket_keys(&self.block, &large, &mut space.stages.graph)
        {
            let small = (0..self.inputs.len()).filter_map(|at| Some((at, self.side(at)?)));
            let (small, mut all) = (BTreeMap::from_iter(small), Vec::new());
            for (at, key) in large.into_iter().zip(keys) {
                all.push((at, self.pages(at, space)?, key));
            }
            self.retire(None, space);
            let join = BucketJoin::new(self.block.clone(), small, all, space, allowance)?;
            return Ok(Some(Way::InBuckets(join.into())));
        }
        let spilled = |at: &usize| match &self.inputs[*at].1 {
            State::Spilled(side) => Some((*at, side.clone())),
            _ => None,
        };
        let smallest = large.iter().filter_map(spilled).min_by_key(|(_, side)| side.rows.count());
        if let Some((at, side)) = smallest
            && let Some(spool) = &side.rows.spilled
        {
            let rows = space.read_all(spool, 0..1, allowance)?.into();
            self.inputs[at].1 = State::Kept(Side { rows, ..side });
            return self.choose(space, allowance);
        }
        if let Some(wide) = self.wide.take().filter(|all| !all.is_empty()) {
            wide.into_iter().for_each(|at| self.inputs[at].1 = State::Unread);
            return self.choose(space, allowance);
        }
        let names = large.iter().map(|at| space.stages.name(self.block.inputs[*at].source));
        refuse(format!(
            "{} have too many rows that meet their conditions: {LARGE_ADVICE}",
            excerpt(Vec::from_iter(names).join(" and "))
        ))
    }

    /// Whether a join could go on if this input was large too.
    fn may_be_large(&self, at: usize, graph: &mut Graph) -> bool {
        let mut have_keys = |mut all: Vec<usize>| {
            all.push(at);
            all.sort_unstable();
            bucket_keys(&self.block, &all, graph).is_some()
        };
        match self.large() {
            large if large.is_empty() => {
                (0..self.inputs.len()).any(|other| other != at && have_keys(vec![other]))
            }
            large => have_keys(large),
        }
    }

    /// The block that fetches the rows of a stored input.
    fn fetched(&self, at: usize, graph: &Graph) -> (Block, JoinLayout) {
        let (source, conditions) = (self.block.inputs[at].source, self.inputs[at].0.clone());
        let layout = JoinLayout { probed: Probed::Stored(source), conditions, lookups: Vec::new() };
        let (leaves, identities) = (self.leaves(at, &[], graph), self.identities(graph));
        let operands = leaves.iter().copied().filter(|id| !identities.contains(id)).collect();
        (Block { operands, ..Block::of(source, leaves) }, layout)
    }

    /// The expressions that the block returns, or by which it tells rows apart.
    fn identities(&self, graph: &Graph) -> Vec<NodeId> {
        let Block { inputs, conditions, keys, outputs, distinct_on, .. } = &self.block;
        let counted = |id| match graph.node(id) {
            Node::Aggregate(Function::CountSet, argument) => Some(*argument),
            _ => None,
        };
        let counts = graph.find(&self.block.roots(), |id| counted(id).is_some());
        let on = inputs.iter().flat_map(|input| input.on.iter().flatten());
        let joined = equalities(on.chain(conditions), graph).into_iter().map(|sides| sides[0]);
        let named = keys.iter().flatten().chain(outputs).chain(distinct_on).copied();
        named.chain(joined).chain(counts.into_iter().filter_map(counted)).collect()
    }

    /// Whether an input is too large to keep, or to be looked up by the rows of the `others`.
    fn has_most_rows(&self, at: usize, others: &[Side]) -> bool {
        let rows = match &self.inputs[at].1 {
            State::Reading(_, rows) => rows.all.len(),
            State::Fetched(_, side) => side.rows.all.len(),
            State::Large => usize::MAX,
            State::Unread | State::Kept(_) | State::Spilled(_) => 0,
        };
        rows as u64 > SMALL_ROWS && others.iter().all(|side| side.rows.all.len() < rows)
    }

    fn in_parts(
        &mut self,
        at: usize,
        sides: Vec<Side>,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<InParts> {
        let pages = self.pages(at, space)?;
        self.retire(Some(at), space);
        InParts::new(&self.block, (at, pages), sides, space, allowance)
    }

    /// Drops the fetched rows of a large input, and begins to read it again page by page.
    fn pages(&mut self, at: usize, space: &mut Workspace) -> Result<Pages> {
        space.bytes -= match std::mem::replace(&mut self.inputs[at].1, State::Large) {
            State::Spilled(side) => return Ok(Pages::of_stage(side)),
            State::Reading(_, rows) => rows.bytes,
            State::Fetched(_, side) => side.rows.bytes,
            _ => 0,
        };
        Pages::stored(&self.block.inputs[at], self.fetched(at, &space.stages.graph), space)
    }

    fn take_rows(
        &mut self,
        at: usize,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        if let State::Spilled(side) = &self.inputs[at].1
            && !side.conditions.is_empty()
        {
            self.inputs[at].1 = State::of_result(space.filter_spilled(side, allowance)?);
        }
        let State::Reading(run, rows) = &mut self.inputs[at].1 else { return Ok(()) };
        space.collect(run, rows, allowance)?;
        let (count, bytes, has_ended) = (rows.all.len(), rows.bytes, run.next_read().is_none());
        let is_wide = count <= FETCHED_ROWS_MAX
            && self.wide.is_some()
            && allowance.spills(bytes)
            && self.may_be_large(at, &mut space.stages.graph);
        if count > FETCHED_ROWS_MAX || is_wide {
            self.wide.iter_mut().for_each(|all| all.extend(is_wide.then_some(at)));
            space.bytes -= bytes;
            self.inputs[at].1 = State::Large;
        } else if has_ended
            && let State::Reading(run, rows) =
                std::mem::replace(&mut self.inputs[at].1, State::Unread)
        {
            let columns = self.leaves(at, &[], &space.stages.graph).into_iter().zip(0..).collect();
            self.inputs[at].1 =
                State::Fetched(run, space.side(&self.block.inputs[at], rows.into(), columns));
        }
        Ok(())
    }

    /// Plans the block for the leaders of the input `at`. `None` if the plan is too large to send.
    fn at_leaders(
        &mut self,
        at: usize,
        sides: Vec<Side>,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<Run>> {
        let before = (space.bytes, space.ended.len());
        let joiner = Joiner::new(space, self.block.conditions.clone(), allowance);
        let layout = joiner.for_leaders(&self.block, (at, self.inputs[at].0.clone()), sides)?;
        let fan_out = layout.lookups.iter().map(|one| one.fan_out).fold(1, usize::saturating_mul);
        let mut sent = Vec::from_iter(
            layout.lookups.iter().map(|LookupJoin { name, rows, .. }| sized(name, *rows)),
        );
        let mut roots = self.block.roots();
        roots.extend(layout.conditions.iter().map(|condition| condition.id));
        let (values, _) = sets(&space.stages.graph, &roots);
        sent.extend((values > 0).then(|| sized("the subqueries of IN", values)));
        let (planned, sent) = (plan(&mut space.stages, &self.block, layout)?, sent.join(", "));
        if fan_out <= Plan::FAN_OUT_MAX && (sent.is_empty() || planned.plan.encode().is_ok()) {
            let name = space.stages.name(self.block.inputs[at].source);
            let lookups = if sent.is_empty() { sent } else { format!(", and looked up {sent}") };
            space.note(format!("the leaders read {name}{lookups}"));
            return Ok(Some(Run::new(planned)));
        }
        self.unsent = Some(at);
        space.bytes = before.0;
        space.ended.truncate(before.1);
        Ok(None)
    }
}
