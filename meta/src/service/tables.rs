//! The declared tables: their changes, and their way to the nodes with the timestamps (ADR 0078).

use super::error::invalid;
use super::grpc::Service;
use crate::member::unexpected;
use crate::settings;
use crate::state::{CatalogCommand, Command, Kind, MetaState, Reply};
use isotherm_net::AuditKind;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_schema::{Counter, Table, Tables};
use isotherm_transport::Principal;
use isotherm_types::limits::TABLES_MAX;
use isotherm_types::{ClusterVersion, KeyRange};
use std::collections::BTreeMap;

/// What one stream of timestamps has told its node about the tables: their digest, and whether they are enforced.
#[derive(Default)]
pub(super) struct SentTables(Option<(u128, bool)>);

impl SentTables {
    /// The tables for the next response, unless the node has them. Call it after the timestamps of that response were issued,
    /// and in the order in which the responses are sent.
    pub fn update(&mut self, state: &MetaState) -> Option<pb::DeclaredTables> {
        let are_enforced = state.version() >= ClusterVersion::CHECKED_WRITES;
        let current = Some((state.catalog().tables_digest(), are_enforced));
        (std::mem::replace(&mut self.0, current) != current).then(|| pb::DeclaredTables {
            settings: state.catalog().texts(Kind::Table).collect(),
            are_enforced,
        })
    }
}

/// Refuses `changes` of the `declared` settings that were made for other ones than those with the digest `expected`, or whose
/// result is not allowed.
fn check_changes(
    mut declared: BTreeMap<String, String>,
    expected: u64,
    changes: &[(String, String)],
) -> Result<(), WireError> {
    let before = Tables::of_settings(&declared);
    if before.digest() != expected {
        return Err(WireError::outdated());
    }
    declared.extend(changes.iter().cloned());
    declared.retain(|_, text| !text.is_empty());
    if declared.len() > TABLES_MAX {
        return Err(invalid(format!("a cluster has at most {TABLES_MAX} tables: drop one first")));
    }
    let after = Tables::of_settings(&declared);
    // The tables of `isotherm table create` may overlap others, which can still be altered and renamed.
    let was_declared = |table: &Table| {
        let is_former = |old: &Table| old.name() == table.name() || after.get(old.name()).is_none();
        before.iter().any(|old| old.key().shape() == table.key().shape() && is_former(old))
    };
    for table in after.iter().filter(|table| table.declaration().is_strict && !was_declared(table))
    {
        if let Some(other) =
            after.overlapping(table.key()).find(|other| other.name() != table.name())
        {
            let (name, other) = (table.name(), other.name());
            return Err(invalid(format!(
                "the keys of the table {name} could also be rows of the table {other}: choose another pattern"
            )));
        }
    }
    Ok(())
}

/// Refuses to set the table with this setting `name` by itself, if a counter depends on it before or afterwards, which nothing
/// would build, or if it gets in the way of a counter.
pub(super) fn check_uncounted(state: &MetaState, name: &str, text: &str) -> Result<(), WireError> {
    let Some(table) = name.strip_prefix(Table::SETTING) else { return Ok(()) };
    let mut declared = BTreeMap::from_iter(state.catalog().texts(Kind::Table));
    let before = Tables::of_settings(&declared);
    if declared.insert(name.to_owned(), text.to_owned()).is_some_and(|old| old == text) {
        return Ok(());
    }
    let after = Tables::of_settings(&declared);
    let why = match before.counters_fed_by(table).chain(after.counters_fed_by(table)).next() {
        Some((_, Counter { name: counter, .. })) => format!(
            "the counter {counter} depends on the table {table}: use ALTER TABLE in SQL, or DROP COUNTER {counter} first"
        ),
        // Such as a table with the name of a counter, or with keys of its table.
        None => match after.check_counters() {
            Err(error) if !text.is_empty() => error.message,
            _ => return Ok(()),
        },
    };
    Err(WireError::new(pb::error::Code::Condition, why))
}

impl Service {
    /// What `sender` has to know to check its writes before it sends the first.
    pub(crate) fn get_writable_tables(
        &self,
        sender: &Principal,
    ) -> Result<pb::GetWritableTablesResponse, WireError> {
        self.parts.meta.leading()?;
        let declared = BTreeMap::from_iter(self.parts.meta.state().catalog().texts(Kind::Table));
        let (tables, mut found) =
            (Tables::of_settings(&declared), pb::GetWritableTablesResponse::default());
        let may_write = |table: &&Table| {
            let keys = KeyRange::prefix(&table.key().prefix());
            sender.grants().is_none_or(|all| {
                all.iter().any(|own| own.may_write && KeyRange::prefix(&own.prefix).overlaps(&keys))
            })
        };
        for table in tables.iter().filter(may_write) {
            let (name, mut declaration) = (table.name(), table.declaration().clone());
            for counter in &mut declaration.counters {
                (counter.bounds, counter.next_bounds) = (Vec::new(), None);
            }
            let text = Table::of(declaration).map_err(invalid)?.to_string();
            found.settings.insert(format!("{}{name}", Table::SETTING), text);
            found.counted.extend((!tables.groupings(name).is_empty()).then(|| name.to_owned()));
        }
        Ok(found)
    }

