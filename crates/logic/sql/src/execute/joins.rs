//! Chooses the order of the joins of a block, their keys, and where each condition is tested. The rows are known, so nothing
//! is estimated.

use super::allowance::{Allowance, PAIRS_MAX};
use super::run::Run;
use super::workspace::{ComputedRows, Side, Workspace};
use crate::condition::Condition;
use crate::error::{Result, refuse};
use crate::graph::{Node, NodeId, Sources};
use crate::layout::{JoinLayout, LookupJoin, LookupKey, Probed};
use crate::stages::Block;
use indexmap::IndexMap;
use isotherm_plan::ScanReport;
use isotherm_plan::expr::{Comparison, Dictionary, Op};
use isotherm_plan::join::{Index, JoinKind};

/// Most expressions that are precomputed for one table.
const PRECOMPUTED_MAX: usize = 32;

/// A side that waits to be joined.
struct Candidate {
    side: Side,
    kind: JoinKind,
    /// The values of its leaf expressions.
    known: IndexMap<NodeId, Dictionary>,
    /// Its join keys, each with the condition that it replaces.
    keys: Vec<(NodeId, LookupKey)>,
    fan_out: usize,
}

pub(super) struct Joiner<'a> {
    space: &'a mut Workspace,
    allowance: Allowance<'a>,
    /// The conditions that are not yet assigned to a scan or a join.
    open: Vec<Condition>,
    joined: Sources,
    /// The expressions of the block, if the leaders will compute them.
    roots: Vec<NodeId>,
}

impl<'a> Joiner<'a> {
    pub fn new(space: &'a mut Workspace, open: Vec<Condition>, allowance: Allowance<'a>) -> Self {
        Self { space, allowance, open, joined: 0, roots: Vec::new() }
    }

    /// Runs a block of which the coordinator has all inputs.
    pub fn on_coordinator(mut self, block: &Block, mut sides: Vec<Side>) -> Result<Run> {
        let inner = (0..sides.len()).rev().filter(|at| sides[*at].on.is_none());
        let probed = sides.remove(inner.max_by_key(|at| sides[*at].rows.all.len()).unwrap_or(0));
        let mut layout = probed.layout();
        self.joined = probed.sources;
        layout.conditions.extend(self.take_conditions(self.joined));
        layout.lookups = self.lookups(sides)?;
        if let (Some(first), []) = (layout.lookups.first(), &layout.conditions[..])
            && first.keys.is_empty()
            && first.rows.saturating_mul(probed.rows.all.len()) > PAIRS_MAX
        {
            return refuse(format!(
                "a join without = would try each of the {} rows of {} with {} others, and at most 100 million pairs are allowed: join by =, or group or filter the tables first",
                probed.rows.all.len(),
                probed.name,
                first.rows
            ));
        }
        self.space.run(block, layout, &probed.rows, self.allowance)
    }

    /// Lays out a block whose input `at` is read by the leaders, with its own `conditions`. `sides` has the other inputs.
    pub fn for_leaders(
        mut self,
        block: &Block,
        (at, conditions): (usize, Vec<Condition>),
        mut sides: Vec<Side>,
    ) -> Result<JoinLayout> {
        let input = &block.inputs[at];
        let mut layout =
            JoinLayout { probed: Probed::Stored(input.source), conditions, lookups: Vec::new() };
        (self.joined, self.roots) = (1 << input.source, block.roots());
        if input.on.is_some() {
            let earlier =
                Side { on: input.on.clone(), ..self.combine(sides.drain(..at).collect())? };
            let mut candidate = self.candidate(earlier, JoinKind::Right)?;
            self.find_keys(&mut candidate)?;
            layout.lookups.push(self.lookup(candidate)?);
        } else {
            layout.conditions.extend(self.take_conditions(self.joined));
        }
        layout.lookups.extend(self.lookups(sides)?);
        Ok(layout)
    }

    /// Removes and returns the open conditions that need only these sources.
    fn take_conditions(&mut self, sources: Sources) -> Vec<Condition> {
        let graph = &self.space.stages.graph;
        self.open.extract_if(.., |condition| graph.sources(condition.id) & !sources == 0).collect()
    }

    /// Joins the first sides of a block into one side.
    fn combine(&mut self, mut sides: Vec<Side>) -> Result<Side> {
        let sources = sides.iter().fold(0, |all, side| all | side.sources);
        let conditions = self.take_conditions(sources);
        if sides.len() == 1 {
            sides[0].conditions.extend(conditions);
            return Ok(sides.remove(0));
        }
        let (name, mut rows) = (sides[0].name.clone(), ComputedRows::default());
        let block = Block {
            inputs: sides.iter().flat_map(|side| side.inputs.clone()).collect(),
            outputs: sides.iter().flat_map(|side| side.columns.keys().copied()).collect(),
            ..Block::default()
        };
        let mut run =
            Joiner::new(self.space, conditions, self.allowance).on_coordinator(&block, sides)?;
        self.space.collect(&mut run, &mut rows, self.allowance)?;
        self.space.retire(run);
        let columns = block.outputs.into_iter().zip(0..).collect();
        Ok(Side {
            name,
            sources,
            inputs: block.inputs,
            rows: rows.into(),
            columns,
            conditions: Vec::new(),
            on: None,
            bucketed_rows: None,
        })
    }

