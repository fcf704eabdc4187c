//! `VALUES` and `generate_series`.

use super::binder::{Binder, Bound};
use crate::error::{Result, refuse_as};
use crate::graph::NodeId;
use crate::stages::{Block, StageKind};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::expr::Op;
use sqlparser::ast::Expr;

impl Binder<'_> {
    pub(super) fn values(&mut self, rows: &[&[Expr]]) -> Result<Bound> {
        let width = rows.first().map_or(0, |row| row.len());
        if width == 0 || rows.iter().any(|row| row.len() != width) {
            return refuse_as(
                SqlState::SYNTAX_ERROR,
                "all rows of VALUES need the same number of values, and at least one",
            );
        }
        let lower = |row: &&[Expr]| row.iter().map(|expr| self.lowering.labelled(expr)).collect();
        let mut rows: Vec<Vec<NodeId>> = rows.iter().map(lower).collect::<Result<_>>()?;
        for at in 0..width {
            self.lowering.unify(rows.iter_mut().map(|row| &mut row[at]))?;
        }
        let stage = self.stage("VALUES", StageKind::Values(rows.clone()));
        let block = self.rows_of(stage, &Vec::from_iter(rows.iter().map(Vec::as_slice)))?;
        let names = (1..=width).map(|number| format!("column{number}")).collect();
        Ok(Bound { block, names, ..Bound::default() })
    }

    pub(super) fn series(&mut self, written: &[&Expr]) -> Result<Block> {
        let lowering = &mut self.lowering;
        let mut arguments = vec![lowering.labelled(written[0])?, lowering.labelled(written[1])?];
        let has_times = arguments.iter().any(|id| lowering.has_time_type(*id));
        let steps = match written.get(2) {
            Some(step) if has_times || lowering.spells_interval(step) => {
                let first = arguments[0];
                arguments = lowering.common_timestamps([first, arguments[1]])?.into();
                let steps = lowering.steps(arguments[0], step)?;
                if let [Op::Shift(interval)] = steps[..] {
                    lowering.check_calendar(first, interval, step);
                }
                steps
            }
            number => {
                let one = lowering.graph.literal(1);
                arguments.push(number.map_or(Ok(one), |number| lowering.labelled(number))?);
                let common = lowering.common_type(&arguments)?.unwrap_or(Scalar::Int4);
                for id in &mut arguments {
                    *id = lowering.convert(*id, common)?;
                }
                vec![Op::Add]
            }
        };
        let second = lowering
            .graph
            .call(steps[steps.len() - 1], &[&arguments[..1], &arguments[2..]].concat());
        // Either end can make the times local, or instants.
        let last = if lowering.graph.is_time(arguments[1]) { arguments[1] } else { second };
        if steps.len() > 1 {
            arguments.extend(lowering.session_zone().map(|name| lowering.graph.literal(name)));
        }
        let stage = self.stage("generate_series", StageKind::Series { arguments, steps });
        self.rows_of(stage, &[&[second], &[last]])
    }
}
