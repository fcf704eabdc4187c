//! The stage that appends the results of window functions to rows.

use super::allowance::Allowance;
use super::workspace::{ComputedRows, Workspace};
use crate::diagnostics::Reviewed;
use crate::emit::Labels;
use crate::error::Result;
use crate::graph::{Node, NodeId, StageId};
use indexmap::IndexSet;
use isotherm_plan::ScanReport;
use isotherm_plan::sink::window::{Computed, Windows};
use isotherm_plan::value::Value;
use std::sync::Arc;

impl Workspace {
    /// See [`StageKind::Windows`](crate::stages::StageKind::Windows).
    pub fn windows(
        &mut self,
        input: StageId,
        columns: &IndexSet<NodeId>,
        calls: &[NodeId],
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let (graph, held) = (&self.stages.graph, self.size_bytes());
        let call = |id: &NodeId| {
            let Node::Window(window, operands) = graph.node(*id) else {
                unreachable!("it is a call")
            };
            (
                (**window).clone(),
                operands.iter().filter_map(|id| columns.get_index_of(id)).collect(),
            )
        };
        let texts = Vec::from_iter(columns.iter().map(|id| graph.text_order(*id)));
        let mut windows = Windows::new(calls.iter().map(call).collect(), &texts);
        let input = Arc::into_inner(std::mem::take(&mut self.results[input]))
            .expect("no other stage reads it");
        let Computed { results, invalid, diagnostics } =
            windows.run(&input.all, &|bytes| allowance.check(held + bytes))?;

        let label = |(at, id)| Some((at, graph.labels.get(id)?.clone()));
        let labels: Labels = columns.iter().enumerate().filter_map(label).collect();
        let report = ScanReport { invalid, diagnostics, ..ScanReport::default() };
        let mut reviewed =
            Reviewed::of_computed(&windows.program, &windows.ranking, &labels, &report);
        reviewed.has_types = graph.typing.is_some();
        self.stages.warnings.extend(reviewed.check(&[])?);
        self.append(input, results, allowance)
    }

    fn append(
        &mut self,
        mut rows: ComputedRows,
        mut columns: Vec<Vec<Value>>,
        allowance: Allowance<'_>,
    ) -> Result<ComputedRows> {
        let value_bytes = columns.len() * rows.all.len() * size_of::<Value>();
        let bytes = value_bytes + columns.iter().flatten().map(Value::heap_bytes).sum::<usize>();
        // The columns are only freed when all rows have grown.
        self.hold(bytes + value_bytes, allowance)?;
        for (at, row) in rows.all.iter_mut().enumerate() {
            row.reserve_exact(columns.len());
            let position = row.pop();
            row.extend(columns.iter_mut().map(|own| std::mem::replace(&mut own[at], Value::Null)));
            row.extend(position);
        }
        (rows.bytes, rows.width) = (rows.bytes + bytes, rows.width + columns.len());
        Ok(rows)
    }
}
