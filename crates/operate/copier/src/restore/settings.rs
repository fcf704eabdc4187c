//! Adds the settings of a backup to those of the cluster.

use super::error::RestoreError;
use super::event::RestoreWarning;
use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_net::{Policy, Token, User};
use isotherm_schema::Table;
use isotherm_types::settings::{REDIS_PREFIXES, REDIS_SCRIPTS, REPLICA_COUNT};
use isotherm_types::{KeyRange, RedisSettings, ScriptAccess, limits};
use std::collections::{BTreeMap, BTreeSet};

pub type Settings = BTreeMap<String, String>;

/// Fails if the users, revocations or audited prefixes do not fit beside the `current` ones.
pub fn check(current: &Settings, saved: &Settings) -> Result<(), RestoreError> {
    check_limits(current, &changes(current, saved))
        .map_err(|why| RestoreError::SettingsTooLarge { why })
}

/// Adds the revoked certificates of the backup to those of the cluster.
pub async fn revoke(client: &Client, saved: &Settings) -> Result<(), RestoreError> {
    if let Some(revoked) = changes(&current(client).await?, saved).get(Policy::REVOKED) {
        client.admin().set_setting(Policy::REVOKED, revoked).await.map_err(|mut error| {
            error.message = format!("the setting {} was not restored: {error}", Policy::REVOKED);
            error
        })?;
    }
    Ok(())
}

/// Sets the other settings of the backup. Fails if the cluster refuses a part of the policy or a table. Other refusals are only
/// reported, as is another number of replicas.
pub async fn write(
    client: &Client,
    saved: &Settings,
    mut warn: impl FnMut(RestoreWarning),
) -> Result<(), RestoreError> {
    // Read again, because restoring the rows can have taken hours.
    let before = current(client).await?;
    let existing = saved.keys().filter(|name| before.contains_key(*name));
    for user in existing.filter_map(|name| name.strip_prefix(User::SETTING)) {
        warn(RestoreWarning::UserExists(user.to_owned()));
    }
    let mut failure = None;
    for (name, value) in changes(&before, saved) {
        if name == Policy::REVOKED {
            continue;
        }
        // Every new cluster stores this value, so it is no choice that should replace the one of this cluster.
        let is_initial = name == REDIS_SCRIPTS.name && value == ScriptAccess::FullRights.as_str();
        // With its replica count, the backup of a laptop would leave a production cluster with one copy of all its data.
        if name == REPLICA_COUNT.name || is_initial {
            let why = format!(
                "the cluster keeps its own; to change it, run `isotherm config set {name} {value}`"
            );
            warn(RestoreWarning::SettingRefused(name, ClientError::new(ErrorKind::Condition, why)));
            continue;
        }
        match client.admin().set_setting(&name, &value).await {
            Err(error) if matches!(error.kind, ErrorKind::Invalid | ErrorKind::Condition) => {
                warn(RestoreWarning::SettingRefused(name.clone(), error));
                if Policy::has_setting(&name) || name.starts_with(Table::SETTING) {
                    failure = Some(RestoreError::PolicyRefused);
                }
            }
            set => set?,
        }
    }
    failure.map_or(Ok(()), Err)
}

/// The backup's `redis.prefixes`, if a database with keys in `span` has another prefix in the cluster. For a client that
/// may not read settings, the cluster is taken to have the default.
pub async fn other_redis_prefixes(
    client: &Client,
    saved: &Settings,
    span: &KeyRange,
) -> Result<Option<String>, RestoreError> {
    let settings = match client.admin().settings_without_users().await {
        Err(error) if error.kind == ErrorKind::Condition => Vec::new(),
        settings => settings?,
    };
    let current = settings.iter().find(|setting| setting.name == REDIS_PREFIXES.name);
    let current = current.map_or("", |setting| &setting.value);
    let saved = saved.get(REDIS_PREFIXES.name).map_or("", String::as_str);
    let [old, new] = [saved, current]
        .map(|text| RedisSettings::parse(text, ScriptAccess::Off).unwrap_or_default().prefixes);
    let is_restored = |prefix: &[u8]| KeyRange::prefix(prefix).intersect(span).is_some();
    let differs = old.iter().zip(&new).any(|(old, new)| old != new && is_restored(old));
    Ok(differs.then(|| saved.to_owned()))
}

/// The settings of the cluster. Defaults that were not set are left out, so that a saved value that equals one is written.
/// The lists always exist.
pub async fn current(client: &Client) -> Result<Settings, RestoreError> {
    let settings = client.admin().explicit_settings().await?;
    let mut current = Settings::from(
        [Policy::REVOKED, Policy::AUDITED].map(|name| (name.to_owned(), String::new())),
    );
    current.extend(settings.into_iter().map(|setting| (setting.name, setting.value)));
    Ok(current)
}

/// The settings to write. Users that exist keep their rights, and what was revoked or audited after the backup stays so.
fn changes(current: &Settings, saved: &Settings) -> Settings {
    let mut changes = Settings::new();
    for (name, value) in saved {
        let value = match current.get(name) {
            Some(now) if now == value || name.starts_with(User::SETTING) => continue,
            Some(now) if matches!(name.as_str(), Policy::REVOKED | Policy::AUDITED) => {
                let both: BTreeSet<_> = Policy::items(value).chain(Policy::items(now)).collect();
                Vec::from_iter(both).join(",")
            }
            _ => value.clone(),
        };
        changes.insert(name.clone(), value);
    }
    changes
}

fn check_limits(current: &Settings, changes: &Settings) -> Result<(), String> {
    for (name, value) in changes.iter().filter(|(name, _)| Policy::has_setting(name)) {
        let max = match name != Policy::AUDITED {
            true => limits::CATALOG_VALUE_BYTES_MAX,
            false => limits::SETTING_BYTES_MAX,
        };
        if value.len() > max {
            return Err(format!("{name} would have {} bytes, and the limit is {max}", value.len()));
        }
    }
    let mut bytes = 0;
    for (name, value) in current.iter().chain(changes) {
        if name.starts_with(User::SETTING) || name.starts_with(Token::SETTING) {
            bytes += name.len() + value.len();
        }
    }
    let max = limits::CATALOG_USERS_BYTES_MAX;
    if bytes > max {
        return Err(format!(
            "the cluster would have {bytes} bytes of users and tokens, and the limit is {max}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_users_and_long_rights_fit_up_to_the_size_of_the_catalog() {
        let fits = |users: usize, bytes: usize| {
            let saved: Settings =
                (0..users).map(|n| (format!("user.u{n}"), "r".repeat(bytes))).collect();
            check_limits(&Settings::new(), &saved).is_ok()
        };
        assert!(fits(10_000, 100));
        assert!(fits(1, limits::CATALOG_VALUE_BYTES_MAX));
        assert!(!fits(100, limits::CATALOG_VALUE_BYTES_MAX));
    }
}
