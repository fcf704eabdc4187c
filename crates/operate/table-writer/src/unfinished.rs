//! Completes the statements that change declarations.
//!
//! A statement first stores its changes in one step, each with a state that is safe for ever and with the digest of its text. All
//! further work follows from those states, so any node can do it, any number of times.

use crate::catalog::{DefineError, Edits, edit_counter, taken_over};
use crate::removal::PAGE_BYTES;
use crate::writer::TableWriter;
use isotherm_client::ScanOptions;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::{Counter, CounterState, Table, TableState, Tables};
use isotherm_types::KeyRange;

fn is_dropped_by(table: &Table, statement: u64) -> bool {
    matches!(table.declaration().state, TableState::Dropping { statement: own, .. } if own == statement)
}

fn counters_of(table: &Table, statement: u64) -> impl Iterator<Item = &Counter> {
    table.declaration().counters.iter().filter(move |own| own.statement == Some(statement))
}

/// The declarations without what `statement` drops, once those keys are deleted by the declarations `swept`.
///
/// While the sweep stalled, another call can have completed the statement, and the same text can have begun to drop a successor,
/// whose keys are still there.
fn concluded(tables: &Tables, swept: &Tables, statement: u64) -> Edits {
    let mut edits = Edits::new();
    let is_done = |own: &Counter| {
        own.statement == Some(statement)
            && !own.needs_build()
            && (own.state != CounterState::Dropping
                || swept
                    .counter(&own.name)
                    .is_some_and(|(_, old)| (old.state, old.builder) == (own.state, own.builder)))
    };
    for table in tables.iter() {
        if is_dropped_by(table, statement) {
            let old = swept.get(table.name()).map(Table::declaration);
            if old.is_some_and(|old| old.state == table.declaration().state) {
                edits.insert(table.name().to_owned(), None);
            }
        } else if table.declaration().counters.iter().any(is_done) {
            let mut declaration = table.declaration().clone();
            declaration.counters.retain_mut(|own| {
                let is_done = is_done(own);
                own.statement = own.statement.filter(|_| !is_done);
                !is_done || own.state != CounterState::Dropping
            });
            edits.insert(table.name().to_owned(), Some(declaration));
        }
    }
    edits
}

impl TableWriter {
    /// The digest under which the changes of a failed `statement` are taken back.
    pub const fn taking_back(statement: u64) -> u64 {
        !statement
    }

    /// Does what is left of the statement with this digest. If the rows do not fit it, that is taken back, and the error says why.
    /// Returns `false` if nothing was left, so that its outcome is not known here.
    pub async fn finish(&self, statement: u64) -> Result<bool, DefineError> {
        let tables = self.tables().await?;
        if !tables.awaits(statement) {
            return Ok(false);
        }
        let all = Vec::from_iter(tables.iter());
        for table in all {
            if matches!(table.declaration().state, TableState::Validating { statement: own, .. } if own == statement)
            {
                self.validate(table).await?;
            }
            let unbuilt =
                Vec::from_iter(counters_of(table, statement).filter(|own| own.needs_build()));
            for counter in unbuilt {
                self.build_or_take_back(&counter.name, statement).await?;
            }
        }
        self.finish_dropping(statement).await.map(|()| true)
    }

    /// Checks the old rows of a table whose new declaration holds for writes already.
    async fn validate(&self, table: &Table) -> Result<(), DefineError> {
        let (name, state) = (table.name(), &table.declaration().state);
        let misfit = self.first_misfit(table).await?;
        self.change_catalog(&mut |tables| {
            let mut declaration = match tables.get(name).map(Table::declaration) {
                Some(now) if now.state == *state => now.clone(),
                // Another call has come to the same result.
                _ if misfit.is_some() => return Ok(Edits::new()),
                Some(now)
                    if (&now.columns, &now.checks)
                        == (&table.declaration().columns, &table.declaration().checks) =>
                {
                    return Ok(Edits::new());
                }
                _ => return Err(taken_over(name)),
            };
            let new = match std::mem::replace(&mut declaration.state, TableState::Ready) {
                TableState::Validating { before: Some(text), .. } if misfit.is_some() => {
                    let before: Table =
                        text.parse().map_err(|why: String| SqlState::INTERNAL_ERROR.error(why))?;
                    let mut before = before.declaration().clone();
                    before.counters = declaration.counters;
                    Some(before)
                }
                _ => misfit.is_none().then_some(declaration),
            };
            Ok(Edits::from([(name.to_owned(), new)]))
        })
        .await?;
        misfit.map_or(Ok(()), |error| Err(error.into()))
    }

    async fn first_misfit(&self, table: &Table) -> Result<Option<PgError>, DefineError> {
        let span = KeyRange::prefix(&table.key().prefix());
        let mut scan = self.client.scan(ScanOptions {
            span,
            page_bytes_max: PAGE_BYTES,
            ..ScanOptions::default()
        });
        while let Some(page) = scan.next_entries().await? {
            for (key, row) in page.entries.iter().filter(|(key, _)| table.has_key(key)) {
                if let Err(violation) = table.check(key, &row.value, row.kind) {
                    let mut error: PgError = violation.into();
                    error.message = format!(
                        "the stored row {} does not fit, so nothing was changed: {}",
                        key.escape_ascii(),
                        error.message
                    );
                    return Ok(Some(error));
                }
            }
        }
        Ok(None)
    }

    async fn build_or_take_back(&self, name: &str, statement: u64) -> Result<(), DefineError> {
        let error = match self.build(name, false).await {
            Err(DefineError::Statement(error))
                if error.state != SqlState::SERIALIZATION_FAILURE =>
            {
                error
            }
            other => return other.map(drop),
        };
        self.change_catalog(&mut |tables| {
            edit_counter(tables, name, |counter| {
                if counter.statement == Some(statement) {
                    counter.take_back(Self::taking_back(statement));
                }
                Ok(())
            })
        })
        .await?;
        self.finish_dropping(Self::taking_back(statement)).await?;
        Err(error.into())
    }

    /// Deletes the keys of the tables, counters and bounds that `statement` drops, and then their declarations.
    async fn finish_dropping(&self, statement: u64) -> Result<(), DefineError> {
        let tables = self.tables().await?;
        let mut concerned = Vec::from_iter(tables.iter());
        concerned.retain(|table| {
            is_dropped_by(table, statement) || counters_of(table, statement).next().is_some()
        });
        for table in &concerned {
            let is_abandoned = |tables: &Tables, key: &[u8]| {
                let dropped = tables.get(table.name()).filter(|now| is_dropped_by(now, statement));
                dropped.is_some_and(|now| now.has_key(key)) || tables.is_abandoned_group(key)
            };
            self.delete_abandoned(&table.key().prefix(), &is_abandoned).await?;
        }
        if !concerned.is_empty() {
            self.change_catalog(&mut |now| Ok(concluded(now, &tables, statement))).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::collections::BTreeMap;

    fn dropping(begun_at: u64) -> Tables {
        let table = Table::new("t/{id}".parse().unwrap(), Vec::new()).unwrap();
        let mut declaration = table.declaration().clone();
        declaration.state = TableState::Dropping { statement: 7, begun_at };
        let text = Table::of(declaration).unwrap().to_string();
        Tables::of_settings(&BTreeMap::from([("table.t".to_owned(), text)]))
    }

    #[test]
    fn stalled_drop_leaves_a_later_one_with_the_same_text_unfinished() {
        assert!(concluded(&dropping(1), &dropping(1), 7).contains_key("t"));
        assert!(concluded(&dropping(2), &dropping(1), 7).is_empty());
    }
}
