//! Nested loops, with hashing for equal keys.

use super::budget::ROW_BYTES;
use super::machine::{Frame, Machine, Rows};
use crate::cell::{IntoDatum, ReadDatum};
use crate::error::{Result, fail};
use crate::schema::functions::{Class, FUNCTIONS};
use crate::tree::{Join, Op, Slot, Source, Step};
use isotherm_pgtypes::Datum;
use std::collections::HashMap;
use std::rc::Rc;

/// A callback that is called whenever the slots hold a row of the join.
type Emit<'e, 'r> = &'e mut dyn FnMut(&mut Machine<'r>) -> Result<()>;

impl<'r> Machine<'r> {
    pub fn frames(&mut self, join: &Join) -> Result<Vec<Frame>> {
        let mut frames = Vec::new();
        self.join(join, &mut |machine| machine.frame(join.slots).map(|frame| frames.push(frame)))?;
        Ok(frames)
    }

    fn join(&mut self, join: &Join, emit: Emit<'_, 'r>) -> Result<()> {
        if self.accepts(&join.conditions)? { self.steps(&join.steps, emit) } else { Ok(()) }
    }

    fn steps(&mut self, steps: &[Step], emit: Emit<'_, 'r>) -> Result<()> {
        let [step, rest @ ..] = steps else { return emit(self) };
        let mut proceed = |machine: &mut Self| match machine.accepts(&step.conditions)? {
            true => machine.steps(rest, emit),
            false => Ok(()),
        };
        if let Source::Optional(join) = &step.source {
            let mut is_matched = false;
            self.join(join, &mut |machine| {
                is_matched = true;
                proceed(machine)
            })?;
            self.clear(step.slots);
            return if is_matched { Ok(()) } else { proceed(self) };
        }
        let (slot, before) = (step.slots.trailing_zeros() as Slot, self.budget.held);
        let rows =
            if step.is_hashed() { self.look_up(step, slot)? } else { self.read(&step.source)? };
        let with_rows = self.budget.held;
        for row in rows.iter() {
            self.slots[slot] = Some(row.clone());
            proceed(self)?;
        }
        self.clear(step.slots);
        // If no further memory is held, no frame has kept any of the rows.
        if self.budget.held == with_rows {
            self.budget.held = before;
        }
        Ok(())
    }

    fn look_up(&mut self, step: &Step, slot: Slot) -> Result<Rows> {
        let mark = self.budget.held;
        if !self.memory.indexes.contains_key(&slot) {
            let mut index = HashMap::<_, Rows>::new();
            for row in self.read(&step.source)?.iter() {
                self.slots[slot] = Some(row.clone());
                if self.accepts(&step.filters)? {
                    self.budget.hold(2 * ROW_BYTES)?;
                    Rc::make_mut(index.entry(self.cells(&step.keys)?).or_default())
                        .push(row.clone());
                }
            }
            index.retain(|key, _| !key.iter().any(Datum::is_null));
            self.budget.keep(mark);
            self.memory.indexes.insert(slot, index);
        }
        // No row reaches the probes, which could fail.
        if self.memory.indexes[&slot].is_empty() {
            return Ok(Rows::default());
        }
        let key = self.cells(&step.probes)?;
        self.budget.held = mark;
        Ok(self.memory.indexes[&slot].get(&key).cloned().unwrap_or_default())
    }

    fn read(&mut self, source: &Source) -> Result<Rows> {
        let rows = match source {
            Source::Query(query) => return self.query(*query),
            Source::Round(slot) => {
                return Ok(self.memory.rounds.get(slot).cloned().unwrap_or_default());
            }
            Source::Relation(content) => (content.rows)(&self.objects)?,
            Source::Columns(owner, row) => {
                let columns = self
                    .objects
                    .columns(self.slots[*owner].as_ref().map_or(0, |table| table[0].oid()));
                columns.into_iter().map(*row).collect()
            }
            Source::Function(call) => {
                let values = match call.op {
                    Op::Call(name)
                        if FUNCTIONS.get(name).is_some_and(|one| one.class == Class::Set) =>
                    {
                        let args = self.cells(&call.args)?;
                        self.expand(name, &args)?
                    }
                    _ => vec![self.eval(call)?],
                };
                let rows = values
                    .into_iter()
                    .zip(1_usize..)
                    .map(|(value, at)| self.row(vec![value, at.cell()]));
                return rows.collect::<Result<_>>().map(Rc::new);
            }
            Source::Optional(_) => fail!(INTERNAL_ERROR, "an outer join has no rows of its own"),
        };
        rows.into_iter().map(|row| self.row(row)).collect::<Result<_>>().map(Rc::new)
    }

    /// The values of a function that returns rows.
    pub fn expand(&mut self, name: &str, args: &[Datum]) -> Result<Vec<Datum>> {
        let number = |at: usize| args.get(at).and_then(ReadDatum::integer).unwrap_or(1);
        let (first, last, step) = match name {
            _ if args.iter().any(Datum::is_null) => return Ok(Vec::new()),
            "unnest" => return Ok(args[0].items().iter().map(IntoDatum::cell).collect()),
            "generate_subscripts" => {
                (1, if number(1) == 1 { args[0].items().len() as i64 } else { 0 }, 1)
            }
            _ => (number(0), number(1), number(2)),
        };
        if step == 0 {
            fail!(INVALID_PARAMETER_VALUE, "step size cannot equal zero");
        }
        let count = ((last - first + step) / step).max(0);
        self.budget.hold(count as usize * size_of::<Datum>())?;
        Ok((0..count).map(|at| (first + at * step).cell()).collect())
    }
}
