//! The first rows in some order. The best of a table are among the best of its parts, so only those are sent.

use super::limits::{MEMORY_MAX, check_row};
use super::outputs::Outputs;
use crate::batch::{IntegerColumn, Meaning};
use crate::error::{PlanError, Result};
use crate::expr::{Checks, Evaluation, Expr, ExprId, Op, Program, Review, TextOrder, Vector};
use crate::value::tuple::{self, Direction};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Memory of a row in the tree, beside its bytes.
const ROW_BYTES: usize = 80;

/// Which rows are kept, and what of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranking {
    /// At least one key. Of rows that agree in all keys, only one is kept: that is `DISTINCT`. For other queries the planner
    /// ends the order with what identifies a row.
    pub order: Vec<(ExprId, Direction)>,
    /// The columns of the result.
    pub outputs: Vec<ExprId>,
    /// Most rows.
    pub limit: u64,
}

impl Ranking {
    /// The expressions that it sorts by, whether by their ordinals or not.
    pub fn sorted(&self, program: &Program) -> impl Iterator<Item = ExprId> {
        self.order.iter().map(|(id, _)| match program.0.get(*id) {
            Some(Expr::Call(Op::Ordinal | Op::Nanoseconds, arguments)) => arguments[0],
            _ => *id,
        })
    }

    /// Sorts by bytes where `checks` says so.
    pub(crate) fn follow(&mut self, checks: &Checks, program: &Program) {
        for (id, _) in &mut self.order {
            if let Expr::Call(Op::Ordinal | Op::Nanoseconds, arguments) = &program.0[*id]
                && checks.sorted.get(&arguments[0]) == Some(&TextOrder::Bytes)
            {
                *id = arguments[0];
            }
        }
        self.order.dedup();
    }
}

/// Sorts and is encoded as its bytes. The first ones are also in the nodes of the tree, where they decide most comparisons.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(from = "Box<[u8]>")]
struct SortKey {
    head: u64,
    bytes: Box<[u8]>,
}

impl From<Box<[u8]>> for SortKey {
    fn from(bytes: Box<[u8]>) -> Self {
        let head = std::array::from_fn(|at| *bytes.get(at).unwrap_or(&0));
        Self { head: u64::from_be_bytes(head), bytes }
    }
}

impl Serialize for SortKey {
    fn serialize<S: serde::Serializer>(
        &self,
        serializer: S,
    ) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.bytes)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Best {
    /// Encoded outputs by their sort key.
    rows: BTreeMap<SortKey, Box<[u8]>>,
    #[serde(skip)]
    bytes: usize,
    /// Replaces [`MEMORY_MAX`] if it is larger.
    #[serde(skip)]
    pub allowed_bytes: usize,
}

fn row_bytes(key: &SortKey, row: &[u8]) -> usize {
    ROW_BYTES + key.bytes.len() + row.len()
}

impl Best {
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a row whose sort key begins with `start` can be among the best.
    fn admits(&self, start: &[u8], limit: u64) -> bool {
        (self.rows.len() as u64) < limit
            || self.rows.last_key_value().is_some_and(|(worst, _)| start <= &worst.bytes[..])
    }

    fn insert(&mut self, key: SortKey, row: Box<[u8]>, limit: u64) -> Result<()> {
        self.rows.entry(key).or_insert_with_key(|key| {
            self.bytes += row_bytes(key, &row);
            row
        });
        if self.rows.len() as u64 > limit
            && let Some((key, row)) = self.rows.pop_last()
        {
            self.bytes -= row_bytes(&key, &row);
        }
        if self.bytes > MEMORY_MAX.max(self.allowed_bytes) {
            return Err(PlanError::Limit(
                "the sorted rows take more memory than a query may on this node: add or lower LIMIT and OFFSET, select fewer \
                 columns, leave out ORDER BY, or give the nodes more memory",
            ));
        }
        Ok(())
    }

    /// The integers of a first key that can be among the best; `None` if there are none.
    fn admitted(
        &self,
        (column, meaning): (&IntegerColumn, Meaning),
        direction: Direction,
        limit: u64,
    ) -> Option<RangeInclusive<i64>> {
        let mut start = Vec::new();
        let mut admits = |integer| {
            start.clear();
            tuple::push_key(&meaning.value(integer), direction, &mut start);
            self.admits(&start, limit)
        };
        let (min, max) = column.bounds();
        let (best, worst) = if direction.descending { (max, min) } else { (min, max) };
        if !admits(best) {
            return None;
        }
        let (mut inside, mut outside) = (if admits(worst) { worst } else { best }, worst);
        while inside.abs_diff(outside) > 1 {
            let middle = inside.midpoint(outside);
            if admits(middle) { inside = middle } else { outside = middle }
        }
        Some(best.min(inside)..=best.max(inside))
    }