    /// Changes declared tables, and records that in the audit log.
    pub(crate) async fn change_tables(
        &self,
        request: pb::ChangeTablesRequest,
        sender: &Principal,
    ) -> Result<pb::ChangeTablesResponse, WireError> {
        let meta = &self.parts.meta;
        meta.leading()?;
        // A rename drops one table and creates another.
        if request.tables.len() > 2 * TABLES_MAX {
            return Err(invalid(format!("a cluster has at most {TABLES_MAX} tables")));
        }
        let named = |(name, text): (String, String)| (format!("{}{name}", Table::SETTING), text);
        let mut tables = Vec::from_iter(request.tables.into_iter().map(named));
        tables.sort_unstable();
        for (name, text) in &tables {
            settings::check(name, text)?;
        }
        let _guard = meta.lock_settings().await;
        let (declared, expected) = {
            let state = meta.state();
            (state.catalog().texts(Kind::Table).collect(), state.catalog().tables_digest())
        };
        check_changes(declared, request.expected, &tables)?;
        let names = Vec::from_iter(tables.iter().map(|(name, _)| name.as_str())).join(",");
        // Before the change: a client that disconnects ends this future, but not the proposal.
        for (name, value) in &tables {
            sender.audit(AuditKind::Setting, &[("name", name), ("value", value)]);
        }
        let command = Command::Catalog(CatalogCommand::SetTables { expected, tables });
        let error = match meta.propose(command, None).await {
            Ok(Reply::Done) => {
                tracing::info!(names, "tables changed");
                return Ok(pb::ChangeTablesResponse { error: None });
            }
            Ok(Reply::Refused(why)) if why == CatalogCommand::TABLES_CHANGED => {
                WireError::outdated()
            }
            Ok(other) => unexpected(other).into(),
            Err(error) => error.into(),
        };
        sender.audit(AuditKind::Setting, &[("name", &names), ("error", &error.0.message)]);
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::state::Catalog;

    fn setting(name: &str, pattern: &str, is_strict: bool) -> (String, String) {
        let table = Table::new(pattern.parse().unwrap(), Vec::new()).unwrap();
        let mut declaration = table.declaration().clone();
        declaration.is_strict = is_strict;
        (format!("table.{name}"), Table::of(declaration).unwrap().to_string())
    }

    #[test]
    fn new_table_must_not_share_keys_but_an_old_one_can_be_renamed() {
        let declared =
            BTreeMap::from([setting("a", "a/{id}", true), setting("view", "a/{x}", false)]);
        let digest = Tables::of_settings(&declared).digest();
        let check = |changes: &[(String, String)]| check_changes(declared.clone(), digest, changes);
        assert!(check(&[setting("b", "b/{id}", true)]).is_ok());
        assert!(check(&[setting("b", "a/{id}", true)]).unwrap_err().0.message.contains("table a"));
        assert!(check(&[setting("b", "b/{id}", true), setting("c", "b/x{id}", true)]).is_err());
        assert!(
            check(&[("table.a".to_owned(), String::new()), setting("b", "a/{id}", true)]).is_ok()
        );
        assert!(check_changes(declared.clone(), digest ^ 1, &[]).unwrap_err().is_outdated());
    }

    #[test]
    fn tables_change_together_and_only_from_the_expected_ones() {
        let mut catalog = Catalog::default();
        let change = |expected, names: [&str; 2]| CatalogCommand::SetTables {
            expected,
            tables: names.map(|name| setting(name, &format!("{name}/{{id}}"), true)).into(),
        };
        let empty = catalog.tables_digest();
        catalog.apply(change(empty, ["a", "b"])).unwrap();
        assert_eq!(
            catalog.apply(change(empty, ["c", "d"])).unwrap_err(),
            CatalogCommand::TABLES_CHANGED
        );
        let digest = catalog.tables_digest();
        catalog.apply(CatalogCommand::set("user.u".into(), "isotherm:limited/u?", None)).unwrap();
        catalog.apply(change(digest, ["c", "d"])).unwrap();
        assert_eq!(catalog.of_kind(Kind::Table).count(), 4);
    }
}
