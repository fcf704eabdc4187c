//! The rows that the coordinator keeps between the stages of a statement, and the plans that it runs over them.

use super::allowance::Allowance;
use super::run::Run;
use super::spool::Spool;
use crate::condition::Condition;
use crate::error::Result;
use crate::graph::{Node, NodeId, Sources, StageId};
use crate::layout::{JoinLayout, Probed};
use crate::planner::plan;
use crate::stages::{Block, Input, Stages};
use crate::warning::counted;
use indexmap::IndexMap;
use isotherm_plan::expr::Dictionary;
use isotherm_plan::value::Value;
use isotherm_plan::{Fold, Partial, Plan, Usage};
use isotherm_types::KeyRange;
use std::cell::Cell;
use std::sync::Arc;

/// Bytes of new rows between two checks of the allowance, which are rare because each reads the clock.
const UNCHECKED_BYTES_MAX: usize = 4 << 10;

/// Rows that the coordinator has computed. The last value of each row is its position.
#[derive(Default)]
pub(super) struct ComputedRows {
    pub all: Vec<Vec<Value>>,
    pub bytes: usize,
    /// The position of the first row in `all`.
    pub first: usize,
    /// Number of values in each row.
    pub width: usize,
    /// The earlier rows, if they are the result of a stage and have spilled.
    pub spilled: Option<Spool>,
}

impl ComputedRows {
    /// Number of rows, including those before `first`.
    pub fn count(&self) -> usize {
        self.first + self.all.len()
    }

    pub fn column(&self, at: usize) -> Dictionary {
        Dictionary::of(self.all.iter().map(|row| &row[at]))
    }
}

/// One side of a join, whose rows the coordinator has. It covers several inputs if those were joined already.
#[derive(Clone)]
pub(super) struct Side {
    pub name: String,
    pub sources: Sources,
    /// The inputs whose positions order the rows.
    pub inputs: Vec<Input>,
    pub rows: Arc<ComputedRows>,
    /// The column of each leaf.
    pub columns: IndexMap<NodeId, usize>,
    /// The conditions that were not applied to the rows yet.
    pub conditions: Vec<Condition>,
    /// Set for the right side of a left join.
    pub on: Option<Vec<Condition>>,
    /// The number of rows, if they are in buckets and not in `rows`.
    pub bucketed_rows: Option<usize>,
}

#[derive(Default)]
pub(super) struct Workspace {
    pub stages: Stages,
    /// One for each stage that has ended.
    pub results: Vec<Arc<ComputedRows>>,
    /// Finished runs, which are kept for their scan reports.
    pub ended: Vec<Run>,
    /// How stages have run, for `EXPLAIN ANALYZE`.
    pub notes: Vec<(StageId, String)>,
    /// Memory of the sets of `IN`, which stay in the graph.
    pub set_bytes: usize,
    /// Memory of the results, and of all that the current stage has computed.
    pub bytes: usize,
    pub pairs: usize,
}

impl Side {
    /// This side after its conditions were applied. `rows` is the projection of all its columns.
    pub fn filtered(&self, rows: ComputedRows) -> Self {
        let columns = self.columns.keys().copied().zip(0..).collect();
        Self { rows: rows.into(), columns, conditions: Vec::new(), ..self.clone() }
    }

    pub fn layout(&self) -> JoinLayout {
        JoinLayout {
            probed: Probed::Kept(self.columns.clone()),
            conditions: self.conditions.clone(),
            lookups: Vec::new(),
        }
    }
}

impl Workspace {
    pub fn size_bytes(&self) -> usize {
        self.bytes + self.set_bytes
    }

    pub fn hold(&mut self, bytes: usize, allowance: Allowance<'_>) -> Result<()> {
        self.bytes += bytes;
        Ok(allowance.check(self.size_bytes())?)
    }

    pub fn note(&mut self, text: String) {
        self.notes.push((self.results.len(), text));
    }

    pub fn push(
        &mut self,
        rows: &mut ComputedRows,
        mut row: Vec<Value>,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        row.reserve_exact(1);
        row.push((rows.count() as u64).into());
        self.keep(rows, row, allowance)
    }

