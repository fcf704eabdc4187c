//! The results of one call for one partition.

use super::call::{Window, WindowFunction};
use super::meter::Meter;
use super::partition::{Partition, Place};
use super::sliding::Sliding;
use crate::error::Result;
use crate::expr::Op;
use crate::value::Value;

/// Puts each result at the position of its row in the input. Returns how many values were left out because of their type.
pub(super) fn compute(
    (window, operands): &(Window, Vec<usize>),
    partition: &Partition<'_>,
    results: &mut [Value],
    meter: &mut Meter<'_>,
) -> Result<u64> {
    let ([arguments, _, order], Partition { rows, groups, .. }) =
        (window.split(operands), partition);
    let number = |count: usize| Value::from(count as u64);
    let share = |part, whole: usize| Op::Divide.apply(&[number(part), number(whole.max(1))]);
    let argument =
        |at: Option<usize>| at.map_or(Value::Null, |at| partition.value(at, arguments[0]).clone());
    let mut sliding = None;
    for place @ Place { at, group } in partition.places() {
        let frame = || partition.frame(window, order, place);
        let result = match window.function {
            WindowFunction::RowNumber => number(at + 1),
            WindowFunction::Rank => number(groups[group] + 1),
            WindowFunction::DenseRank => number(group + 1),
            WindowFunction::PercentRank => share(groups[group], rows.len() - 1),
            WindowFunction::CumeDist => share(groups[group + 1], rows.len()),
            WindowFunction::Ntile(tiles) => tile(at as u64, rows.len() as u64, tiles.get()).into(),
            WindowFunction::Lead(by) => {
                let other = at.checked_add_signed(by as isize).filter(|other| *other < rows.len());
                match (other, arguments) {
                    (None, [_, default]) => partition.value(at, *default).clone(),
                    _ => argument(other),
                }
            }
            WindowFunction::NthValue(nth) => argument(frame().nth(nth.get() as usize - 1)),
            WindowFunction::LastValue => argument(frame().next_back()),
            WindowFunction::Aggregate(function) => sliding
                .get_or_insert_with(|| Sliding::new(function, partition, arguments[0]))
                .result(frame(), meter)?,
        };
        meter.hold(result.heap_bytes())?;
        results[rows[at]] = result;
    }
    Ok(sliding.map_or(0, |sliding| sliding.finish(meter)))
}

/// The first tiles get one row more than the others.
fn tile(at: u64, rows: u64, tiles: u64) -> u64 {
    let (size, larger) = (rows / tiles, rows % tiles);
    1 + if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size }
}
