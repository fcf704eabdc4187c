//! What an aggregate uses of a row.

use super::marks::{Mark, Marks};
use crate::fold::is_unusable;
use crate::number::Number;
use crate::{Function, GroupBy, Query};
use isotherm_plan::batch::{Cell, Places, begins_like_object};
use isotherm_plan::expr::key_shape;
use isotherm_types::ValueKind;

/// The group and the number of a row under a query without a condition.
#[derive(Debug, Clone)]
pub struct Item {
    /// `None` is the group `null`, or no group.
    pub(super) group: Option<Box<[u8]>>,
    /// `None`: the value is not a number, or the query needs none.
    pub(super) number: Option<Number>,
    pub(super) marks: Marks,
}

impl Item {
    pub(super) fn is_left_out(&self) -> bool {
        self.marks.has(Mark::LeftOut)
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let number = match &self.number {
            Some(Number::Decimal(decimal)) => decimal.heap_bytes(),
            Some(Number::Unsummable(big)) => size_of_val(&**big) + big.heap_bytes(),
            _ => 0,
        };
        size_of::<Self>() + self.group.as_ref().map_or(0, |group| group.len()) + number
    }
}

impl PartialEq for Item {
    /// Whether one can replace the other. −0 cannot replace 0: the smallest and the largest value tell them apart.
    fn eq(&self, other: &Self) -> bool {
        let is_same_number = match (&self.number, &other.number) {
            (Some(Number::Float(a)), Some(Number::Float(b))) => a.to_bits() == b.to_bits(),
            (a, b) => a == b,
        };
        is_same_number && self.group == other.group && self.marks == other.marks
    }
}

impl Query {
    /// Most groups that the result may have.
    pub fn groups_max(&self) -> usize {
        self.groups_max
    }

    /// What this query uses of a row. The query must have no condition.
    pub fn item(&self, key: &[u8], value: &[u8]) -> Item {
        self.item_typed(key, value, ValueKind::String)
    }

    /// As [`Self::item`], for a row of any type.
    pub fn item_typed(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Item {
        let mut item = Item { group: None, number: None, marks: Marks::default() };
        if self.keys.as_ref().is_some_and(|shape| !key_shape::matches(key, shape)) {
            item.marks.set(Mark::LeftOut, true);
            return item;
        }
        let (reader, mut places) = (&self.items, Places::default());
        let is_broken = reader.value.or(reader.group).is_some()
            && !reader.extractor.find(value, kind, &mut places)
            && begins_like_object(value);
        let field = |slot| reader.extractor.cell(slot, value, kind, &places);
        if self.is_grouped() {
            let cell = reader.group.map_or(Cell::Plain(key), field);
            let has_flaw = self.group.place.flaw(cell, is_broken).is_some();
            item.group = self.group_name(cell).filter(|_| !has_flaw).map(Box::from);
            item.marks.set(Mark::NoGroup, cell == Cell::Missing);
            item.marks.set(Mark::UnusableGroup, has_flaw);
        }
        if self.functions.any(Function::is_numeric) {
            let whole = if kind == ValueKind::String { Cell::Plain(value) } else { Cell::Missing };
            let cell = reader.value.map_or(whole, field);
            let has_flaw = self.value.place.flaw(cell, is_broken).is_some();
            item.number =
                cell.bytes().filter(|_| !has_flaw).and_then(|part| self.source.number(part));
            let is_quoted = item.number.is_some() && matches!(cell, Cell::Json([b'"', ..]));
            item.marks.set(Mark::NoValue, cell == Cell::Missing);
            item.marks
                .set(Mark::UnusableValue, has_flaw || is_unusable(cell, item.number.as_ref()));
            item.marks.set(Mark::QuotedNumber, is_quoted);
        }
        item
    }

    /// Whether an index that is defined by `index` has all that this query needs.
    pub fn is_answered_by(&self, index: &Self) -> bool {
        let has = |function| match function {
            Function::Count => true,
            Function::Sum => index.functions.any(Function::is_numeric),
            Function::Avg => index.functions.any(Function::is_numeric),
            Function::Min | Function::Max => {
                index.functions.any(|f| matches!(f, Function::Min | Function::Max))
            }
            Function::Stddev => index.functions.any(|f| f == Function::Stddev),
            Function::Distinct | Function::Digest(_) | Function::Quantile(_) => false,
        };
        let needs_numbers = self.functions.any(Function::is_numeric);
        let has_same_numbers = self.value.place == index.value.place
            && std::mem::discriminant(&self.source) == std::mem::discriminant(&index.source);
        self.filter.is_none()
            && index.filter.is_none()
            && self.keys == index.keys
            && self.group.place == index.group.place
            // A path has several spellings.
            && (matches!(self.group_by, Some(GroupBy::Json(..))) || self.group_by == index.group_by)
            && (!needs_numbers || has_same_numbers)
            && self.functions.iter().all(has)
    }
}