    /// Like [`Self::push`] for a row that already ends with its position.
    pub fn keep(
        &mut self,
        rows: &mut ComputedRows,
        row: Vec<Value>,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        rows.width = row.len();
        let bytes = 2 * size_of_val(&row)
            + size_of_val(&row[..])
            + row.iter().map(Value::heap_bytes).sum::<usize>();
        rows.all.push(row);
        rows.bytes += bytes;
        if rows.bytes % UNCHECKED_BYTES_MAX >= bytes {
            self.bytes += bytes;
            return Ok(());
        }
        self.hold(bytes, allowance)
    }

    /// Moves the rows that a run has produced so far to `rows`.
    pub fn collect(
        &mut self,
        run: &mut Run,
        rows: &mut ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<()> {
        while run.has_rows() {
            run.take_rows()?.into_iter().try_for_each(|row| self.push(rows, row, allowance))?;
        }
        Ok(())
    }

    pub fn retire(&mut self, run: Run) {
        self.ended.push(run.without_rows());
    }

    /// Keeps the result of the current stage, and drops those that no later one reads.
    pub fn end_stage(&mut self, rows: ComputedRows) {
        let stage = self.results.len();
        self.note(format!("it gave {}", counted(rows.count() as u64, "row")));
        self.results.push(rows.into());
        for read in self.stages.read_by(stage) {
            if !(stage + 1..self.stages.list.len())
                .any(|later| self.stages.read_by(later).contains(&read))
            {
                self.results[read] = Arc::default();
            }
        }
        self.bytes = self.results.iter().map(|rows| rows.bytes).sum();
    }

    /// The side for an input with these rows and `columns`. The position of each row becomes a further column.
    pub fn side(
        &mut self,
        input: &Input,
        rows: Arc<ComputedRows>,
        mut columns: IndexMap<NodeId, usize>,
    ) -> Side {
        let last = rows.width.saturating_sub(1);
        columns.insert(self.stages.graph.add(Node::Position(input.source)), last);
        let (name, on) = (self.stages.name(input.source), input.on.clone());
        Side {
            name,
            sources: 1 << input.source,
            inputs: vec![input.clone()],
            rows,
            columns,
            conditions: Vec::new(),
            on,
            bucketed_rows: None,
        }
    }

    /// Runs a block to its end, over the `rows` of its probed input.
    pub fn run(
        &mut self,
        block: &Block,
        layout: JoinLayout,
        rows: &ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<Run> {
        let (mut run, held) = (Run::new(plan(&mut self.stages, block, layout)?), self.size_bytes());
        while let Some((plan, _)) = run.next_read() {
            let partial = self.fold(plan, rows, allowance)?;
            run.accept(&KeyRange::all(), partial, held, allowance)?;
        }
        Ok(run)
    }

    pub fn fold(
        &mut self,
        plan: &Plan,
        rows: &ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<Partial> {
        let (held, pairs) = (self.size_bytes(), Cell::new(0));
        let progress = |usage: Usage| {
            pairs.set(usage.pairs);
            allowance.check_fold(held, self.pairs, usage)
        };
        let partial = Fold::of_rows(plan, &rows.all, allowance.bytes_max, &progress)?;
        self.pairs += pairs.get();
        Ok(partial)
    }

    /// Computes `outputs` for the rows of a side that meet its conditions.
    pub fn project(
        &mut self,
        side: &Side,
        outputs: Vec<NodeId>,
        allowance: Allowance<'_>,
    ) -> Result<(ComputedRows, Run)> {
        let mut run = self.projection(side, outputs)?;
        self.project_page(&mut run, &side.rows, allowance).map(|rows| (rows, run))
    }

    /// Plans a projection that can be applied to any number of pages, and that gathers their scan reports.
    pub fn projection(&mut self, side: &Side, outputs: Vec<NodeId>) -> Result<Run> {
        let block = Block { inputs: side.inputs.clone(), outputs, ..Block::default() };
        plan(&mut self.stages, &block, side.layout()).map(Run::new)
    }

    pub fn project_page(
        &mut self,
        projection: &mut Run,
        page: &ComputedRows,
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let mut rows = ComputedRows::default();
        projection.pass_on(self.fold(&projection.planned.plan, page, allowance)?.into_page());
        self.collect(projection, &mut rows, allowance).map(|()| rows)
    }
}
