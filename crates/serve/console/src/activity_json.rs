//! Latencies, events and the diagnosis as JSON. Keys are hexadecimal.

use crate::json::{hot_prefixes, rounded};
use isotherm_client::{
    ActivityColumn, ActivityHistory, ClusterEvent, Diagnosis, Figures, Finding, Latency, NodeId,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A time is null if there was nothing to measure.
fn figures(of: &Figures) -> Value {
    let latency = |latency: &Latency| {
        let time = |ms| (latency.rate > 0.0).then(|| rounded(ms));
        json!({"rate": rounded(latency.rate), "p50_ms": time(latency.p50_ms), "p99_ms": time(latency.p99_ms)})
    };
    json!({
        "reads": latency(&of.reads),
        "writes": latency(&of.writes),
        "queries": latency(&of.queries),
        "errors": rounded(of.errors),
        "refusals": rounded(of.refusals),
        "waiting": rounded(of.waiting),
        "sync_ms": (of.sync_ms > 0.0).then(|| rounded(of.sync_ms)),
        "cores": rounded(of.cores),
        "memory_bytes": of.memory_bytes as u64,
        "disk_used_bytes": of.disk_used_bytes as u64,
        "disk_free_bytes": of.disk_free_bytes as u64,
        "data_dir_bytes": (of.data_dir_bytes > 0.0).then_some(of.data_dir_bytes as u64),
    })
}

fn nodes(nodes: &BTreeMap<NodeId, Figures>) -> Value {
    let with_id = |(node, of): (&NodeId, &Figures)| {
        let mut object = figures(of);
        object["id"] = node.get().into();
        object
    };
    nodes.iter().map(with_id).collect()
}

/// What takes most of the time now. `with_key` adds the key of a finding to its object.
pub fn diagnosis(diagnosis: &Diagnosis, with_key: impl Fn(&mut Value, &[u8])) -> Value {
    let finding = |finding: &Finding| {
        let mut object = json!({
            "cause": finding.cause,
            "what": finding.what,
            "remedy": finding.remedy,
            "node": finding.node.map(NodeId::get),
            "range": finding.range.map(|range| range.get()),
        });
        finding.key.iter().for_each(|key| with_key(&mut object, key));
        object
    };
    json!({
        "findings": diagnosis.findings.iter().map(finding).collect::<Vec<_>>(),
        "cluster": figures(&diagnosis.cluster),
        "nodes": nodes(&diagnosis.nodes),
    })
}

/// The text of a history. It is written column by column: as one tree, that of a large cluster would take hundreds of MB.
pub(crate) fn history(history: &ActivityHistory) -> String {
    let column = |column: &ActivityColumn| {
        let object = json!({
            "ends_ms": column.ends_ms,
            "seconds": column.seconds,
            "cluster": figures(&column.cluster),
            "nodes": nodes(&column.nodes),
            "hot": hot_prefixes(column),
        });
        object.to_string()
    };
    let event = |event: &ClusterEvent| json!({"at_ms": event.at_ms, "kind": event.kind, "node": event.node.map(NodeId::get), "text": event.text});
    let events: Value = history.events.iter().map(event).collect();
    let columns = history.columns.iter().map(column).collect::<Vec<_>>().join(",");
    format!(r#"{{"columns":[{columns}],"events":{events}}}"#)
}
