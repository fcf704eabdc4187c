//! `user`, `grant`, `revoke` and `token`: clients that show a token instead of a certificate.

use super::cert::{grant_json, write_new};
use super::client;
use crate::args::{ChangeRight, Global, Right, TokenCommand, UserCommand};
use crate::failure::{CONDITION, Failure};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ErrorKind, Grant, Right as UserRight, User, UserToken};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3600);

pub async fn run(global: &Global, command: UserCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        UserCommand::Create { name } => Ok(client.admin().create_user(&name).await?),
        UserCommand::Drop { name } => Ok(client.admin().drop_user(&name).await?),
        UserCommand::List => {
            let users = client.admin().users().await?;
            match global.format() {
                OutputFormat::Json => {
                    let user = |user: User| {
                        let grants = user.grants.iter().map(|grant| grant_json(global, grant));
                        let grants: Vec<Value> = grants.collect();
                        json!({"name": user.name, "admin": user.is_admin, "grants": grants})
                    };
                    output::json(&users.into_iter().map(user).collect())
                }
                OutputFormat::Table => {
                    let row = |user: User| vec![user.name.clone(), rights(&user)];
                    output::table(&["USER", "RIGHTS"], users.into_iter().map(row).collect())
                }
            }
        }
    }
}

/// The rights of a user as text.
fn rights(user: &User) -> String {
    let text = |grant: &Grant| {
        let right = if grant.may_write { "write" } else { "read" };
        match grant.prefix.is_empty() {
            true => right.to_owned(),
            false => format!("{right} {}*", grant.prefix.escape_ascii()),
        }
    };
    match user.is_admin {
        true => "admin".to_owned(),
        false => user.grants.iter().map(text).collect::<Vec<_>>().join(", "),
    }
}

/// Gives a right to a user, or takes it away.
pub async fn change(global: &Global, change: ChangeRight, is_given: bool) -> Result<(), Failure> {
    let ChangeRight { user, right, prefix, all } = change;
    if right == Right::Admin && prefix.is_some() {
        return Err(Failure::usage("an administrator has rights for all keys: omit --prefix"));
    }
    let client = client(global)?;
    let right = if right == Right::Admin {
        UserRight::Admin
    } else {
        let prefix = prefix.map(|prefix| global.encoding().parse(&prefix)).transpose()?;
        let prefix = prefix.map_or_else(Vec::new, |prefix| prefix.to_vec());
        if is_given && prefix.is_empty() && !all {
            let why = "name the keys with a --prefix that is not empty, or give the right for every key with --all";
            return Err(Failure::usage(why));
        }
        UserRight::Keys(Grant { prefix, may_write: right == Right::Write })
    };
    let admin = client.admin();
    if is_given {
        return Ok(admin.grant(&user, &right).await?);
    }
    match admin.revoke(&user, &right).await {
        Err(error) if error.kind == ErrorKind::Invalid => {
            let known = rights(&admin.user(&user).await?);
            Err(Failure::usage(format!("{error}; its rights are: {known}")))
        }
        revoked => Ok(revoked?),
    }
}

/// Creates a token, and prints it or writes it into `out`. Revokes it if that fails, because it cannot be shown again.
async fn create_token(
    global: &Global,
    client: &Client,
    user: &str,
    lifetime: Duration,
    out: Option<&Path>,
) -> Result<(), Failure> {
    let authority = out.map(|_| authority(global)).transpose()?;
    out.map(check_unused).transpose()?;
    let token = client.admin().create_token(user, lifetime).await?;
    let delivered = match (out.zip(authority), global.plain()) {
        (Some((out, authority)), _) => write_token(out, &token, &authority),
        (None, OutputFormat::Json) => output::json(&json!({"token": token})),
        (None, OutputFormat::Table) => output::line(&token),
    };
    if delivered.is_err() {
        let id = UserToken::id_of(&token);
        if let Err(error) = client.admin().revoke_token(&id).await {
            output::stderr_line(&format!(
                "an unused token is left ({error}): run `isotherm token revoke {id}`"
            ));
        }
        return delivered;
    }
    match (out, global.plain()) {
        (Some(out), OutputFormat::Json) => {
            output::json(&json!({"user": user, "directory": out.to_string_lossy()}))
        }
        (Some(out), OutputFormat::Table) => {
            output::line(&format!("token of {user} in {}", out.display()))
        }
        (None, _) => Ok(()),
    }
}

fn check_unused(out: &Path) -> Result<(), Failure> {
    for path in [out.join("token"), out.join("ca.crt")] {
        if path.symlink_metadata().is_ok() {
            let why = format!("{} exists: name another directory with --out", path.display());
            return Err(Failure::new(CONDITION, why));
        }
    }
    Ok(())
}

fn write_token(out: &Path, token: &str, authority: &str) -> Result<(), Failure> {
    fs::create_dir_all(out)?;
    write_new(&out.join("ca.crt"), authority, 0o644)?;
    write_new(&out.join("token"), &format!("{token}\n"), 0o600)
}

pub async fn token(global: &Global, command: TokenCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        TokenCommand::Create { user, days, out } => {
            create_token(global, &client, &user, DAY * days, out.as_deref()).await
        }
        TokenCommand::Revoke { id } => Ok(client.admin().revoke_token(&id).await?),
        TokenCommand::List => {
            let tokens = client.admin().tokens().await?;
            let end = |token: &UserToken| humantime::format_rfc3339_seconds(token.expires);
            match global.format() {
                OutputFormat::Json => {
                    let token = |t: UserToken| json!({"id": t.id, "user": t.user, "expires": end(&t).to_string()});
                    output::json(&tokens.into_iter().map(token).collect())
                }
                OutputFormat::Table => {
                    let row = |t: UserToken| {
                        let is_valid = t.expires > SystemTime::now();
                        let end = end(&t).to_string();
                        vec![t.id, t.user, if is_valid { end } else { format!("{end}, expired") }]
                    };
                    output::table(
                        &["TOKEN", "USER", "VALID UNTIL"],
                        tokens.into_iter().map(row).collect(),
                    )
                }
            }
        }
    }
}

/// The certificate of the authority that this command trusts.
fn authority(global: &Global) -> Result<String, Failure> {
    let path = global.certs.as_deref().map(|dir: &Path| dir.join("ca.crt"));
    let path = path.ok_or_else(|| Failure::usage("a token needs a cluster with certificates"))?;
    fs::read_to_string(&path).map_err(|e| Failure::usage(format!("{}: {e}", path.display())))
}
