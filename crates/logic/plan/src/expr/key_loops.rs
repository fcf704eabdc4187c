//! The typed loops of the operations on the keys of declared tables, which make no value of each key.

use super::key_shape::{matches, spelled_part, unescaped};
use super::op::Op;
use super::vector::{Vector, truth};
use crate::batch::{Cell, Column};
use crate::value::Value;

/// The keys lack their first `namespace` bytes.
pub(super) fn apply(
    op: Op,
    (keys, namespace): (&Column, usize),
    shape: Option<&[u8]>,
    rows: Option<&[u16]>,
) -> Option<Vector> {
    let count = rows.map_or(keys.count(), <[u16]>::len);
    let row = |at: usize| rows.map_or(at, |rows| rows[at].into());
    let decoded;
    let (cells, is_selected) = match (keys, shape) {
        (Column::Keys(keys), Some(shape)) => {
            let others = keys.other_shapes(shape, namespace)?;
            let holds = |at| truth::of(others[row(at) / 64] >> (row(at) % 64) & 1 == 0);
            return Some(match others.is_empty() {
                true => Vector::Constant(Value::Bool(true)),
                false => Vector::Truths((0..count).map(holds).collect()),
            });
        }
        (Column::Keys(keys), None) => {
            decoded = keys.cells(rows);
            (&decoded, true)
        }
        (Column::Cells(cells), _) => (cells, false),
        _ => return None,
    };
    let each = (0..count).map(|at| match cells.get(if is_selected { at } else { row(at) }) {
        Cell::Plain(key) => key.get(namespace..),
        _ => None,
    });
    let Op::KeyPart { segment, skipped } = op else {
        let holds = each.map(|key| Some(truth::of(matches(key?, shape?))));
        return holds.collect::<Option<_>>().map(Vector::Truths);
    };
    // The keys ascend, so their leading parts repeat.
    let (mut codes, mut values, mut last) = (Vec::with_capacity(count), Vec::new(), None);
    for key in each {
        let spelled = spelled_part(key?, segment, skipped);
        if last.replace(spelled) != Some(spelled) {
            values.push(spelled.map_or(Value::Null, unescaped));
        }
        codes.push((values.len() - 1) as u16);
    }
    Some(Vector::Coded(codes, values))
}
