//! Finds the rows that a declared table would refuse, before any row is written.

use crate::args::Import;
use isotherm_client::{Client, ClientError};
use isotherm_copier::tables::{declared, refusal};
use isotherm_formats::Line;
use isotherm_schema::Tables;

pub struct TableRules {
    tables: Tables,
    /// The table of `--table`, whose types have a check with advice of its own.
    named: Option<String>,
    has_ttl: bool,
}

impl TableRules {
    pub async fn read(client: &Client, args: &Import) -> Result<Self, ClientError> {
        Ok(Self {
            tables: declared(client).await?,
            named: args.table.clone(),
            has_ttl: args.ttl.is_some(),
        })
    }

    /// Turns a row that would be refused into a bad line.
    pub fn judge(&self, line: Line) -> Line {
        let Line::Row(number, key, value, kind, deadline) = &line else { return line };
        let expires = self.has_ttl || deadline.is_some();
        let Some(why) = refusal(&self.tables, key, value, *kind, expires) else { return line };
        let named = self.named.as_deref().and_then(|name| self.tables.get(name));
        match named
            .is_some_and(|table| table.has_key(key) && !table.misfits(key, value, *kind).is_empty())
        {
            true => line,
            false => Line::Bad(*number, why),
        }
    }
}
