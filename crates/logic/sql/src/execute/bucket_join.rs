//! A join of several large inputs: a Grace hash join. Each is read once into [`Buckets`]. Then one plan joins bucket after bucket,
//! and only its tables change. The largest input is probed page by page, so one of its keys can have any number of rows.

use super::allowance::Allowance;
use super::buckets::{BucketWriter, Buckets};
use super::pages::Pages;
use super::run::Run;
use super::spool::{BUCKETS, Reader};
use super::workspace::{Side, Workspace};
use crate::condition::Condition;
use crate::error::Result;
use crate::graph::{Node, NodeId};
use crate::stages::Block;
use crate::warning::counted;
use indexmap::IndexMap;
use isotherm_plan::expr::Dictionary;
use isotherm_plan::join::JoinKind;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

pub(super) struct BucketJoin {
    block: Block,
    /// The inputs that fit into memory, by their position in the block.
    small: BTreeMap<usize, Side>,
    waiting: VecDeque<BucketWriter>,
    filled: Vec<Buckets>,
}

/// A large input that is looked up by one join of the plan.
struct BuildInput<'b> {
    buckets: &'b Buckets,
    join: usize,
    /// Projections for the columns that the join needs and the spilled rows lack.
    computed: IndexMap<NodeId, Run>,
}

