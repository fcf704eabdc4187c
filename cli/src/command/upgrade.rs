//! `upgrade`: the versions of the processes and of the cluster, and the step that finalizes an upgrade.

use super::client;
use crate::args::{Global, UpgradeCommand};
use crate::failure::{CONDITION, Failure};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ErrorKind, ProcessVersion, UpgradeStatus};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Interval at which `finalize` polls the replicas that have yet to follow.
const POLL: Duration = Duration::from_millis(200);

pub async fn run(global: &Global, command: UpgradeCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        UpgradeCommand::Status => show(global, &client.admin().upgrade_status().await?),
        UpgradeCommand::Finalize => finalize(global, &client).await,
    }
}

fn process_json(process: &ProcessVersion) -> Value {
    json!({
        "kind": process.kind.as_str(),
        "id": process.id.get(),
        "address": process.address,
        "software": process.software,
        "supports": process.supports.map(|version| version.0),
    })
}

/// The name of a process for humans, such as `node 3`.
pub fn name(process: &ProcessVersion) -> String {
    format!("{} {}", process.kind, process.id.get())
}

/// The state of the upgrade and the next step of the operator.
fn advice(status: &UpgradeStatus) -> String {
    let (current, target) = (status.cluster_version, status.supported_by_all);
    let newest = status.processes.iter().filter_map(|p| p.supports).max().unwrap_or(current);
    if !status.blockers.is_empty() {
        return format!("not ready: {}", status.blockers.join("; "));
    }
    if target > current {
        return format!(
            "ready: `isotherm upgrade finalize` raises the cluster to version {target}; until then every \
             process can go back to the older software"
        );
    }
    let behind: Vec<_> = status
        .processes
        .iter()
        .filter(|p| p.supports.is_some_and(|version| version < newest))
        .map(name)
        .collect();
    if behind.is_empty() {
        return format!(
            "up to date: every process supports version {current}, and the cluster uses it"
        );
    }
    format!("under way: restart with the newer software: {}", behind.join(", "))
}

fn show(global: &Global, status: &UpgradeStatus) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => output::json(&json!({
            "cluster_version": status.cluster_version.0,
            "supported_by_all": status.supported_by_all.0,
            "replicas_behind": status.replicas_behind,
            "blockers": status.blockers,
            "can_finalize": status.blockers.is_empty()
                && status.supported_by_all > status.cluster_version,
            "processes": status.processes.iter().map(process_json).collect::<Vec<_>>(),
        })),
        OutputFormat::Table => {
            output::line(&format!("cluster version {}", status.cluster_version))?;
            output::line(&advice(status))?;
            let row = |p: &ProcessVersion| {
                vec![
                    name(p),
                    p.address.clone(),
                    if p.software.is_empty() { "-".to_owned() } else { p.software.clone() },
                    p.supports.map_or("no answer".to_owned(), |version| version.to_string()),
                ]
            };
            let rows = status.processes.iter().map(row).collect();
            output::table(&["PROCESS", "ADDRESS", "SOFTWARE", "SUPPORTS"], rows)
        }
    }
}

/// Raises the cluster version and waits, within the time limit, until every replica has adopted it.
async fn finalize(global: &Global, client: &Client) -> Result<(), Failure> {
    let admin = client.admin();
    let before = admin.upgrade_status().await?.cluster_version;
    let version = admin.finalize_upgrade().await?;
    let deadline = Instant::now() + global.timeout();
    let behind = loop {
        let status = match admin.upgrade_status().await {
            Ok(status) => Some(status),
            Err(error) if error.kind == ErrorKind::Unavailable => None,
            Err(error) => return Err(error.into()),
        };
        match status {
            Some(status) if status.replicas_behind == 0 => break 0,
            Some(status) if Instant::now() > deadline => break status.replicas_behind,
            None if Instant::now() > deadline => {
                let why = "the cluster version was raised, but the meta service does not report whether \
                           all replicas have adopted it: see `isotherm upgrade status`";
                return Err(Failure::new(CONDITION, why));
            }
            _ => tokio::time::sleep(POLL).await,
        }
    };
    match global.plain() {
        OutputFormat::Json => output::json(&json!({
            "from": before.0, "cluster_version": version.0, "replicas_behind": behind,
        })),
        OutputFormat::Table if before == version => {
            output::line(&format!("nothing to do: the cluster is at version {version}"))
        }
        OutputFormat::Table if behind > 0 => output::line(&format!(
            "the cluster is at version {version}; {behind} replicas have not adopted it yet"
        )),
        OutputFormat::Table => output::line(&format!("the cluster is at version {version}")),
    }
}
