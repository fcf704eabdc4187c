//! `cert revoke` and `cert unrevoke`: change the list of names whose certificates the cluster refuses.

use crate::args::Global;
use crate::command::client;
use crate::failure::{Failure, NOT_FOUND};
use isotherm_client::Client;
use isotherm_net::{Policy, Role, check_certificates, own_identity};
use std::path::Path;

pub async fn revoke(global: &Global, names: &[String]) -> Result<(), Failure> {
    names.iter().try_for_each(|name| check_name(name))?;
    let client = client(global)?;
    let current = revoked(&client).await?;
    let mut list: Vec<_> = Policy::items(&current).collect();
    for name in names {
        if !list.contains(&name.as_str()) {
            list.push(name);
        }
    }
    Ok(client.admin().replace_setting(Policy::REVOKED, &list.join(","), &current).await?)
}

pub async fn unrevoke(global: &Global, name: &str) -> Result<(), Failure> {
    let client = client(global)?;
    let current = revoked(&client).await?;
    let (dropped, kept): (Vec<_>, Vec<_>) = Policy::items(&current).partition(|own| *own == name);
    if dropped.is_empty() {
        let why =
            format!("{name:?} is not revoked: `isotherm config show` has {}", Policy::REVOKED);
        return Err(Failure::new(NOT_FOUND, why));
    }
    Ok(client.admin().replace_setting(Policy::REVOKED, &kept.join(","), &current).await?)
}

async fn revoked(client: &Client) -> Result<String, Failure> {
    let settings = client.admin().settings_without_users().await?;
    let found = settings.into_iter().find(|setting| setting.name == Policy::REVOKED);
    Ok(found.map(|setting| setting.value).unwrap_or_default())
}

/// Refuses a malformed name. The cluster does not know which certificates were issued, so it would accept a name that locks
/// out no one.
fn check_name(name: &str) -> Result<(), Failure> {
    if !Policy::items(name).eq([name]) {
        let why = format!("{name:?} is no name: give each name as an argument of its own");
        return Err(Failure::usage(why));
    }
    if let Ok((holder, _)) = check_certificates(Path::new(name))
        && *holder.name != *name
    {
        let why = format!("{name} is a directory: its certificate has the name {:?}", holder.name);
        return Err(Failure::usage(why));
    }
    match own_identity().filter(|own| *own.name == *name && own.role < Role::Node) {
        Some(_) => Err(Failure::usage(format!(
            "{name} is the name in your own certificate, so you would be locked out: run this command with the certificate \
             of another administrator"
        ))),
        None => Ok(()),
    }
}
