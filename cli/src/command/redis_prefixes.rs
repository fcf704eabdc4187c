//! Where the Redis ports of a cluster keep the keys of each database.

use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use isotherm_client::{Client, ErrorKind};
use isotherm_types::settings::REDIS_PREFIXES;
use isotherm_types::{RedisSettings, ScriptAccess};

/// The prefixes of the cluster, or the default ones if the user may not read settings.
pub async fn of(client: &Client) -> Result<RedisSettings, Failure> {
    let settings = match client.admin().settings_without_users().await {
        Ok(settings) => settings,
        Err(error) if error.kind == ErrorKind::Condition => {
            output::stderr_line(
                "warning: only administrators can read redis.prefixes, so database N is taken to be redis/N/",
            );
            Vec::new()
        }
        Err(error) => return Err(error.into()),
    };
    let value = settings
        .iter()
        .find(|setting| setting.name == REDIS_PREFIXES.name)
        .map_or("", |setting| &setting.value);
    RedisSettings::parse(value, ScriptAccess::Off)
        .map_err(|why| Failure::new(UNEXPECTED, format!("redis.prefixes: {why}")))
}
