//! The rows of stages that need no plan of their own.

use super::allowance::Allowance;
use super::workspace::{ComputedRows, Workspace};
use crate::error::{Result, refuse};
use crate::graph::{NodeId, StageId};
use crate::layout::JoinLayout;
use crate::stages::Block;
use isotherm_plan::expr::Op;
use isotherm_plan::value::{Interval, Time, Value};

const SERIES_ROWS_MAX: usize = 1_000_000;
const SERIES_PAGE_ROWS: usize = 4096;

impl Workspace {
    pub fn union_all(
        &mut self,
        stages: &[StageId],
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let mut rows = ComputedRows::default();
        for stage in stages {
            self.for_pages(&self.results[*stage].clone(), allowance, |space, page| {
                for row in &page.all {
                    space.push(&mut rows, row[..row.len() - 1].to_vec(), allowance)?;
                }
                space.spill(&mut rows, allowance)
            })?;
        }
        Ok(rows)
    }

    pub fn values(
        &mut self,
        written: Vec<Vec<NodeId>>,
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let mut rows = ComputedRows::default();
        for outputs in written {
            let row = self.row_of(outputs, allowance)?;
            self.push(&mut rows, row, allowance)?;
        }
        Ok(rows)
    }

    /// The values of expressions that read no table.
    fn row_of(&mut self, outputs: Vec<NodeId>, allowance: Allowance<'_>) -> Result<Vec<Value>> {
        let valid = |id: &NodeId| {
            self.stages.graph.constant(*id).filter(|own| **own != Value::Invalid).cloned()
        };
        if let Some(row) = outputs.iter().map(valid).collect() {
            return Ok(row);
        }
        let block = Block { outputs, keys: Some(Vec::new()), ..Block::default() };
        let mut run =
            self.run(&block, JoinLayout::default(), &ComputedRows::default(), allowance)?;
        let row = run.take_rows()?.swap_remove(0);
        self.retire(run);
        Ok(row)
    }

    pub fn series(
        &mut self,
        arguments: Vec<NodeId>,
        steps: &[Op],
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        // A third argument beside times is the name of a zone.
        let (conversion, count) = if steps == [Op::Add] {
            (Op::ToNumber, 3)
        } else {
            (Op::Shift(Interval::default()), 2)
        };
        let (mut arguments, mut rows) =
            (self.row_of(arguments, allowance)?, ComputedRows::default());
        for own in &mut arguments[..count] {
            *own = conversion.apply(std::slice::from_ref(own));
        }
        if arguments.contains(&Value::Invalid) {
            return refuse(
                "generate_series takes numbers, or two times and a step such as INTERVAL '1 hour'",
            );
        }
        if arguments.contains(&Value::Null) {
            return Ok(rows);
        }
        let next = |value, step: &Op| match step.takes(1) {
            true => step.apply(&[value]),
            false => step.apply(&[value, arguments[2].clone()]),
        };
        let after = |value: &Value| steps.iter().fold(value.clone(), next);
        let (mut value, last) = (arguments[0].clone(), &arguments[1]);
        if after(&value).to_time().map(Time::is_date) == Some(false) {
            value = Op::CastTimestamp.apply(&[value]);
        }
        let Some(onward) = after(&value).compare(&value).filter(|order| order.is_ne()) else {
            return refuse("the step of generate_series is zero or out of range: change it");
        };
        while value.compare(last).is_some_and(|order| order != onward) {
            if rows.count() == SERIES_ROWS_MAX {
                return refuse(format!(
                    "generate_series has more than {SERIES_ROWS_MAX} rows: take a longer step, or a shorter span"
                ));
            }
            let next = after(&value);
            self.push(&mut rows, vec![std::mem::replace(&mut value, next)], allowance)?;
            if rows.count().is_multiple_of(SERIES_PAGE_ROWS) {
                self.spill(&mut rows, allowance)?;
            }
        }
        self.spill(&mut rows, allowance).map(|()| rows)
    }
}
