//! Values that are assigned to the columns of a declared table.

use super::state::Lowering;
use crate::error::{Result, refuse_as};
use crate::graph::NodeId;
use crate::kinds::{is_json, is_number, is_text, is_time};
use isotherm_pgtypes::SqlState;
use isotherm_schema::Column;
use sqlparser::ast::DataType;

impl Lowering {
    /// Converts a node as far as only its type can tell how. [`Column::assign`] then rounds and checks each value.
    pub fn assigned(&mut self, id: NodeId, column: &Column) -> Result<NodeId> {
        let target = column.kind.pg_type();
        let to = target.scalar;
        match self.type_of(id) {
            // The text of a time can be a word such as `now`.
            None if self.graph.constant(id).is_some() && !is_time(to) => Ok(id),
            None => self.convert(id, to),
            Some(own) if is_time(own.scalar) && is_time(to) => self.convert(id, to),
            Some(own)
                if own.scalar == to
                    || [is_number, is_text, is_json].iter().any(|is| is(own.scalar) && is(to)) =>
            {
                Ok(id)
            }
            Some(_) if is_text(to) => self.written_cast(id, &DataType::Text),
            Some(own) => refuse_as(
                SqlState::DATATYPE_MISMATCH,
                format!(
                    "column \"{}\" is of type {target} but expression is of type {own}: cast it",
                    column.name
                ),
            ),
        }
    }
}
