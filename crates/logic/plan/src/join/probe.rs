//! Pairs the rows of a batch with their partners.
//!
//! That happens in *rounds*, in each of which a row has at most one partner. So a round is a selection of the batch as any other, and no
//! column is copied.

use super::table::{Join, JoinKind};
use crate::diagnostics::{Diagnostic, Diagnostics, Topic};
use crate::error::Result;
use crate::expr::{Evaluation, Expr, ExprId, Input, NO_ROW, Partners, positions};
use crate::filter::Filter;
use crate::simd;
use crate::value::Value;
use std::rc::Rc;

pub(crate) struct Probe<'a> {
    join: &'a Join,
    input: Evaluation<'a>,
    /// What a candidate has to meet.
    conditions: Vec<ExprId>,
    /// For each selected row, the bucket of its candidates.
    buckets: Vec<u32>,
    /// Number of rounds so far.
    rounds: u32,
    /// The positions of the rows that have several candidates left.
    crowded: Vec<u16>,
    /// For each row of the input, whether an earlier round had a partner for it.
    were_matched: Vec<bool>,
}

impl<'a> Probe<'a> {
    pub fn new(join: &'a Join, mut input: Evaluation<'a>, filter: &mut Filter<'a>) -> Result<Self> {
        let (index, rows) = (join.index(), input.rows());
        let (mut buckets, mut conditions) = (vec![0; rows], Vec::new());
        for (at, key) in join.keys.iter().enumerate().filter(|_| rows > 0) {
            let Expr::Call(op, sides) = &input.program.0[key.equality] else {
                unreachable!("the plan is valid")
            };
            filter.review(&mut input, sides[0])?;
            let values = input.vector(sides[0])?;
            let mut found = index.keys[at].find(*op, &values, rows);
            if join.is_mixed(at) {
                found.ambiguities.clear();
            }
            // For stored rows a sample tells this, so that their totals stay without diagnostics and can be kept.
            if let Input::Rows(_) = input.input {
                let present = (0..rows).filter(|at| !values.get(*at).is_null());
                if present.take(found.ambiguities.len() + 1).count() > found.ambiguities.len() {
                    let diagnostic = Diagnostic {
                        subject: key.equality,
                        topic: Topic::Typed,
                        value: Value::Null,
                    };
                    filter.diagnostics.push((input.row(0), diagnostic));
                }
            }
            conditions.extend(found.is_uncertain.then_some(key.equality));
            filter.diagnostics.extend(found.ambiguities.into_iter().map(|(at, (topic, value))| {
                (input.row(at), Diagnostic { subject: key.equality, topic, value })
            }));
            index.narrow(at, &mut buckets, found.classes);
        }
        conditions.extend(join.on);
        let crowded = if index.fan_out() > 1 { (0..rows as u16).collect() } else { Vec::new() };
        let were_matched = vec![false; input.input.rows()];
        Ok(Self { join, input, conditions, buckets, rounds: 0, crowded, were_matched })
    }

    /// The rows of a round, or `None` if only the [last](Self::last_round) is left.
    pub fn next_round(
        &mut self,
        filter: &mut Filter<'a>,
        known: &mut Diagnostics,
    ) -> Result<Option<Evaluation<'a>>> {
        let index = self.join.index();
        let places = |at: &u16| index.places(self.buckets[usize::from(*at)]);
        self.crowded.retain(|at| places(at).len() > self.rounds as usize + 1);
        if self.crowded.is_empty() {
            return Ok(None);
        }
        let mut rows = vec![NO_ROW; self.were_matched.len()];
        for at in &self.crowded {
            rows[self.input.row(usize::from(*at))] = index.row(places(at).start + self.rounds);
        }
        self.rounds += 1;
        let mut round = self.pair(self.crowded.clone(), rows, filter, known)?;
        if self.join.kind == JoinKind::Left {
            (0..round.rows()).for_each(|at| self.were_matched[round.row(at)] = true);
        }
        self.join.filter.iter().try_for_each(|id| filter.apply(&mut round, *id))?;
        Ok(Some(round))
    }

    /// Of a left join, it also has the rows that have found no partner.
    pub fn last_round(
        mut self,
        filter: &mut Filter<'a>,
        known: &mut Diagnostics,
    ) -> Result<Evaluation<'a>> {
        let all = 0..self.input.rows() as u16;
        let mut rows = self.join.index().last_rows(std::mem::take(&mut self.buckets));
        let open = match rows.contains(&NO_ROW) {
            true => positions(&simd::map(&rows, |row| u8::from(row != NO_ROW)), 1),
            false => all.clone().collect(),
        };
        if let Some(selection) = self.input.selection() {
            let found = std::mem::replace(&mut rows, vec![NO_ROW; self.were_matched.len()]);
            selection.iter().zip(found).for_each(|(row, own)| rows[usize::from(*row)] = own);
        }
        let mut round = self.pair(open, rows, filter, known)?;
        if self.join.kind == JoinKind::Left && round.rows() < all.len() {
            let tried = &round.partners[self.input.partners.len()].rows;
            let mut rows = vec![NO_ROW; tried.len()];
            (0..round.rows()).map(|at| round.row(at)).for_each(|row| rows[row] = tried[row]);
            let stays = |row: usize| rows[row] != NO_ROW || !self.were_matched[row];
            let kept = all.filter(|at| stays(self.input.row(usize::from(*at)))).collect();
            round = self.with_partners(kept, rows);
        }
        self.join.filter.iter().try_for_each(|id| filter.apply(&mut round, *id))?;
        Ok(round)
    }

    /// Keeps the rows at `positions` whose candidate in `rows` is a partner.
    fn pair(
        &self,
        positions: Vec<u16>,
        rows: Vec<u32>,
        filter: &mut Filter<'a>,
        known: &mut Diagnostics,
    ) -> Result<Evaluation<'a>> {
        filter.pairs += positions.len();
        let mut round = self.with_partners(positions, rows);
        self.conditions.iter().try_for_each(|id| filter.apply(&mut round, *id))?;
        if self.join.kind == JoinKind::Right {
            let rows = &round.partners[self.input.partners.len()].rows;
            (0..round.rows()).for_each(|at| known.note_match(rows[round.row(at)] as usize));
        }
        Ok(round)
    }

    fn with_partners(&self, positions: Vec<u16>, rows: Vec<u32>) -> Evaluation<'a> {
        let mut round = self.input.clone();
        round.retain(positions);
        round.partners.push(Rc::new(Partners { columns: &self.join.columns, rows }));
        round
    }
}
