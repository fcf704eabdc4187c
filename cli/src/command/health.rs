//! `health`: the links and disks of all members and nodes.

use super::client;
use crate::args::Global;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_client::ProcessHealth;
use isotherm_types::NodeId;
use serde_json::{Value, json};
use std::time::Duration;

pub async fn run(global: &Global) -> Result<(), Failure> {
    let client = client(global)?;
    let view = client.admin().health_view().await?;
    match global.format() {
        OutputFormat::Json => {
            let objects = |all: &[ProcessHealth]| all.iter().map(object).collect::<Vec<_>>();
            output::json(&json!({"members": objects(&view.members), "nodes": objects(&view.nodes)}))
        }
        OutputFormat::Table => {
            let members = view.members.iter().map(|member| row(member, "member "));
            let nodes = view.nodes.iter().map(|node| row(node, "n"));
            output::table(
                &["PROCESS", "VERDICT", "SYNC", "ROUND TRIPS"],
                members.chain(nodes).collect(),
            )
        }
    }
}

fn verdict(process: &ProcessHealth) -> &str {
    let unimpaired = if process.sync.is_some() { "ok" } else { "no-report" };
    process.impairment.as_deref().unwrap_or(unimpaired)
}

fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}

fn object(process: &ProcessHealth) -> Value {
    let links: Vec<_> = process
        .links
        .iter()
        .map(|(peer, trip)| json!({"peer": peer.get(), "round_trip_ms": trip.map(millis)}))
        .collect();
    json!({
        "id": process.id.get(), "verdict": verdict(process), "sync_ms": process.sync.map(millis),
        "lag_ms": process.lag.map(millis), "links": links,
    })
}

/// `prefix` stands before the ids of the process and its peers.
fn row(process: &ProcessHealth, prefix: &str) -> Vec<String> {
    let name = |id: NodeId| format!("{prefix}{}", id.get());
    let links: Vec<_> = process
        .links
        .iter()
        .map(|(peer, trip)| format!("{}: {}", name(*peer), time_or(*trip, "no answer")))
        .collect();
    vec![
        name(process.id),
        verdict(process).to_owned(),
        time_or(process.sync, "-"),
        links.join(", "),
    ]
}

fn time_or(time: Option<Duration>, missing: &str) -> String {
    time.map_or_else(|| missing.to_owned(), |time| format!("{:.1} ms", millis(time)))
}
