//! A running statement.

use super::allowance::Allowance;
use super::bucket_join::BucketJoin;
use super::explain;
use super::gather::{Gather, Way};
use super::in_parts::InParts;
use super::run::Run;
use super::workspace::{ComputedRows, Workspace};
use crate::depth::on_own_stack;
use crate::error::Result;
use crate::graph::Node;
use crate::layout::{JoinLayout, Probed};
use crate::planner::plan;
use crate::sample::Samples;
use crate::stages::{Source, StageKind, Stages};
use crate::unknown::Undeclared;
use crate::warning::Warning;
use indexmap::IndexSet;
use isotherm_pgtypes::{Column, Description, Scalar, Type};
use isotherm_plan::join::Join;
use isotherm_plan::value::Value;
use isotherm_plan::{Partial, Plan};
use isotherm_types::KeyRange;
use isotherm_types::limits::{SQL_PAGE_BYTES, SQL_WARNINGS_MAX};

/// The state of a statement. Until it [is done](Self::is_done), the caller [takes its rows](Self::take_rows), or else
/// [answers](Self::accept) its [next read](Self::next_read), or else lets it [begin](Self::begin).
///
/// Rows are right only if they then pass the [check](Self::check), as does the end of the result.
pub struct Cursor {
    space: Workspace,
    state: State,
    /// The table of a `DESCRIBE` that has found no row.
    pub(crate) described: Option<Undeclared>,
}

#[derive(Default)]
enum State {
    /// The next stage has not begun.
    #[default]
    Between,
    Gathering(Box<Gather>),
    Joining(Box<InParts>),
    Bucketing(Box<BucketJoin>),
    /// A plan runs. Unless it is the last stage, the rows that it has produced are collected here.
    Running(Box<Run>, ComputedRows),
    /// The rows of a statement that is no query.
    Listing(Vec<Vec<Value>>),
}

impl Cursor {
    pub(crate) fn of_stages(stages: Stages) -> Result<Self> {
        let space = Workspace { stages, ..Workspace::default() };
        let mut this = Self { space, state: State::Between, described: None };
        if this.is_one_plan() { this.advance(Allowance::default()) } else { this.rehearse() }?;
        Ok(this)
    }

    pub(crate) fn of_list(
        columns: &[(&str, Scalar)],
        rows: Vec<Vec<Value>>,
        warnings: Vec<Warning>,
    ) -> Self {
        let column =
            |&(name, kind): &(&str, Scalar)| Column { name: name.into(), kind: kind.into() };
        let description =
            Description { columns: columns.iter().map(column).collect(), parameters: Vec::new() };
        let columns = columns.iter().map(|(name, _)| (*name).to_owned()).collect();
        let stages = Stages { columns, description, warnings, ..Stages::default() };
        let space = Workspace { stages, ..Workspace::default() };
        Self { space, state: State::Listing(rows), described: None }
    }

    fn is_one_plan(&self) -> bool {
        self.space.stages.list.len() == 1
            && matches!(self.space.stages.sources[..], [] | [Source::Table(_)])
    }

    /// Plans all stages over no rows, so that a mistake in the last is reported before the first reads anything.
    fn rehearse(&mut self) -> Result<()> {
        for stage in 0..self.space.stages.list.len() {
            let StageKind::Select(block) = self.space.work_of(stage, Allowance::default())? else {
                continue;
            };
            let graph = &mut self.space.stages.graph;
            let (mut leaves, mut conditions) =
                (graph.leaves(&block.roots()), block.conditions.clone());
            for input in &block.inputs {
                leaves.push(graph.add(Node::Position(input.source)));
                conditions.extend(input.on.iter().flatten().cloned());
            }
            let probed = Probed::Kept(leaves.into_iter().map(|id| (id, 0)).collect());
            plan(
                &mut self.space.stages,
                &block,
                JoinLayout { probed, conditions, lookups: Vec::new() },
            )?;
        }
        Ok(())
    }

    /// Whether the statement keeps rows from one read to the next, or computes rows that come from no read.
    pub fn has_stages(&self) -> bool {
        !self.space.stages.list.is_empty() && !self.is_one_plan()
    }

