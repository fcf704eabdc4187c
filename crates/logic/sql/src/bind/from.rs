//! `FROM`: the inputs of a block, and the names that they offer.

use super::binder::{Binder, Bound};
use crate::condition::Condition;
use crate::error::{Result, excerpt, refuse};
use crate::lower::Relation;
use crate::stages::{Block, Scan, Source};
use crate::syntax::{FromItem, Select, TableRef, conjuncts};
use crate::warning::counted;
use sqlparser::ast::Expr;
use std::rc::Rc;

impl<'a> Binder<'a> {
    /// Binds `FROM`, and also the subqueries in expressions, which must not refer to these tables.
    pub(super) fn tables_of(&mut self, select: &Select<'a>) -> Result<Block> {
        let (enclosing, mut items) = (self.lowering.outer.len(), Vec::new());
        for item in &select.from {
            let (block, relation) = self.item(item)?;
            self.lowering
                .outer
                .push(Relation { name: relation.name.clone(), ..Relation::default() }.into());
            items.push((block, Rc::new(relation)));
        }
        self.lowering.outer.extend(items.iter().map(|(_, relation)| relation.clone()));
        self.subqueries(&select.subqueries)?;
        self.lowering.outer.truncate(enclosing);

        let mut all = Block::default();
        for (item, (mut block, relation)) in select.from.iter().zip(items) {
            for name in &item.using {
                let id = self.lowering.shared_column(&relation, name)?;
                let label = format!("USING ({})", excerpt(name));
                block.conditions.extend(Condition::parts(&self.lowering.graph, id, &label));
            }
            self.lowering.names.relations.push(relation);
            block.conditions.extend(self.conditions(item.on)?);
            if item.is_left {
                block.inputs[0].on = Some(std::mem::take(&mut block.conditions));
            }
            all.inputs.extend(block.inputs);
            all.conditions.extend(block.conditions);
        }
        Ok(all)
    }

    pub(super) fn conditions(&mut self, whole: Option<&Expr>) -> Result<Vec<Condition>> {
        let (is_join, mut all) = (self.lowering.names.relations.len() > 1, Vec::new());
        // The parts of a join are tested in different places, so each needs its own label.
        for expr in
            whole.into_iter().flat_map(|own| if is_join { conjuncts(own) } else { vec![own] })
        {
            let id = self.lowering.condition(expr)?;
            all.extend(Condition::parts(&self.lowering.graph, id, &excerpt(expr)));
        }
        Ok(all)
    }

    /// Binds one item of `FROM` to a plain block. For a left join the block has one input, and its outputs are leaves.
    fn item(&mut self, item: &FromItem<'a>) -> Result<(Block, Relation)> {
        let name = item.name.map(|name| name.value.clone());
        let shown = excerpt(name.as_deref().unwrap_or("a subquery"));
        let shared = item.using.iter().map(|name| (*name).clone()).collect();
        let mut relation =
            Relation { name, shared, is_optional: item.is_left, ..Relation::default() };
        let Bound { block, mut names, stars, is_blank, is_sampled, .. } = match &item.table {
            TableRef::Stored(table) if let Some((_, declared)) = &self.tables[*table].declared => {
                let scan = Scan { keys: self.tables[*table].clone(), ..Scan::default() };
                let source = self.source(Source::Table(scan.into()))?;
                let conditions = self.lowering.declare(source, declared, &mut relation);
                return Ok((Block { conditions, ..Block::of(source, Vec::new()) }, relation));
            }
            TableRef::Stored(table) => {
                let keys = self.tables[*table].clone();
                let scan = Scan { authorized: keys.span.clone(), keys, ..Scan::default() };
                let source = self.source(Source::Table(scan.into()))?;
                (relation.table, relation.stars) = (Some(source), vec![source]);
                relation.name_can_be_field = !item.has_alias;
                relation.is_sampled = true;
                return Ok((Block::of(source, Vec::new()), relation));
            }
            TableRef::Query(select) => self.derived(select, &shown, item.is_left)?,
            TableRef::Common(select, name) => {
                let outer = std::mem::take(&mut self.lowering.outer);
                let bound = self.derived(select, &excerpt(name), item.is_left)?;
                self.lowering.outer = outer;
                bound
            }
            TableRef::UnionAll(branches) => self.union_all(branches)?,
            TableRef::Values(rows, within) => {
                self.subqueries(within).and_then(|()| self.values(rows))?
            }
            TableRef::Series(arguments, within) => {
                self.subqueries(within)?;
                Bound {
                    names: Vec::from_iter(relation.name.clone()),
                    block: self.series(arguments)?,
                    ..Bound::default()
                }
            }
        };
        if item.columns.len() > names.len() {
            return refuse(format!(
                "{shown} has {}, but gets {} names: give it fewer",
                counted(names.len() as u64, "column"),
                item.columns.len()
            ));
        }
        names.iter_mut().zip(&item.columns).for_each(|(name, new)| name.clone_from(&new.value));
        // `*` can lack fields that only later rows have.
        if let ([table], []) = (&stars[..], &item.columns[..]) {
            relation.table = block.inputs.iter().map(|input| input.source).find(|own| own == table);
        }
        relation.columns = names.into_iter().zip(block.outputs.iter().copied()).collect();
        Ok((block, Relation { stars, is_blank, is_sampled, ..relation }))
    }

    fn derived(&mut self, select: &Rc<Select<'a>>, name: &str, is_left: bool) -> Result<Bound> {
        if let Some((stage, bound)) = self.known.get(&Rc::as_ptr(select)).cloned() {
            return self.result_of(stage, bound);
        }
        let bound = self.select(select)?;
        let (block, graph) = (&bound.block, &self.lowering.graph);
        // Only leaves become null by themselves where a left join finds no partner.
        let has_only_leaves =
            block.inputs.len() == 1 && block.outputs.iter().all(|id| graph.node(*id).is_leaf());
        if block.is_plain() && (!is_left || has_only_leaves) {
            return Ok(bound);
        }
        if self.scans_one_table(block) {
            return self.union_of_tables(vec![bound]);
        }
        let stage = self.stage_of(name, &bound);
        self.known.insert(Rc::as_ptr(select), (stage, bound.clone()));
        self.result_of(stage, bound)
    }
}
