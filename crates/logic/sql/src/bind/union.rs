//! `UNION ALL`.

use super::binder::{Binder, Bound};
use crate::condition::Condition;
use crate::error::{Result, refuse_as, refuse_feature};
use crate::graph::Node;
use crate::stages::{Block, Source, StageKind};
use crate::syntax::Select;
use isotherm_pgtypes::SqlState;
use isotherm_plan::value::Value;
use std::rc::Rc;

impl<'a> Binder<'a> {
    pub(super) fn union_all(&mut self, branches: &[Rc<Select<'a>>]) -> Result<Bound> {
        let first = Rc::as_ptr(&branches[0]);
        if let Some((stage, bound)) = self.known.get(&first).cloned() {
            return self.result_of(stage, bound);
        }
        let mut all: Vec<Bound> =
            branches.iter().map(|one| self.select(one)).collect::<Result<_>>()?;
        // The `*` of a table without rows fits any columns.
        let has_no_rows =
            |one: &Bound| one.is_blank && !one.stars.is_empty() && one.block.inputs.len() == 1;
        let names = all.iter().find(|one| !has_no_rows(one)).unwrap_or(&all[0]).names.clone();
        let is_sampled = all.iter().any(|one| one.is_sampled);
        let is_blank = all.iter().all(|one| one.is_blank);
        for one in &mut all {
            if has_no_rows(one) {
                one.block.outputs = vec![self.lowering.graph.literal(Value::Null); names.len()];
            } else if is_sampled && one.names != names {
                return refuse_feature(
                    "UNION pairs columns by their position, and * gives its parts different ones: name the columns",
                );
            } else if one.names.len() != names.len() {
                return refuse_as(
                    SqlState::SYNTAX_ERROR,
                    format!(
                        "the parts of a UNION have {} and {} columns: select as many in each",
                        names.len(),
                        one.names.len()
                    ),
                );
            }
        }
        for at in 0..names.len() {
            self.lowering.unify(all.iter_mut().map(|one| &mut one.block.outputs[at]))?;
            self.lowering
                .check_column(&Vec::from_iter(all.iter().map(|one| one.block.outputs[at])));
        }
        if all.iter().all(|one| self.scans_one_table(&one.block)) {
            return Ok(Bound { names, is_blank, is_sampled, ..self.union_of_tables(all)? });
        }
        let stages = all.iter().map(|one| self.stage_of("a part of a UNION", one)).collect();
        let stage = self.stage("a UNION", StageKind::UnionAll(stages));
        let outputs = Vec::from_iter(all.iter().map(|one| &one.block.outputs[..]));
        let block = self.rows_of(stage, &outputs)?;
        let bound = Bound { block, names, is_blank, is_sampled, ..Bound::default() };
        self.known.insert(first, (stage, bound.clone()));
        Ok(bound)
    }

    pub(super) fn scans_one_table(&self, block: &Block) -> bool {
        block.is_plain()
            && block.inputs.len() == 1
            && matches!(self.lowering.sources[block.inputs[0].source], Source::Table(_))
    }

    /// Makes one source of queries that each scan one table. The leaders read it like a table, so it can have any size.
    pub(super) fn union_of_tables(&mut self, mut all: Vec<Bound>) -> Result<Bound> {
        let source =
            self.source(Source::Union(all.iter().map(|one| one.block.inputs[0].source).collect()))?;
        let (graph, namespace) = (&mut self.lowering.graph, &self.lowering.context.namespace);
        let column = |at| {
            graph.add(Node::Branch(source, all.iter().map(|one| one.block.outputs[at]).collect()))
        };
        let mut union = Block::of(source, (0..all[0].block.outputs.len()).map(column).collect());
        let (mut conditions, mut labels) = (Vec::new(), Vec::new());
        for Bound { block, .. } in &mut all {
            if let Source::Table(scan) = &mut self.lowering.sources[block.inputs[0].source] {
                scan.keys.narrow(graph, &mut block.conditions, namespace);
            }
            let own = Condition::all(&block.conditions, graph);
            labels.extend(own.map(|_| Condition::spelled(&block.conditions)));
            conditions.push(own.unwrap_or_else(|| graph.literal(Value::Bool(true))));
        }
        if !labels.is_empty() {
            let id = graph.add(Node::Branch(source, conditions));
            union.conditions = Condition::parts(graph, id, &labels.join("; "));
        }
        let stars = all.iter().flat_map(|one| one.stars.clone()).collect();
        Ok(Bound { block: union, stars, ..all.swap_remove(0) })
    }
}
