//! Finds the row that leads each group. Only the rows that can win have their other columns read.

use super::accumulator::Accumulator;
use super::best::Ranking;
use super::group_loops::Assignment;
use super::groups::Groups;
use super::limits::check_row;
use super::outputs::Outputs;
use super::winners::{Choice, FirstRow};
use crate::error::Result;
use crate::expr::{Evaluation, ExprId, Integers, Review, Vector};
use crate::progress::sort_checked;
use crate::value::tuple;

/// The ranks of a vector as integers, if those decide alone.
fn integer_ranks(choice: Choice, by: &Vector) -> Option<Integers> {
    let all = match by {
        Vector::Integers(all) => all.clone(),
        Vector::Stored(stored)
            if choice.is_typed
                && by.has_whole_micros()
                && let Some(Vector::Integers(all)) = stored.converted() =>
        {
            all
        }
        _ => return None,
    };
    let meaning = if choice.is_typed { all.meaning.ordinal() } else { all.meaning };
    Some(Integers { meaning, ..all })
}

impl Groups {
    /// Adds rows to an `arg_min` or `arg_max`.
    pub(crate) fn choose(
        &mut self,
        aggregate: usize,
        choice: Choice,
        rows: &Assignment,
        [by, values]: [&Vector; 2],
    ) -> Result<()> {
        let (groups, nulls) = (&rows.of_rows, values.nulls(rows.of_rows.len()));
        let has_value = |row: usize| nulls.as_ref().is_none_or(|nulls| !nulls[row]);
        let mut offer = |row: usize, rank, count| {
            self.change(aggregate, groups[row], |state| {
                state.choose(choice, rank, count, || values.get(row).into_owned());
                Ok(())
            })
        };
        if let Some(all) = integer_ranks(choice, by) {
            let candidates =
                rows.candidates(choice.is_min, |row| all.get(row).filter(|_| has_value(row)));
            return candidates.into_iter().try_for_each(|(row, count)| {
                offer(row, (all.meaning.value(all.values[row]), 0), count)
            });
        }
        (0..groups.len()).filter(|row| has_value(*row)).try_for_each(|row| {
            let by = by.get(row);
            if by.is_null() { Ok(()) } else { offer(row, choice.rank(&by), 1) }
        })
    }

    fn first_row(&self, group: u32) -> Option<&FirstRow> {
        if let Accumulator::First(first) = &self.states[0][group as usize] {
            Some(first)
        } else {
            None
        }
    }

    /// The rows that their `lead` does not rule out.
    fn contenders(
        &self,
        rows: &Assignment,
        lead: &Vector,
        direction: tuple::Direction,
    ) -> Vec<u16> {
        let mut found = match lead {
            Vector::Integers(all) => {
                // A null may tie with an integer here, which only leaves another contender.
                let null =
                    if direction.nulls_first == direction.descending { i64::MAX } else { i64::MIN };
                let best =
                    rows.candidates(!direction.descending, |row| all.get(row).or(Some(null)));
                Vec::from_iter(best.into_iter().map(|(row, _)| row as u16))
            }
            _ => Vec::from_iter(0..rows.of_rows.len() as u16),
        };
        found.retain(|row| {
            let first = self.first_row(rows.of_rows[usize::from(*row)]);
            first.and_then(|first| first.lead.as_ref()).is_none_or(|best| {
                match &*lead.get(usize::from(*row)) {
                    own if own.is_null() => direction.nulls_first,
                    own if direction.descending => own >= best,
                    own => own <= best,
                }
            })
        });
        found
    }

    /// Keeps the first row of each group, as the state of the only aggregate.
    pub(crate) fn keep_firsts<'a>(
        &mut self,
        (keys, ranking): (&[ExprId], &Ranking),
        groups: &Assignment,
        rows: &mut Evaluation<'a>,
        review: &Review<'a>,
    ) -> Result<()> {
        let varying = ranking.sorted(rows.program).position(|id| !keys.contains(&id));
        let (lead, direction) = ranking.order[varying.unwrap_or(0)];
        let lead = rows.vector(lead)?;
        let contenders = self.contenders(groups, &lead, direction);
        if contenders.is_empty() {
            return Ok(());
        }
        rows.retain(contenders.clone());
        let order: Vec<_> =
            ranking.order.iter().map(|(id, _)| rows.vector(*id)).collect::<Result<_>>()?;
        let (outputs, mut key) = (Outputs::of(&ranking.outputs, rows, review)?, Vec::new());
        for (at, row) in contenders.into_iter().map(usize::from).enumerate() {
            key.clear();
            for (values, (_, direction)) in order.iter().zip(&ranking.order) {
                tuple::push_key(&values.get(at), *direction, &mut key);
                check_row(&key)?;
            }
            let group = groups.of_rows[row];
            if self.first_row(group).is_none_or(|first| key[..] < first.key[..]) {
                let lead = Some(lead.get(row).into_owned()).filter(|lead| !lead.is_null());
                let first = FirstRow { key: key[..].into(), row: outputs.encode(rows, at)?, lead };
                self.change(0, group, |state| {
                    *state = Accumulator::First(first.into());
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// At most `limit` of the rows that [`Self::keep_firsts`] has kept, in their order.
    pub(crate) fn into_firsts(
        self,
        limit: u64,
        check: &dyn Fn() -> Result<()>,
    ) -> Result<Vec<Box<[u8]>>> {
        let first = |state| if let Accumulator::First(first) = state { Some(first) } else { None };
        let mut all = Vec::from_iter(self.states.into_iter().flatten().filter_map(first));
        if limit < all.len() as u64 {
            all.select_nth_unstable_by(limit as usize, |a, b| a.key.cmp(&b.key));
            all.truncate(limit as usize);
        }
        sort_checked(&mut all, |a, b| a.key.cmp(&b.key), check)?;
        Ok(all.into_iter().map(|first| first.row).collect())
    }
}
