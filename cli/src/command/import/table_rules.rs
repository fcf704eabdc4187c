//! Finds the rows that a declared table would refuse, before any row is written.

use crate::args::Import;
use isotherm_client::{Client, ClientError};
use isotherm_copier::tables::Declared;
use isotherm_formats::Line;
use isotherm_schema::{Encoded, Table};
use isotherm_types::ValueKind;

pub struct TableRules {
    declared: Declared,
    /// The table of `--table`, whose types have a check with advice of its own.
    named: Option<String>,
    /// The same table, if SQL has declared or altered it. Its rows are converted as by `INSERT`.
    converting: Option<Table>,
    has_ttl: bool,
}

impl TableRules {
    pub async fn read(client: &Client, args: &Import) -> Result<Self, ClientError> {
        let declared = Declared::read(client).await?;
        let named = args.table.as_deref().and_then(|name| declared.tables.get(name));
        let converts = |table: &&Table| {
            !table.is_plain() && table.fields().all(|column| !column.is_whole_value())
        };
        Ok(Self {
            converting: named.filter(converts).cloned(),
            declared,
            named: args.table.clone(),
            has_ttl: args.ttl.is_some(),
        })
    }

    fn converted(&self, line: Line) -> Line {
        match (&self.converting, &line) {
            (Some(table), Line::Row(number, key, value, ValueKind::String, deadline))
                if table.has_key(key) =>
            {
                match table.encode_record(key, value) {
                    Ok(Encoded { key, value, kind }) => {
                        Line::Row(*number, key, value, kind, *deadline)
                    }
                    Err(error) => Line::Bad(*number, error.message),
                }
            }
            _ => line,
        }
    }

    /// Gives a row the form that its table stores, and turns one that would be refused into a bad line.
    pub fn judge(&self, line: Line) -> Line {
        let line = self.converted(line);
        let Line::Row(number, key, value, kind, deadline) = &line else { return line };
        let expires = self.has_ttl || deadline.is_some();
        let Some(why) = self.declared.refusal(key, value, *kind, expires) else { return line };
        let named = self.named.as_deref().and_then(|name| self.declared.tables.get(name));
        match named
            .is_some_and(|table| table.has_key(key) && !table.misfits(key, value, *kind).is_empty())
        {
            true => line,
            false => Line::Bad(*number, why),
        }
    }
}
