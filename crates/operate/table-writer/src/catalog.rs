//! Reads and changes the declarations at the meta service.

use crate::writer::TableWriter;
use isotherm_client::{ClientError, ErrorKind};
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::{Counter, Declaration, Table, Tables};
use std::collections::BTreeMap;

/// Each attempt that fails has lost against another change.
const ATTEMPTS_MAX: usize = 100;

/// Why a change of declarations, or the work that belongs to it, has failed.
#[derive(Debug, thiserror::Error)]
pub enum DefineError {
    /// The statement is wrong, or does not fit the rows.
    #[error(transparent)]
    Statement(#[from] PgError),
    /// The cluster has failed a request.
    #[error(transparent)]
    Failed(#[from] ClientError),
}

/// New declarations by the names of their tables. `None` removes one.
pub type Edits = BTreeMap<String, Option<Declaration>>;

/// The error for work that another statement has continued or taken back.
pub(crate) fn taken_over(name: &str) -> DefineError {
    let why = format!(
        "another statement has changed {name} meanwhile: repeat this one if it is still needed"
    );
    SqlState::SERIALIZATION_FAILURE.error(why).into()
}

/// The edit that changes the counter called `name`.
pub(crate) fn edit_counter(
    tables: &Tables,
    name: &str,
    edit: impl FnOnce(&mut Counter) -> Result<(), DefineError>,
) -> Result<Edits, DefineError> {
    let (table, _) = tables.counter(name).ok_or_else(|| Counter::undefined(name))?;
    let mut declaration = table.declaration().clone();
    declaration.counters.iter_mut().find(|own| own.name == name).map(edit).transpose()?;
    Ok(Edits::from([(table.name().to_owned(), Some(declaration))]))
}

impl TableWriter {
    /// The declarations, with every change that has returned.
    pub async fn tables(&self) -> Result<Tables, ClientError> {
        Ok(Tables::of_settings(&self.client.admin().declarations().await?))
    }

    /// Makes the changes that `edit` derives from the declarations, all at once. It calls `edit` again if a table has changed
    /// meanwhile.
    pub async fn change_catalog(
        &self,
        edit: &mut (dyn FnMut(&Tables) -> Result<Edits, DefineError> + Send),
    ) -> Result<(), DefineError> {
        for _ in 0..ATTEMPTS_MAX {
            let mut declared = self.client.admin().declarations().await?;
            let tables = Tables::of_settings(&declared);
            let edits = edit(&tables)?;
            if edits.is_empty() {
                return Ok(());
            }
            let changes = texts(edits)?;
            declared.extend(
                changes
                    .iter()
                    .map(|(name, text)| (format!("{}{name}", Table::SETTING), text.clone())),
            );
            Tables::of_settings(&declared).check_counters()?;
            match self.client.admin().change_tables(tables.digest(), changes).await {
                Err(error) if error.is_outdated() => {}
                other => return Ok(other?),
            }
        }
        let why = "other statements keep changing the tables: try again";
        Err(ClientError::new(ErrorKind::Busy, why).into())
    }
}

fn texts(edits: Edits) -> Result<Vec<(String, String)>, PgError> {
    let text = |(name, declaration): (String, Option<Declaration>)| {
        let table = declaration.map(Table::of).transpose();
        let table = table.map_err(|why| SqlState::INVALID_TABLE_DEFINITION.error(why))?;
        Ok((name, table.map(|table| table.to_string()).unwrap_or_default()))
    };
    edits.into_iter().map(text).collect()
}
