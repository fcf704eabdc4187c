//! The state of one run.

use super::budget::{Budget, ROW_BYTES, row_bytes};
use super::patterns::Patterns;
use crate::error::Result;
use crate::facts::Effect;
use crate::objects::Objects;
use crate::tree::{QueryId, Slot, Slots, Tree, each};
use isotherm_pgtypes::Datum;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

pub(super) type Row = Rc<[Datum]>;
pub(super) type Rows = Rc<Vec<Row>>;
/// The rows in some slots, which together are one row of a join.
pub(super) type Frame = Vec<(Slot, Option<Row>)>;

pub(super) struct Machine<'r> {
    pub tree: &'r Tree,
    pub values: &'r [Datum],
    pub objects: Objects<'r>,
    pub budget: Budget<'r>,
    /// `None` where an outer join has found no row.
    pub slots: Vec<Option<Row>>,
    /// The depth of the expression that is being evaluated.
    pub depth: usize,
    pub effects: Vec<Effect>,
    pub memory: Memory,
}

/// Results that are computed only once.
#[derive(Default)]
pub(super) struct Memory {
    pub results: HashMap<QueryId, Rows>,
    /// The results of subqueries as sets, for `IN`.
    pub sets: HashMap<QueryId, HashSet<Datum>>,
    pub indexes: HashMap<Slot, HashMap<Vec<Datum>, Rows>>,
    /// The last round of each recursive query.
    pub rounds: HashMap<Slot, Rows>,
    pub patterns: Patterns,
}

impl Machine<'_> {
    pub fn row(&mut self, cells: Vec<Datum>) -> Result<Row> {
        self.budget.spend(cells.len())?;
        self.budget.hold(row_bytes(&cells))?;
        Ok(cells.into())
    }

    pub fn frame(&mut self, slots: Slots) -> Result<Frame> {
        let frame: Frame = each(slots).map(|slot| (slot, self.slots[slot].clone())).collect();
        self.budget.spend(frame.len())?;
        self.budget.hold(ROW_BYTES + 2 * size_of_val(&frame[..]))?;
        Ok(frame)
    }

    /// Drops rows that the budget no longer counts.
    pub fn clear(&mut self, slots: Slots) {
        each(slots).for_each(|slot| self.slots[slot] = None);
    }

    pub fn enter(&mut self, frame: &Frame) -> Result<()> {
        for (slot, row) in frame {
            self.slots[*slot].clone_from(row);
        }
        self.budget.spend(1 + frame.len() / 4)
    }
}
