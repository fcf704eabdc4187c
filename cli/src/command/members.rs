//! `meta list`, `add`, `remove`, `replace` and `transfer-leader`: the members of the meta service.

use super::{client, zones};
use crate::args::{Global, MetaAdmin};
use crate::failure::{CONDITION, Failure};
use crate::output::{self, OutputFormat};
use isotherm_client::{Admin, ErrorKind, MetaMember};
use isotherm_types::NodeId;
use serde_json::json;
use std::time::Duration;

/// Time that a new member has to start, before the command says how to start it.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a change is waited for without `--timeout`.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(600);

pub async fn run(global: &Global, command: MetaAdmin) -> Result<(), Failure> {
    let client = client(global)?;
    let admin = client.admin();
    let (id, stays, waits) = match command {
        MetaAdmin::List => return show(global.format(), &admin.meta_members().await?),
        MetaAdmin::TransferLeader { id } => return transfer(&admin, global.format(), id).await,
        MetaAdmin::Add(new) => {
            admin.add_meta_member(NodeId(new.member.0), &new.member.1).await?;
            (new.member.0, true, new.wait)
        }
        MetaAdmin::Remove { id } => {
            admin.remove_meta_member(NodeId(id)).await?;
            (id, false, false)
        }
        MetaAdmin::Replace { old, new } => {
            admin.replace_meta_member(NodeId(old), NodeId(new.member.0), &new.member.1).await?;
            (new.member.0, true, new.wait)
        }
    };
    let members = wait(&admin, global.timeout.unwrap_or(CHANGE_TIMEOUT), waits).await?;
    if members.iter().any(|member| member.id.get() == id) != stays {
        return Err(Failure::new(CONDITION, "another command has cancelled the change"));
    }
    zones::warn_of_members(&members);
    show(global.plain(), &members)
}

async fn transfer(admin: &Admin<'_>, format: OutputFormat, to: u64) -> Result<(), Failure> {
    admin.transfer_meta_leader(NodeId(to)).await?;
    match format {
        OutputFormat::Json => output::json(&json!({"leader": to})),
        OutputFormat::Table => output::line(&format!("the meta service is led by member {to}")),
    }
}

/// Waits for the change; for a member that does not run only if it `waits`.
async fn wait(admin: &Admin<'_>, limit: Duration, waits: bool) -> Result<Vec<MetaMember>, Failure> {
    match admin.wait_for_meta_members(limit.min(START_TIMEOUT)).await {
        Err(error) if error.kind == ErrorKind::Indeterminate => output::stderr_line(&error.message),
        done => return Ok(done?),
    }
    let members = admin.meta_members().await?;
    if let Some(new) = members.iter().find(|member| member.is_joining && !member.is_reachable) {
        let join: Vec<_> =
            members.iter().map(|m| format!("{}={}", m.id.get(), m.address)).collect();
        output::stderr_line(&format!(
            "start it with an empty directory: isotherm meta --id {} --join {} --listen IP:PORT --data-dir DIR",
            new.id.get(),
            join.join(",")
        ));
        if !waits {
            return Ok(members);
        }
    }
    Ok(admin.wait_for_meta_members(limit.saturating_sub(START_TIMEOUT)).await?)
}

fn state(member: &MetaMember) -> &'static str {
    match (member.is_joining, member.is_leaving) {
        (true, _) => "joining",
        (_, true) => "leaving",
        _ => "voter",
    }
}

fn show(format: OutputFormat, members: &[MetaMember]) -> Result<(), Failure> {
    match format {
        OutputFormat::Json => {
            let object = |m: &MetaMember| {
                json!({
                    "id": m.id.get(), "address": m.address, "state": state(m), "leader": m.is_leader,
                    "reachable": m.is_reachable, "problem": m.problem, "zone": m.zone,
                })
            };
            output::json(&members.iter().map(object).collect())
        }
        OutputFormat::Table => {
            let row = |m: &MetaMember| {
                let role = if m.is_leader { "leads" } else { "follows" };
                let health = m.problem.as_deref().unwrap_or(role);
                vec![
                    m.id.get().to_string(),
                    m.address.clone(),
                    state(m).to_owned(),
                    health.to_owned(),
                ]
            };
            zones::table(
                &["MEMBER", "ADDRESS", "STATE", "HEALTH"],
                members.iter().map(|m| (row(m), m.zone.as_deref())).collect(),
            )
        }
    }
}
