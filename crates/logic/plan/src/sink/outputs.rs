//! The rows of a result. Each is a tuple that is followed by its diagnostics, so a row that is not returned causes no error.

use super::limits::check_row;
use crate::diagnostics::Diagnostics;
use crate::error::{PlanError, Result, require};
use crate::expr::{Evaluation, ExprId, Review, Role, Vector};
use crate::value::{Value, tuple};
use isotherm_codec::decode_prefix;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The work of keeping a row, beside its bytes.
const ROW_WORK: usize = 128;

/// The columns of the result for the selected rows.
pub(crate) struct Outputs {
    columns: Vec<Rc<Vector>>,
    /// By the row of the input.
    diagnostics: BTreeMap<usize, Diagnostics>,
    /// A row grows here, so that it is allocated once.
    buffer: RefCell<Vec<u8>>,
    /// Of all rows so far.
    encoded_bytes: Cell<usize>,
}

impl Outputs {
    pub fn of<'a>(ids: &[ExprId], rows: &mut Evaluation<'a>, review: &Review<'a>) -> Result<Self> {
        let (mut diagnostics, keys) = (BTreeMap::<_, Diagnostics>::new(), rows.keys);
        for id in ids {
            review.check(rows, *id, Role::Output, &mut |row, diagnostic| {
                diagnostics.entry(row).or_default().add_at(diagnostic, keys, row)
            })?;
        }
        Ok(Self {
            columns: rows.vectors(ids)?,
            diagnostics,
            buffer: RefCell::default(),
            encoded_bytes: Cell::new(0),
        })
    }

    pub fn encode(&self, rows: &Evaluation<'_>, at: usize) -> Result<Box<[u8]>> {
        let mut encoded = self.buffer.borrow_mut();
        encoded.clear();
        for column in &self.columns {
            tuple::push(&column.get(at), &mut encoded);
            check_row(&encoded)?;
        }
        if let Some(diagnostics) = self.diagnostics.get(&rows.row(at)) {
            bincode::serde::encode_into_std_write(
                diagnostics,
                &mut *encoded,
                bincode::config::standard(),
            )
            .map_err(PlanError::malformed)?;
        }
        self.encoded_bytes.update(|before| before + encoded.len());
        rows.spend(ROW_WORK + encoded.len(), self.encoded_bytes.get())?;
        Ok(encoded[..].into())
    }
}

/// Decodes a row with this number of `columns`, and adds its diagnostics to `diagnostics`.
pub fn decode_row(
    mut encoded: &[u8],
    columns: usize,
    diagnostics: &mut Diagnostics,
) -> Result<Vec<Value>> {
    // A stage appends the position of the row.
    let mut row = Vec::with_capacity(columns + 1);
    tuple::take_into(&mut encoded, columns, &mut row)?;
    if !encoded.is_empty() {
        let (own, read) = decode_prefix(encoded, usize::MAX).map_err(PlanError::malformed)?;
        require(read == encoded.len(), "a damaged row")?;
        diagnostics.merge(own);
    }
    Ok(row)
}