    /// The names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.space.stages.columns
    }

    /// The types of the parameters and the columns in PostgreSQL's dialect. They do not depend on the values of the parameters.
    pub fn description(&self) -> &Description {
        &self.space.stages.description
    }

    /// The types of the columns of a query in the native dialect, as far as declarations, casts and functions fix them.
    pub fn column_types(&self) -> &[Option<Type>] {
        &self.space.stages.types
    }

    pub(crate) fn describe_parameters(&mut self, types: Vec<Type>) {
        self.space.stages.description.parameters = types;
    }

    fn run(&self) -> Option<&Run> {
        match &self.state {
            State::Gathering(gather) => gather.reading(),
            State::Joining(parts) => parts.pages.reading(),
            State::Bucketing(join) => join.reading(),
            State::Running(run, _) => Some(run),
            State::Between | State::Listing(_) => None,
        }
    }

    fn run_mut(&mut self) -> Option<&mut Run> {
        match &mut self.state {
            State::Gathering(gather) => gather.reading_mut(),
            State::Joining(parts) => parts.pages.reading_mut(),
            State::Bucketing(join) => join.reading_mut(),
            State::Running(run, _) => Some(run),
            State::Between | State::Listing(_) => None,
        }
    }

    /// Whether the rows of its current plan are those of the result.
    fn is_returning(&self) -> bool {
        matches!(self.state, State::Running(..))
            && self.space.results.len() + 1 == self.space.stages.list.len()
    }

    /// Whether all rows were taken.
    pub fn is_done(&self) -> bool {
        !matches!(self.state, State::Between) && self.next_read().is_none() && !self.has_rows()
    }

    /// Does the work that precedes the first read or the first rows, unless it is done already. It can take long.
    pub fn begin(&mut self, allowance: Allowance<'_>) -> Result<()> {
        match self.state {
            State::Between => on_own_stack(|| self.advance(allowance)),
            _ => Ok(()),
        }
    }

    /// The plan to run next, and its keys if it has any. For a [page](isotherm_plan::Sink::Page), it is enough to read the
    /// first of those keys.
    pub fn next_read(&self) -> Option<(&Plan, Option<&KeyRange>)> {
        self.run()?.next_read()
    }

    /// The spans within the keys of the next read that have to be read, in key order.
    pub fn next_spans(&self) -> Vec<KeyRange> {
        self.run().map(Run::next_spans).unwrap_or_default()
    }

    /// How many copies of the result of the next read are in memory while [`Self::accept`] makes rows of it.
    pub fn copies(&self) -> usize {
        self.run().map_or(1, Run::copies)
    }

    /// Takes the result of the next read over the keys `read`, and advances to the next read or the next rows. It can take
    /// long.
    pub fn accept(
        &mut self,
        read: &KeyRange,
        partial: Partial,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        let held = self.space.size_bytes();
        let Some(run) = self.run_mut() else { return Ok(()) };
        run.accept(read, partial, held, allowance)?;
        if !self.is_returning() {
            on_own_stack(|| self.advance(allowance))?;
        }
        Ok(())
    }

    fn advance(&mut self, allowance: Allowance<'_>) -> Result<()> {
        while !self.is_returning() {
            match &mut self.state {
                State::Between => self.state = self.begin_stage(allowance)?,
                State::Gathering(gather) => match gather.advance(&mut self.space, allowance)? {
                    Some(Way::Whole(run)) => {
                        self.state = State::Running(run, ComputedRows::default())
                    }
                    Some(Way::InParts(parts)) => self.state = State::Joining(parts),
                    Some(Way::InBuckets(join)) => self.state = State::Bucketing(join),
                    None => break,
                },
                State::Bucketing(join) => match join.advance(&mut self.space, allowance)? {
                    Some(run) => self.state = State::Running(run.into(), ComputedRows::default()),
                    None => break,
                },
                State::Joining(parts) => {
                    if !parts.advance(&mut self.space, allowance)? {
                        break;
                    }
                    if let State::Joining(parts) = std::mem::take(&mut self.state) {
                        parts.pages.retire(&mut self.space);
                        self.state = State::Running(parts.join.into(), ComputedRows::default());
                    }
                }
                State::Running(run, rows) => {
                    self.space.collect_result(run, rows, allowance)?;
                    if run.next_read().is_some() {
                        break;
                    }
                    if let State::Running(run, rows) = std::mem::take(&mut self.state) {
                        self.space.retire(*run);
                        self.space.end_stage(rows);
                    }
                }
                State::Listing(_) => break,
            }
        }
        // The last plan has its own copy of the earlier results that it needs.
        if let Some(run) = self.run().filter(|_| self.is_returning()) {
            self.space.bytes = run.planned.plan.joins.iter().map(Join::size_bytes).sum();
            self.space.results.fill(Default::default());
        }
        Ok(())
    }

    fn begin_stage(&mut self, allowance: Allowance<'_>) -> Result<State> {
        let space = &mut self.space;
        let rows = match space.work_of(space.results.len(), allowance)? {
            StageKind::Select(block) if block.inputs.is_empty() => {
                let run = Run::new(plan(&mut space.stages, &block, JoinLayout::default())?);
                return Ok(State::Running(run.into(), ComputedRows::default()));
            }
            StageKind::Select(block) => {
                return Ok(State::Gathering(Gather::new(*block, space).into()));
            }
            StageKind::UnionAll(stages) => space.union_all(&stages, allowance)?,
            StageKind::Windows { input, columns, calls } => {
                space.windows(input, &columns, &calls, allowance)?
            }
            StageKind::Values(rows) => space.values(rows, allowance)?,
            StageKind::Series { arguments, steps } => space.series(arguments, &steps, allowance)?,
        };
        space.end_stage(rows);
        Ok(State::Between)
    }

    /// Memory of the results of earlier reads, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.space.size_bytes() + self.run().map_or(0, Run::size_bytes)
    }

    /// Whether [`Self::take_rows`] would return any rows.
    pub fn has_rows(&self) -> bool {
        match &self.state {
            State::Listing(rows) => !rows.is_empty(),
            _ => self.is_returning() && self.run().is_some_and(Run::has_rows),
        }
    }

    /// As many of the next rows as fit into a message. No value in them is [`Value::Invalid`].
    pub fn take_rows(&mut self) -> Result<Vec<Vec<Value>>> {
        match (self.is_returning(), &mut self.state) {
            (true, State::Running(run, _)) => run.take_rows(),
            (_, State::Listing(rows)) => {
                let mut bytes = 0;
                let fills = |row: &Vec<Value>| {
                    bytes +=
                        size_of_val(&row[..]) + row.iter().map(Value::heap_bytes).sum::<usize>();
                    bytes >= SQL_PAGE_BYTES
                };
                let end = rows.iter().position(fills).map_or(rows.len(), |last| last + 1);
                Ok(rows.drain(..end).collect())
            }
            _ => Ok(Vec::new()),
        }
    }

    /// The encoded rows that were not taken yet, if all rows are computed.
    pub fn last_rows(&self) -> Option<impl Iterator<Item = &[u8]> + Clone> {
        Some(self.run().filter(|_| self.is_returning())?.last_rows()?.iter().map(|row| &row[..]))
    }

    /// Frees the [last rows](Self::last_rows), of which the caller has a copy. It has to [reload](Self::reload) before it takes rows.
    pub fn unload(&mut self) {
        self.run_mut().into_iter().for_each(Run::unload);
        self.space.bytes = 0;
    }

    /// Takes back some of the unloaded rows, which `next` returns in order.
    pub fn reload<E>(
        &mut self,
        next: impl FnMut() -> std::result::Result<Box<[u8]>, E>,
    ) -> std::result::Result<(), E> {
        self.run_mut().map_or(Ok(()), |run| run.reload(next))
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        self.space.ended.iter().chain(self.run())
    }

    /// The spans whose samples [`Self::check`] looks at. A sample of a whole table can exceed the spans of the statement.
    pub fn sampled(&self) -> Vec<KeyRange> {
        IndexSet::<&KeyRange>::from_iter(self.runs().flat_map(Run::sampled))
            .into_iter()
            .cloned()
            .collect()
    }

    /// The tables in which no row was found, and which therefore may not exist. The caller finds that out before the
    /// [check](Self::check).
    pub fn unconfirmed_tables(&self) -> Vec<Undeclared> {
        let Stages { namespace, tables, .. } = &self.space.stages;
        let empty = self.runs().flat_map(Run::empty_tables);
        let undeclared = empty.filter_map(|keys| Undeclared::of(keys, namespace, tables));
        undeclared.chain(self.described.clone()).collect()
    }

    /// Fails if a name or a value makes the rows wrong that were taken so far. Otherwise returns the warnings.
    pub fn check(&self, samples: &Samples) -> Result<Vec<Warning>> {
        // A misspelled name explains most other errors.
        self.runs().try_for_each(|run| run.check_names(samples))?;
        let empty = self.runs().flat_map(Run::empty_tables).filter_map(Warning::empty);
        let mut all = Vec::from_iter(empty.chain(self.space.stages.warnings.clone()));
        for run in self.runs() {
            all.extend(run.check_values(samples)?);
        }
        let mut warnings = Vec::new();
        all.into_iter().for_each(|new| new.add_to(&mut warnings, SQL_WARNINGS_MAX));
        Ok(warnings)
    }

    /// The plan or the stages, as pairs of a topic and a text. After the last row they also say where each stage has run.
    pub fn explain(&self) -> Vec<(String, String)> {
        match self.run() {
            Some(run) if self.is_one_plan() => explain::of_plan(&run.planned),
            _ => explain::of_stages(&self.space),
        }
    }
}