impl BucketJoin {
    /// Each `large` input comes with its position and its key.
    pub fn new(
        mut block: Block,
        small: BTreeMap<usize, Side>,
        large: Vec<(usize, Pages, NodeId)>,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Self> {
        let mut waiting = VecDeque::new();
        for (at, mut pages, key) in large {
            let side = &mut pages.side;
            // The plan would apply these conditions only to the empty table that it is made with.
            let is_own = |own: &mut Condition| {
                side.on.is_none() && space.stages.graph.sources(own.id) & !side.sources == 0
            };
            side.conditions.extend(block.conditions.extract_if(.., is_own));
            waiting.push_back(BucketWriter::new((at, pages), key, space, allowance)?);
        }
        Ok(Self { block, small, waiting, filled: Vec::new() })
    }

    pub fn reading(&self) -> Option<&Run> {
        self.waiting.front()?.pages.reading()
    }

    pub fn reading_mut(&mut self) -> Option<&mut Run> {
        self.waiting.front_mut()?.pages.reading_mut()
    }

    /// The run with the joined rows, or `None` if a [read](Self::reading) is needed first.
    pub fn advance(
        &mut self,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<Option<Run>> {
        while let Some(mut first) = self.waiting.pop_front() {
            if !first.advance(space, allowance)? {
                self.waiting.push_front(first);
                return Ok(None);
            }
            self.filled.push(first.finish(space)?);
        }
        let sized =
            |own: &Buckets| format!("{} ({})", own.side.name, counted(own.count() as u64, "row"));
        let names = Vec::from_iter(self.filled.iter().map(sized)).join(", ");
        space.note(format!("the coordinator joined {names} in parts, through temporary files"));
        let probed = self.filled.remove(self.probed());
        let mut sides = std::mem::take(&mut self.small);
        sides.extend(self.filled.iter().map(|own| (own.at, own.side.clone())));
        let sides = sides.into_values().collect();
        let (mut run, sources) =
            space.plan_for_pages(&self.block, (probed.at, &probed.side), sides, allowance)?;
        let mut knows_all_types = false;
        loop {
            let mut tables = Vec::new();
            for (join, sources) in sources.iter().enumerate() {
                if let Some(buckets) = self.filled.iter().find(|own| own.side.sources == *sources) {
                    tables.push(BuildInput::new(buckets, (&run, join), space)?);
                }
            }
            for part in self.parts() {
                join_part(&mut run, (&probed, &mut tables), part, space, allowance)?;
            }
            // The types of a key depend on the whole table, so they are only known after the last part.
            if !std::mem::replace(&mut knows_all_types, true) && run.has_outdated_diagnostics() {
                space.bytes -= run.size_bytes();
                run.restart();
            } else if space.end_pages(&mut run, allowance)? {
                let computed = tables.into_iter().flat_map(|table| table.computed.into_values());
                computed.for_each(|run| space.retire(run));
                return Ok(Some(run));
            }
        }
    }

    /// The position in `filled` of the largest input that can be probed. If that input is on the right of a left join, all
    /// earlier inputs become one table in memory, so they have to be small, or a single input.
    fn probed(&self) -> usize {
        if self.filled[0].side.on.is_some() {
            return 0;
        }
        let can_be = |(_, own): &(usize, &Buckets)| own.side.on.is_none() || own.at == 1;
        let all = self.filled.iter().enumerate().filter(can_be);
        all.max_by_key(|(at, own)| (own.count(), Reverse(*at))).map_or(0, |(at, _)| at)
    }

    /// The ranges of buckets that are joined together. Each has at least one row to look up, so that keys of a wrong type
    /// are noticed.
    fn parts(&self) -> Vec<Range<usize>> {
        let has_rows =
            |bucket: &usize| self.filled.iter().any(|own| own.spool.records(*bucket) > 0);
        let ends = Vec::from_iter((0..BUCKETS).filter(has_rows).skip(1).chain([BUCKETS]));
        [0].iter().chain(&ends).zip(&ends).map(|(start, end)| *start..*end).collect()
    }
}

fn join_part(
    run: &mut Run,
    (probed, tables): (&Buckets, &mut [BuildInput<'_>]),
    part: Range<usize>,
    space: &mut Workspace,
    allowance: Allowance<'_>,
) -> Result<()> {
    let held = space.bytes - run.size_bytes();
    tables.iter_mut().try_for_each(|table| table.load(run, part.clone(), space, allowance))?;
    let mut reader = Reader::new(part);
    while let Some(page) = space.read_page(&probed.spool, &mut reader, allowance)? {
        space.join_page(run, page, allowance)?;
    }
    if tables.iter().any(|table| run.planned.plan.joins[table.join].kind == JoinKind::Right) {
        run.add_unmatched(space.size_bytes(), allowance)?;
    }
    for table in tables {
        let none = vec![Dictionary::of([].iter()); run.planned.joined[table.join].len()];
        run.planned.plan.joins[table.join].set_table(none, 0);
    }
    space.bytes = held + run.size_bytes();
    Ok(())
}

impl<'b> BuildInput<'b> {
    fn new(
        buckets: &'b Buckets,
        (run, join): (&Run, usize),
        space: &mut Workspace,
    ) -> Result<Self> {
        let (side, mut computed) = (&buckets.side, IndexMap::new());
        for id in run.planned.joined[join].iter().filter(|id| !side.columns.contains_key(*id)) {
            computed.insert(*id, space.projection(side, vec![*id])?);
        }
        Ok(Self { buckets, join, computed })
    }

    /// Puts the rows of a part into the plan.
    fn load(
        &mut self,
        run: &mut Run,
        part: Range<usize>,
        space: &mut Workspace,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        let (side, held) = (&self.buckets.side, space.bytes);
        let mut rows = space.read_all(&self.buckets.spool, part, allowance)?;
        // A projection gives its rows in this order.
        let position = side.columns[&space.stages.graph.add(Node::Position(side.inputs[0].source))];
        rows.all.sort_by(|a, b| a[position].cmp(&b[position]));
        let mut columns = Vec::new();
        for id in &run.planned.joined[self.join] {
            columns.push(match self.computed.get_mut(id) {
                Some(projection) => space.project_page(projection, &rows, allowance)?.column(0),
                None => rows.column(side.columns[id]),
            });
        }
        let join = &mut run.planned.plan.joins[self.join];
        join.set_table(columns, rows.all.len());
        space.bytes = held;
        space.hold(join.size_bytes(), allowance)
    }
}
