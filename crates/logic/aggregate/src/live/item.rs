//! What an aggregate uses of a row.

use crate::number::Number;
use crate::row::Row;
use crate::{Function, GroupBy, Query};
use isotherm_plan::expr::key_shape;
use isotherm_types::ValueKind;

/// The group and the number of a row under a query without a condition.
#[derive(Debug, Clone)]
pub struct Item {
    /// `None` is the group `null`, or no group.
    pub(super) group: Option<Box<[u8]>>,
    /// `None`: the value is not a number, or the query needs none.
    pub(super) number: Option<Number>,
    /// Its key has another shape than the query demands, so it is in no group.
    pub(super) is_left_out: bool,
}

impl Item {
    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let number = match &self.number {
            Some(Number::Big(big)) => size_of_val(&**big) + big.digits().len(),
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
        is_same_number && self.group == other.group && self.is_left_out == other.is_left_out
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
        if self.keys.as_ref().is_some_and(|shape| !key_shape::matches(key, shape)) {
            return Item { group: None, number: None, is_left_out: true };
        }
        let row = Row::new(&self.values, key, value, kind);
        let group = self.group_of(&row).map(|name| name.into_owned().into_boxed_slice());
        let needs_number = self.functions.any(Function::is_numeric);
        let number = needs_number.then(|| row.part().and_then(|part| self.number(part))).flatten();
        Item { group, number, is_left_out: false }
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
        self.filter.is_none()
            && index.filter.is_none()
            && self.keys == index.keys
            && self.rules == index.rules
            && match (&self.group_by, &index.group_by) {
                (Some(GroupBy::Json(a, _)), Some(GroupBy::Json(b, _))) => a == b,
                (a, b) => a == b,
            }
            && self.values.fields.name(self.group_field)
                == index.values.fields.name(index.group_field)
            && (!needs_numbers || self.values.has_same_source(&index.values))
            && self.functions.iter().all(has)
    }
}
