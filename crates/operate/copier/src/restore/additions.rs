//! What a restore adds to the cluster even without the other settings: the declared tables of its rows, and the revoked
//! certificates. Without the first, statements do not find the rows. Without the second, a lost certificate reads them.

use super::counters::declare_the_same;
use super::empty::is_empty;
use super::error::RestoreError;
use super::options::RestoreOptions;
use super::settings::{self, Settings};
use isotherm_backup::Manifest;
use isotherm_client::Client;
use isotherm_net::{Policy, Role};
use isotherm_schema::{Counter, Table, Tables};
use isotherm_types::limits::TABLES_MAX;
use isotherm_types::{ClusterVersion, Key, KeyRange, ValueKind};
use std::collections::BTreeSet;

/// Finds the tables of a backup that belong to the restored rows. An empty declaration would turn an error into a total of
/// zero, so a table that reaches beyond the restored span belongs to them only if one of its rows is restored.
pub struct TablesOfRows {
    /// The names of their settings.
    found: Vec<String>,
    /// The tables that are partly in the span, and have had no row so far.
    open: Vec<(String, Table)>,
    all: Tables,
    /// The first row that is counted or does not fit, and so needs an administrator.
    refused: Option<Key>,
}

impl TablesOfRows {
    /// The tables in `saved`, for a restore of the keys in `span`.
    pub fn new(saved: &Settings, span: &KeyRange) -> Self {
        let (mut found, mut open) = (Vec::new(), Vec::new());
        for (name, text) in saved.iter().filter(|(name, _)| is_table(name)) {
            // `choose` refuses a declaration of a newer release, whose keys are unknown.
            let Ok(table) = text.parse::<Table>() else {
                found.push(name.clone());
                continue;
            };
            let keys = KeyRange::prefix(&table.key().prefix());
            match keys.intersect(span) {
                Some(part) if part == keys => found.push(name.clone()),
                Some(_) => open.push((name.clone(), table)),
                None => {}
            }
        }
        Self { found, open, all: Tables::of_settings(saved), refused: None }
    }

    /// The settings of the tables that were found, and of those from which their counters take a bound. Without its row there, a
    /// counter refuses the writes of a group, whereas it would take all of them without the bound.
    fn settings(&self) -> Vec<String> {
        let (mut all, mut next) = (self.found.clone(), 0);
        while let Some(setting) = all.get(next) {
            let counters = self
                .all
                .get(&table_name(setting))
                .into_iter()
                .flat_map(|table| &table.declaration().counters);
            for (table, _) in counters.flat_map(Counter::bound_columns) {
                let setting = format!("{}{table}", Table::SETTING);
                if !all.contains(&setting) {
                    all.push(setting);
                }
            }
            next += 1;
        }
        all
    }

    /// Notes a restored row by its `key` in the backup.
    pub fn note(&mut self, key: &[u8], value: &[u8], kind: ValueKind) {
        if self.refused.is_none()
            && (self.all.is_counted(key) || self.all.check(key, value, kind).is_err())
        {
            self.refused = Some(Key::copy_from_slice(key));
        }
        let with_row = self.open.extract_if(.., |(_, table)| table.has_key(key));
        self.found.extend(with_row.map(|(name, _)| name));
    }
}

/// The declared tables and revoked certificates of a backup that the cluster lacks, and that the restore adds.
#[derive(Debug, Clone, Default)]
pub struct Additions {
    /// The name and the text of each declaration.
    pub tables: Vec<(String, String)>,
    /// The names of the certificates.
    pub revoked: Vec<String>,
}

/// What [`choose`] has to know about a restore.
pub struct Choice<'a> {
    pub options: &'a RestoreOptions,
    pub manifest: &'a Manifest,
    pub tables: TablesOfRows,
    pub is_admin: bool,
}

fn is_table(setting: &str) -> bool {
    setting.starts_with(Table::SETTING)
}

fn table_name(setting: &str) -> String {
    setting.strip_prefix(Table::SETTING).unwrap_or(setting).to_owned()
}

fn revoked(settings: &Settings) -> impl Iterator<Item = &str> {
    Policy::items(settings.get(Policy::REVOKED).map_or("", String::as_str))
}

