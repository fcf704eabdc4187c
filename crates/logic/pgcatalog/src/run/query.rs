//! Whole queries and set operations.

use super::budget::{BYTES_PER_STEP, Budget, row_bytes};
use super::machine::{Machine, Memory, Row, Rows};
use crate::error::Result;
use crate::facts::{Facts, Outcome};
use crate::kind::Kind;
use crate::objects::Objects;
use crate::tree::{Body, Query, QueryId, Slots, Tree};
use isotherm_pgtypes::Datum;
use sqlparser::ast::SetOperator;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

pub(crate) fn execute(
    tree: &Tree,
    values: &[Datum],
    facts: &Facts,
    budget: Budget<'_>,
) -> Result<Outcome> {
    let (objects, slots) = (Objects::new(facts), vec![None; Slots::BITS as usize]);
    let mut machine = Machine {
        tree,
        values,
        objects,
        budget,
        slots,
        depth: 0,
        effects: Vec::new(),
        memory: Memory::default(),
    };
    let kinds: Vec<_> =
        tree.queries[tree.root].columns.iter().map(|column| column.1.announced().into()).collect();
    let rows = machine.converted(tree.root, &kinds)?;
    Ok(Outcome {
        rows: rows.into_iter().map(|row| row.to_vec()).collect(),
        effects: machine.effects,
    })
}

impl Machine<'_> {
    /// The rows of a query that may be read again.
    pub fn query(&mut self, id: QueryId) -> Result<Rows> {
        if let Some(rows) = self.memory.results.get(&id) {
            return Ok(rows.clone());
        }
        let (query, mark) = (&self.tree.queries[id], self.budget.held);
        let rows = Rc::new(self.compute(query)?);
        if query.uses == 0 {
            self.budget.keep(mark);
            self.memory.results.insert(id, rows.clone());
        }
        Ok(rows)
    }

    /// The rows of a query, in other types.
    pub fn converted(&mut self, id: QueryId, kinds: &[Kind]) -> Result<Vec<Row>> {
        let query = &self.tree.queries[id];
        let mut rows = self.compute(query)?;
        for (at, (&(_, from), &to)) in query.columns.iter().zip(kinds).enumerate() {
            for row in rows.iter_mut().filter(|_| from != to) {
                let mark = self.budget.held;
                let cell = self.cast(row[at].clone(), from, to)?;
                self.budget.held = mark;
                self.budget.hold(cell.heap_bytes())?;
                Rc::make_mut(row)[at] = cell;
            }
        }
        Ok(rows)
    }

    fn compute(&mut self, query: &Query) -> Result<Vec<Row>> {
        let mark = self.budget.held;
        let kinds: Vec<_> = query.columns.iter().map(|column| column.1).collect();
        let mut seen = HashSet::new();
        let rows = match query.body {
            Body::Select(ref select) => {
                let rows = self.select(select)?;
                self.clear(select.slots);
                rows
            }
            Body::Values(ref rows) => {
                rows.iter().map(|row| Ok(self.cells(row)?.into())).collect::<Result<_>>()?
            }
            Body::Set { op, keeps_all, left, right } => {
                let (mut rows, mut others) =
                    (self.converted(left, &kinds)?, self.converted(right, &kinds)?);
                if op == SetOperator::Union {
                    rows.append(&mut others);
                }
                rows.retain(|row| keeps_all || seen.insert(row.clone()));
                let mut counts = HashMap::<Row, usize>::new();
                others.into_iter().for_each(|row| *counts.entry(row).or_default() += 1);
                rows.retain(|row| {
                    let partner = counts.get_mut(row).filter(|count| **count > 0);
                    partner.map(|count| *count -= 1).is_some() == (op == SetOperator::Intersect)
                });
                rows
            }
            Body::Recursive { slot, keeps_all, first, next } => {
                let (mut rows, mut round) = (Vec::new(), self.converted(first, &kinds)?);
                loop {
                    round.retain(|row| keeps_all || seen.insert(row.clone()));
                    if round.is_empty() {
                        self.memory.rounds.remove(&slot);
                        break rows;
                    }
                    rows.extend_from_slice(&round);
                    self.memory.rounds.insert(slot, Rc::new(round));
                    round = self.converted(next, &kinds)?;
                }
            }
        };
        let bytes = rows.iter().map(|row| row_bytes(row)).sum();
        self.budget.held = mark;
        self.budget.hold(bytes)?;
        self.budget.spend(8 + kinds.len() + bytes / BYTES_PER_STEP)?;
        Ok(rows)
    }
}
