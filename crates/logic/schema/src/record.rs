//! Converts the records of an import, whose fields have the names of columns, to stored rows.

use crate::column::ColumnDefault;
use crate::row::{Encoded, push_name};
use crate::table::Table;
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_plan::batch::members;
use isotherm_plan::value::Value;
use isotherm_types::ValueKind;

impl Table {
    /// What `INSERT` would store for a JSON object whose `key` fits the pattern. Fields that are no columns stay.
    ///
    /// It takes only constant defaults, so that a repeated import stores the same rows.
    pub fn encode_record(&self, key: &[u8], json: &[u8]) -> Result<Encoded, PgError> {
        let (columns, mut others) = (&self.declaration().columns, vec![b'{']);
        let mut given: Vec<Option<&[u8]>> = vec![None; columns.len()];
        let is_record = members(json, ValueKind::String, |name, cell| {
            let named = columns.iter().position(|own| own.name.as_bytes() == name);
            let stored = || columns.iter().position(|own| own.stored_name().as_bytes() == name);
            match named.or_else(stored) {
                Some(at) => given[at] = given[at].or(cell.bytes()),
                None => {
                    push_name(name, &mut others);
                    others.extend_from_slice(cell.bytes().unwrap_or_default());
                }
            }
        });
        if !is_record {
            return Err(self.no_record(json).into());
        }
        others.push(b'}');
        let mut row = Vec::with_capacity(columns.len());
        for ((column, part), json) in self.columns().zip(given) {
            let (name, field) =
                (&column.name, json.map(|own| column.assign_json(own)).transpose()?);
            let part =
                part.map(|op| column.assign(&op.apply(&[Value::text(key)]), &Zone::default()));
            row.push(match (part.transpose()?, field, &column.default) {
                (Some(part), Some(field), _) if part != field => {
                    let why = format!("the key differs in its part {name:?} from the field of that name");
                    return Err(SqlState::DATA_EXCEPTION.error(why));
                }
                (Some(value), ..) | (None, Some(value), _) => value,
                (None, None, None) => Value::Null,
                (None, None, Some(ColumnDefault::Constant(value))) => value.clone(),
                (None, None, Some(_)) => {
                    return Err(SqlState::FEATURE_NOT_SUPPORTED.error(format!(
                        "the column {name:?} is missing, and its default would differ in a repeated import: add it to the file, or use COPY FROM"
                    )));
                }
            });
        }
        Ok(self.encode(&row, Some((&others[..], ValueKind::String)))?)
    }
}