    /// Orders the joins greedily: the next is the one that has a key and multiplies the rows least.
    fn lookups(&mut self, sides: Vec<Side>) -> Result<Vec<LookupJoin>> {
        let (mut waiting, mut lookups) = (Vec::new(), Vec::new());
        for side in sides {
            let kind = if side.on.is_some() { JoinKind::Left } else { JoinKind::Inner };
            waiting.push(self.candidate(side, kind)?);
        }
        while !waiting.is_empty() {
            waiting.iter_mut().try_for_each(|one| self.find_keys(one))?;
            let cost = |Candidate { side, keys, fan_out, .. }: &Candidate| {
                let needed = side
                    .on
                    .iter()
                    .flatten()
                    .fold(0, |all, on| all | self.space.stages.graph.sources(on.id));
                // The first candidate is always ready, because `ON` only names earlier tables.
                (
                    needed & !(self.joined | side.sources) != 0,
                    keys.is_empty() && *fan_out > 1,
                    *fan_out,
                )
            };
            let next = (0..waiting.len()).min_by_key(|at| cost(&waiting[*at])).unwrap_or(0);
            lookups.push(self.lookup(waiting.remove(next))?);
        }
        Ok(lookups)
    }

    fn candidate(&mut self, mut side: Side, kind: JoinKind) -> Result<Candidate> {
        if !side.conditions.is_empty() {
            let (rows, run) = self.space.project(
                &side,
                side.columns.keys().copied().collect(),
                self.allowance,
            )?;
            self.space.retire(run);
            side = side.filtered(rows);
        }
        let mut known = IndexMap::new();
        for (id, at) in &side.columns {
            let values = known.entry(*id).or_insert(side.rows.column(*at));
            self.space.hold(values.size_bytes(), self.allowance)?;
        }
        let fan_out = side.bucketed_rows.unwrap_or(side.rows.all.len()).max(1);
        Ok(Candidate { fan_out, side, kind, known, keys: Vec::new() })
    }

    /// Adds the equalities between a candidate and what is joined so far.
    fn find_keys(
        &mut self,
        Candidate { side, known, keys, fan_out, .. }: &mut Candidate,
    ) -> Result<()> {
        let before = keys.len();
        for Condition { id, .. } in side.on.clone().unwrap_or_else(|| self.open.clone()) {
            let graph = &self.space.stages.graph;
            let is_of =
                |id, sources: Sources| graph.sources(id) != 0 && graph.sources(id) & !sources == 0;
            if let &Node::Call(op, ref sides) = graph.node(id)
                && op.comparison() == Some(Comparison::Equal)
                && keys.iter().all(|(taken, _)| *taken != id)
                && let Some(at) = (0..2)
                    .find(|at| is_of(sides[*at], side.sources) && is_of(sides[1 - at], self.joined))
            {
                let (own, probe) = (sides[at], sides[1 - at]);
                let values = match known.get(&own) {
                    Some(values) => values.clone(),
                    None => {
                        let (values, run) = self.compute(side, own)?;
                        self.space.retire(run);
                        values
                    }
                };
                keys.push((id, LookupKey { op, probe, own, values }));
            }
        }
        if keys.len() > before {
            let (columns, rows) = (|| keys.iter().map(|(_, key)| &key.values), side.rows.all.len());
            self.space.hold(Index::size_bytes(columns().skip(before), rows), self.allowance)?;
            *fan_out = Index::of(columns(), rows).fan_out();
        }
        Ok(())
    }

    fn compute(&mut self, side: &Side, id: NodeId) -> Result<(Dictionary, Run)> {
        self.space.project(side, vec![id], self.allowance).map(|(rows, run)| (rows.column(0), run))
    }

    fn lookup(&mut self, candidate: Candidate) -> Result<LookupJoin> {
        let Candidate { side, kind, known: mut columns, keys, fan_out } = candidate;
        let (mut on, (taken, keys)): (_, (Vec<NodeId>, _)) =
            (side.on.clone(), keys.into_iter().unzip());
        on.as_mut().unwrap_or(&mut self.open).retain(|condition| !taken.contains(&condition.id));
        self.joined |= side.sources;
        let filter = self.take_conditions(self.joined);
        if side.bucketed_rows.is_none() {
            self.precompute(&side, kind, &mut columns)?;
        }
        let [on, filter] = [on.unwrap_or_default(), filter]
            .map(|parts| Condition::all(&parts, &mut self.space.stages.graph));
        Ok(LookupJoin {
            name: side.name,
            sources: side.sources,
            kind,
            rows: side.rows.all.len(),
            columns,
            keys,
            fan_out,
            on,
            filter,
        })
    }

    /// Computes expressions that depend only on a small table once for each of its rows, instead of once for each joined
    /// row.
    fn precompute(
        &mut self,
        side: &Side,
        kind: JoinKind,
        columns: &mut IndexMap<NodeId, Dictionary>,
    ) -> Result<()> {
        let graph = &mut self.space.stages.graph;
        let is_own = |id| match graph.node(id) {
            // The checks for several spellings have to see this cast.
            Node::Call(Op::CastText, _) => false,
            // The order of its first part has to be checked.
            Node::Call(Op::Pair, _) => false,
            _ => {
                graph.sources(id) != 0
                    && graph.sources(id) & !side.sources == 0
                    && !graph.has_aggregate(id)
            }
        };
        let mut wanted = graph.find(&self.roots, is_own);
        wanted.retain(|id| !columns.contains_key(id));
        if kind == JoinKind::Left {
            wanted.retain(|id| graph.keeps_null(*id));
        }
        for id in wanted.into_iter().take(PRECOMPUTED_MAX) {
            let (values, run) = self.compute(side, id)?;
            // An expression with diagnostics is left to the join, because an error is due only if the row has a partner.
            columns.extend((run.of_rows == ScanReport::default()).then_some((id, values)));
        }
        Ok(())
    }
}
