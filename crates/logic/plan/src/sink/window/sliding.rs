//! An aggregate over a frame that moves through a partition.
//!
//! Accumulators cannot drop a value. So the frame is a queue of two stacks: new rows are added to one state, and each of the older rows
//! has the state from itself to the last of them. A row is then added at most twice, however long the frame is.

use super::call::has_small_state;
use super::meter::Meter;
use super::partition::Partition;
use crate::error::Result;
use crate::sink::accumulator::Accumulator;
use crate::sink::function::Function;
use crate::value::Value;
use std::ops::Range;

pub(super) struct Sliding<'a> {
    function: Function,
    partition: &'a Partition<'a>,
    column: usize,
    frame: Range<usize>,
    /// The last belongs to the first row of the frame.
    older: Vec<Accumulator>,
    newer: Accumulator,
    result: Value,
    buffer: Vec<u8>,
    /// How many of the rows before `counted_to` a frame has left out because of their type.
    left_out: u64,
    counted_to: usize,
}

fn size_bytes(state: &Accumulator) -> usize {
    size_of::<Accumulator>() + state.heap_bytes()
}

impl<'a> Sliding<'a> {
    pub fn new(function: Function, partition: &'a Partition<'a>, column: usize) -> Self {
        let (frame, older, buffer, left_out, counted_to) = Default::default();
        let (newer, result) = (Accumulator::Empty, Accumulator::Empty.result(function));
        Self {
            function,
            partition,
            column,
            frame,
            older,
            newer,
            result,
            buffer,
            left_out,
            counted_to,
        }
    }

    pub fn result(&mut self, frame: Range<usize>, meter: &mut Meter<'_>) -> Result<Value> {
        if frame == self.frame {
            return Ok(self.result.clone());
        }
        if !has_small_state(self.function) && self.function != Function::CountSet {
            // Their result takes a pass over the state.
            meter.repeat(0, self.newer.heap_bytes())?;
        }
        self.move_to(frame, meter)?;
        let mut merged = self.older.last().cloned();
        if let Some(merged) = &mut merged {
            merged.merge(self.function, self.newer.clone())?;
        }
        let state = merged.as_ref().unwrap_or(&self.newer);
        self.result = state.result(self.function);
        if state.left_out() > 0 {
            self.count_left_out();
        }
        Ok(self.result.clone())
    }

    /// Returns how many values were left out of any frame because of their type.
    pub fn finish(mut self, meter: &mut Meter<'_>) -> u64 {
        self.clear(meter);
        self.left_out
    }

    fn move_to(&mut self, frame: Range<usize>, meter: &mut Meter<'_>) -> Result<()> {
        let before = std::mem::replace(&mut self.frame, frame.clone());
        // A month before noon of March 30 is later than a month before the morning of March 31, so a frame can also move back.
        let moves_on = frame.start >= before.start && frame.end >= before.end;
        if moves_on && let Some(kept) = self.older.len().checked_sub(frame.start - before.start) {
            self.older.drain(kept..).for_each(|state| meter.release(size_bytes(&state)));
            return (before.end..frame.end).try_for_each(|at| self.add(at, meter));
        }
        self.clear(meter);
        if moves_on && has_small_state(self.function) {
            for at in frame.rev() {
                self.add(at, meter)?;
                let state = self.newer.clone();
                meter.hold(size_bytes(&state))?;
                self.older.push(state);
            }
            self.clear_newer(meter);
        } else {
            for at in frame {
                meter.repeat(1, self.partition.value(at, self.column).heap_bytes())?;
                self.add(at, meter)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, at: usize, meter: &mut Meter<'_>) -> Result<()> {
        let (value, before) = (self.partition.value(at, self.column), self.newer.heap_bytes());
        if !value.is_null() {
            self.newer.add(self.function, value, &mut self.buffer);
        }
        let after = self.newer.heap_bytes();
        meter.release(before.saturating_sub(after));
        meter.hold(after.saturating_sub(before))
    }

    fn clear(&mut self, meter: &mut Meter<'_>) {
        self.older.drain(..).for_each(|state| meter.release(size_bytes(&state)));
        self.clear_newer(meter);
    }

    fn clear_newer(&mut self, meter: &mut Meter<'_>) {
        meter.release(std::mem::replace(&mut self.newer, Accumulator::Empty).heap_bytes());
    }

    /// Beside a number, `min` and `max` leave out all other values. Each counts once, however many frames it is in.
    fn count_left_out(&mut self) {
        let is_typed = matches!(self.function, Function::MinTyped | Function::MaxTyped);
        for at in self.frame.start.max(self.counted_to)..self.frame.end {
            let value = self.partition.value(at, self.column);
            let ranked = if is_typed { &value.ordinal() } else { value };
            self.left_out += u64::from(!matches!(ranked, Value::Number(_) | Value::Null));
            self.counted_to = at + 1;
        }
    }
}