    /// The rows that their first key does not rule out.
    fn candidates(
        &self,
        first: &Vector,
        direction: Direction,
        rows: usize,
        limit: u64,
    ) -> Vec<u16> {
        let mut start = Vec::new();
        let mut admits = |value: &crate::value::Value| {
            start.clear();
            tuple::push_key(value, direction, &mut start);
            self.admits(&start, limit)
        };
        let all = 0..rows as u16;
        if let Vector::Wide(wide) = first
            && wide.nulls.is_none()
        {
            let best =
                (0..rows).min_by_key(|row| wide.units[*row] ^ -i128::from(direction.descending));
            if !best.is_some_and(|row| admits(&first.get(row))) {
                return Vec::new();
            }
        }
        let Vector::Integers(integers) = first else {
            return all.filter(|row| admits(&first.get(usize::from(*row)))).collect();
        };
        // The complement reverses the order, so that a lower rank is always better.
        let flip = -i64::from(direction.descending);
        let (meaning, ranks): (Meaning, _) =
            (integers.meaning, [integers.bounds.0 ^ flip, integers.bounds.1 ^ flip]);
        if integers.nulls.is_none() && !admits(&meaning.value(ranks[0].min(ranks[1]) ^ flip)) {
            return Vec::new();
        }
        let mut ranks: Vec<i64> =
            (0..rows).filter_map(|row| Some(integers.get(row)? ^ flip)).collect();
        // Equal rows may count once, so the limit applies to different ranks.
        let mut worst = i64::MAX;
        if limit < ranks.len() as u64 / 4 {
            let (better, nth, _) = ranks.select_nth_unstable(4 * limit as usize);
            better.sort_unstable();
            let mut different =
                better.chunk_by(i64::eq).map(|equal| equal[0]).chain([*nth]).enumerate();
            worst = different
                .find(|(before, rank)| {
                    *before as u64 >= limit || !admits(&meaning.value(rank ^ flip))
                })
                .map_or(worst, |(_, rank)| rank);
        }
        all.filter(|row| integers.get(usize::from(*row)).is_none_or(|value| value ^ flip <= worst))
            .collect()
    }

    /// Adds the selected rows. Further keys and the outputs are computed only for candidates.
    pub fn add<'a>(
        &mut self,
        ranking: &Ranking,
        rows: &mut Evaluation<'a>,
        review: &Review<'a>,
    ) -> Result<()> {
        let (first, direction) = ranking.order[0];
        if let Some((column, meaning)) =
            rows.sorted_column(first).filter(|(column, _)| !column.has_nulls())
        {
            match self.admitted((column, meaning), direction, ranking.limit) {
                None => return Ok(()),
                Some(range) if (*range.start(), *range.end()) == column.bounds() => {}
                Some(range) => rows.retain_within(column, range),
            }
        }
        if (self.count() + rows.rows()) as u64 > ranking.limit {
            let first = rows.vector(first)?;
            rows.retain(self.candidates(&first, direction, rows.rows(), ranking.limit));
        }
        if rows.rows() == 0 {
            return Ok(());
        }
        let keys: Vec<_> =
            ranking.order.iter().map(|(id, _)| rows.vector(*id)).collect::<Result<_>>()?;
        let (outputs, mut key) = (Outputs::of(&ranking.outputs, rows, review)?, Vec::new());
        for row in 0..rows.rows() {
            key.clear();
            for (values, (_, direction)) in keys.iter().zip(&ranking.order) {
                tuple::push_key(&values.get(row), *direction, &mut key);
                check_row(&key)?;
            }
            if self.admits(&key, ranking.limit) {
                let key = Box::<[u8]>::from(&key[..]).into();
                self.insert(key, outputs.encode(rows, row)?, ranking.limit)?;
            }
        }
        Ok(())
    }

    pub fn merge(&mut self, other: Self, limit: u64) -> Result<()> {
        other.rows.into_iter().try_for_each(|(key, row)| self.insert(key, row, limit))
    }

    pub fn split(self, bytes_max: usize) -> Result<Vec<Self>> {
        let mut parts: Vec<Self> = Vec::new();
        for (key, row) in self.rows {
            let mut part = parts
                .pop_if(|last| last.bytes + row_bytes(&key, &row) <= bytes_max)
                .unwrap_or_default();
            part.insert(key, row, u64::MAX)?;
            parts.push(part);
        }
        Ok(parts)
    }

    /// Computes the memory of decoded rows.
    pub fn measure(&mut self) {
        self.bytes = self.rows.iter().map(|(key, row)| row_bytes(key, row)).sum();
    }

    /// Each row after its sort key.
    pub fn into_keyed_rows(self) -> impl Iterator<Item = [Box<[u8]>; 2]> {
        self.rows.into_iter().map(|(key, row)| [key.bytes, row])
    }

    pub fn into_rows(self) -> Vec<Box<[u8]>> {
        self.rows.into_values().collect()
    }
}
