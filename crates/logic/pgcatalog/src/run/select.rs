//! What a `SELECT` does with the rows of its join.

use super::budget::{ROW_BYTES, row_bytes};
use super::eval::array;
use super::machine::{Frame, Machine, Row};
use crate::cell::{IntoDatum, ReadDatum, compare};
use crate::error::{Result, fail};
use crate::tree::{Call, Calls, Node, Order, Select};
use isotherm_pgtypes::Datum;
use isotherm_plan::value::Exact;
use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};

impl Machine<'_> {
    pub fn select(&mut self, select: &Select) -> Result<Vec<Row>> {
        let (offset, limit) =
            (self.count(select.offset.as_ref())?, self.count(select.limit.as_ref())?);
        if limit == Some(0) {
            return Ok(Vec::new());
        }
        let mut frames = self.frames(&select.from)?;
        if let Some(keys) = &select.groups {
            frames = self.group(select, keys, &frames)?;
        }
        if !select.windows.all.is_empty() {
            self.add_windows(&select.windows, &mut frames)?;
        }
        if !select.sets.all.is_empty() {
            frames = self.expand_sets(select, &frames)?;
        }
        let mut chosen: Vec<_> = (0..frames.len()).collect();
        if !select.order.keys.is_empty() {
            chosen = self.sort(&frames, &chosen, &select.order)?;
        }
        if let Some(keys) = &select.distinct {
            chosen = self.partition(&frames, chosen, keys)?.iter().map(|equal| equal[0]).collect();
        }
        // Outputs come last, so that only the rows that are returned have effects.
        let rows =
            chosen.iter().skip(offset.unwrap_or(0)).take(limit.unwrap_or(usize::MAX)).map(|at| {
                self.enter(&frames[*at])?;
                Ok(self.cells(&select.outputs)?.into())
            });
        rows.collect()
    }

    fn count(&mut self, count: Option<&Node>) -> Result<Option<usize>> {
        let Some(count) = count else { return Ok(None) };
        match self.eval(count)?.integer().map(usize::try_from).transpose() {
            Ok(count) => Ok(count),
            Err(_) => fail!(DATA_EXCEPTION, "LIMIT and OFFSET must not be negative"),
        }
    }

    /// Groups the positions of frames by equal keys. The groups are in the order of their first frames.
    fn partition(
        &mut self,
        frames: &[Frame],
        chosen: Vec<usize>,
        keys: &[Node],
    ) -> Result<Vec<Vec<usize>>> {
        let (mut parts, mut known) = (Vec::<Vec<usize>>::new(), HashMap::new());
        for at in chosen {
            self.enter(&frames[at])?;
            let part = *known.entry(self.cells(keys)?).or_insert(parts.len());
            parts.resize_with(known.len(), Vec::new);
            parts[part].push(at);
        }
        Ok(parts)
    }

    /// Sorts the positions of frames.
    fn sort(&mut self, frames: &[Frame], chosen: &[usize], order: &Order) -> Result<Vec<usize>> {
        let mut keyed = Vec::new();
        for at in chosen {
            self.enter(&frames[*at])?;
            self.budget.spend(order.keys.len() * chosen.len().ilog2() as usize / 2)?;
            keyed.push((*at, self.cells(&order.keys)?));
        }
        keyed.sort_by(|(_, a), (_, b)| {
            let mut orderings = a.iter().zip(b).zip(&order.directions).map(
                |((a, b), &(descends, has_nulls_first))| {
                    let (ordering, is_reversed) = match (a.is_null(), b.is_null()) {
                        (false, false) => (compare(a, b), descends),
                        (a, b) => (a.cmp(&b), has_nulls_first),
                    };
                    if is_reversed { ordering.reverse() } else { ordering }
                },
            );
            orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
        });
        Ok(keyed.into_iter().map(|(at, _)| at).collect())
    }

    fn group(&mut self, select: &Select, keys: &[Node], frames: &[Frame]) -> Result<Vec<Frame>> {
        let all = (0..frames.len()).collect();
        let mut groups = Vec::new();
        for members in if keys.is_empty() { vec![all] } else { self.partition(frames, all, keys)? }
        {
            let totals = select
                .aggregates
                .all
                .iter()
                .map(|call| self.aggregate(call, frames, &members))
                .collect::<Result<_>>()?;
            let mut group = members.first().map(|at| frames[*at].clone()).unwrap_or_default();
            group.push((select.aggregates.slot, Some(self.row(totals)?)));
            self.enter(&group)?;
            if self.accepts(&select.having)? {
                self.budget.hold(ROW_BYTES + 2 * size_of_val(&group[..]))?;
                groups.push(group);
            }
        }
        Ok(groups)
    }

    fn aggregate(&mut self, call: &Call, frames: &[Frame], members: &[usize]) -> Result<Datum> {
        let (mark, mut rows, mut seen) = (self.budget.held, Vec::new(), HashSet::new());
        for at in self.sort(frames, members, &call.order)? {
            self.enter(&frames[at])?;
            if self.accepts(&call.filter)? {
                let row = Row::from(self.cells(&call.args)?);
                let counts = call.name == "array_agg" || !row.first().is_some_and(Datum::is_null);
                if counts && (!call.is_distinct || seen.insert(row.clone())) {
                    rows.push(row);
                }
            }
        }
        if call.is_distinct && call.order.keys.is_empty() && call.name != "count" {
            // PostgreSQL promises no order, but people know this one.
            rows.sort_by(|a, b| compare(&a[0], &b[0]));
        }
        let values = rows.iter().map(|row| row[0].clone());
        let total = match call.name {
            "count" => rows.len().cell(),
            _ if rows.is_empty() => Datum::NULL,
            "array_agg" => array(values.collect(), call.args[0].kind.array())?,
            "string_agg" => {
                self.budget.hold(2 * rows.iter().map(|row| row_bytes(row)).sum::<usize>())?;
                let parts = rows.iter().flat_map(|row| [row[1].text(), row[0].text()]);
                parts.skip(1).collect::<String>().cell()
            }
            "sum" => values
                .filter_map(|one| one.value().to_number())
                .fold(Exact::ZERO, |sum, one| sum.plus(&one))
                .cell(),
            "max" | "bool_or" => values.max_by(compare).unwrap_or(Datum::NULL),
            _ => values.min_by(compare).unwrap_or(Datum::NULL),
        };
        self.budget.held = mark;
        self.budget.hold(total.heap_bytes())?;
        Ok(total)
    }

    /// `row_number` is the only function over a window.
    fn add_windows(&mut self, calls: &Calls, frames: &mut [Frame]) -> Result<()> {
        let mut results = vec![Vec::new(); frames.len()];
        for call in &calls.all {
            for members in self.partition(frames, (0..frames.len()).collect(), &call.partition)? {
                for (at, number) in
                    self.sort(frames, &members, &call.order)?.into_iter().zip(1_usize..)
                {
                    self.budget.hold(ROW_BYTES)?;
                    results[at].push(number.cell());
                }
            }
        }
        for (frame, row) in frames.iter_mut().zip(results) {
            frame.push((calls.slot, Some(row.into())));
        }
        Ok(())
    }

    /// Functions that return rows advance together, until the longest ends.
    fn expand_sets(&mut self, select: &Select, frames: &[Frame]) -> Result<Vec<Frame>> {
        let mut expanded = Vec::new();
        for frame in frames {
            self.enter(frame)?;
            let mut lists = Vec::new();
            for call in &select.sets.all {
                let args = self.cells(&call.args)?;
                lists.push(self.expand(call.name, &args)?);
            }
            for at in 0..lists.iter().map(Vec::len).max().unwrap_or(0) {
                let cells = lists.iter().map(|list| list.get(at).cloned().unwrap_or(Datum::NULL));
                self.slots[select.sets.slot] = Some(self.row(cells.collect())?);
                expanded.push(self.frame(select.slots)?);
            }
        }
        Ok(expanded)
    }
}