/// Chooses which of the `saved` settings the restore writes, and returns what they add. Fails if the options leave a choice
/// open.
pub async fn choose(
    client: &Client,
    mut saved: Settings,
    Choice { options, manifest, tables, is_admin }: Choice<'_>,
) -> Result<(Settings, Additions), RestoreError> {
    let of_rows = if options.no_tables { Vec::new() } else { tables.settings() };
    let is_moved = options.into.as_ref().is_some_and(|new| new[..] != manifest.prefix()[..]);
    let is_origin = manifest.cluster == client.cluster_id().get().to_string();
    if let Some(key) = tables.refused.filter(|_| !is_admin && is_origin && !is_moved) {
        return Err(RestoreError::RowNeedsAdmin(key));
    }
    saved.retain(|name, _| match name.as_str() {
        Policy::REVOKED => !options.no_revocations,
        _ if is_table(name) => {
            !options.no_tables && (options.settings || (!is_moved && of_rows.contains(name)))
        }
        _ => options.settings,
    });
    if !options.settings {
        let (has_tables, has_revocations) = (!of_rows.is_empty(), revoked(&saved).next().is_some());
        // The cluster of the backup has them, unless an administrator has removed them.
        if !(has_tables || has_revocations) || (!is_admin && is_origin) {
            return Ok(Default::default());
        }
        if !is_admin {
            return Err(RestoreError::NeedsAdmin { has_tables, has_revocations });
        }
    }
    let current = settings::current(client).await?;
    if is_moved {
        // A table that the cluster has is one beside the copy. Any other would have none of the restored rows.
        let lacking = of_rows.iter().filter(|name| !current.contains_key(*name));
        refuse(lacking, RestoreError::MovedTables)?;
    }
    let declared = saved.iter().filter(|(name, _)| is_table(name));
    let needs_version_13 =
        |text: &str| text.parse::<Table>().is_ok_and(|table| table.needs_version_13());
    let is_too_old = declared.clone().any(|(_, text)| needs_version_13(text))
        && client.admin().upgrade_status().await?.cluster_version < ClusterVersion::LOCAL_TIMES;
    let is_storable = |table: Table| !(is_too_old && table.needs_version_13());
    let too_new = declared.clone().filter(|(_, text)| !text.parse().is_ok_and(is_storable));
    refuse(too_new.map(|(name, _)| name), RestoreError::NewerTables)?;
    let (known, new): (Vec<_>, Vec<_>) =
        declared.partition(|(name, _)| current.contains_key(*name));
    if !options.settings {
        let differing = known.iter().filter(|(name, text)| {
            !current.get(*name).is_some_and(|now| declare_the_same(now, text))
        });
        refuse(differing.map(|(name, _)| *name), RestoreError::OtherTables)?;
    }
    if current.keys().filter(|name| is_table(name)).count() + new.len() > TABLES_MAX {
        return Err(RestoreError::TooManyTables);
    }
    let tables = new.into_iter().map(|(name, text)| (table_name(name), text.clone())).collect();
    let already: BTreeSet<_> = revoked(&current).collect();
    let revoked: Vec<_> =
        revoked(&saved).filter(|name| !already.contains(name)).map(str::to_owned).collect();
    if let Some(own) = isotherm_net::own_identity()
        && own.role < Role::Node
        && revoked.iter().any(|name| **name == *own.name)
    {
        return Err(RestoreError::RevokesItself(own.name.to_string()));
    }
    if !options.settings {
        // In a cluster that is in use, the name can be that of a running service.
        if let Some(first) = revoked.first()
            && (is_origin || !is_empty(client, &KeyRange::all()).await?)
        {
            return Err(RestoreError::RevokesInUse(first.clone()));
        }
        // A table that is altered while the rows are written stays so.
        saved.retain(|name, _| !is_table(name) || !current.contains_key(name));
    }
    settings::check(&current, &saved)?;
    Ok((saved, Additions { tables, revoked }))
}

/// Fails with the names of the tables that these `settings` declare, if there are any.
fn refuse<'a>(
    settings: impl Iterator<Item = &'a String>,
    error: fn(Vec<String>) -> RestoreError,
) -> Result<(), RestoreError> {
    let names: Vec<_> = settings.map(|setting| table_name(setting)).collect();
    if names.is_empty() { Ok(()) } else { Err(error(names)) }
}
