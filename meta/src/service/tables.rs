//! The declared tables: their changes, and their way to the nodes with the timestamps (ADR 0078).

use super::error::invalid;
use super::grpc::Service;
use crate::member::unexpected;
use crate::settings;
use crate::state::{CatalogCommand, Command, Kind, MetaState, Reply};
use isotherm_net::AuditKind;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_schema::{Table, Tables};
use isotherm_transport::Principal;
use isotherm_types::ClusterVersion;
use isotherm_types::limits::TABLES_MAX;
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
    Ok(())
}

impl Service {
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
