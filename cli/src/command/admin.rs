//! `status`, `range` and `config`.

use super::hot_keys::{hot_keys_json, show_hot_keys};
use super::node::show_nodes;
use super::transaction_waits::{show_waits, waits_json};
use super::{checksum, client, hot, long_work, operation, zones};
use crate::args::{ConfigCommand, Global, RangeCommand, RangeName};
use crate::failure::{Failure, NOT_FOUND, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ClientError, ClusterHealth, ErrorKind, RangeLocation, ReplicaCount};
use isotherm_console::json as console;
use isotherm_types::limits::{HOT_MAX, SETTING_BYTES_MAX};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId};
use serde_json::{Map, Value, json};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// How long `range split` waits until the meta service lists the new ranges. Nodes report them with their
/// next heartbeat.
const LISTED_WITHIN: Duration = Duration::from_secs(2);
const LISTED_POLL: Duration = Duration::from_millis(20);

pub async fn status(global: &Global) -> Result<(), Failure> {
    let client = client(global)?;
    let health = client.admin().health().await?;
    let (status, redundancy) = (&health.status, health.redundancy.as_ref());
    let healthy = status.is_healthy();
    match global.format() {
        OutputFormat::Json => {
            let mut report = console::status(&health);
            report["transaction_waits"] =
                health.waits.iter().map(|waits| waits_json(global, waits)).collect();
            output::json(&report)?;
        }
        OutputFormat::Table => {
            output::line(if healthy { "healthy" } else { "NOT HEALTHY" })?;
            for problem in &status.problems {
                output::line(&format!("  ! {problem}"))?;
            }
            for warning in &health.warnings {
                output::line(&format!("  warning: {warning}"))?;
            }
            let (total, unavailable, under) =
                (status.ranges_total, status.ranges_unavailable, status.ranges_under_replicated);
            output::line(&format!(
                "ranges: {total} total, {unavailable} unavailable, {under} under-replicated"
            ))?;
            if let Some(why) = &health.leaders {
                output::line(&format!("leaders: {why}"))?;
            }
            if let Some(line) = health.replicas.and_then(|count| replica_progress(count, total)) {
                output::line(&line)?;
            }
            let members: Vec<_> = status
                .meta_members
                .iter()
                .map(|m| {
                    let role = match redundancy {
                        _ if m.id == status.meta_leader => " (leads)",
                        Some(r) if r.members_not_voting.contains(&m.id) => " (does not vote)",
                        _ => "",
                    };
                    let zone = health
                        .member_zones
                        .get(&m.id)
                        .map(|zone| format!(" in zone {}", zones::shown(zone)));
                    format!("{} at {}{}{role}", m.id.get(), m.address, zone.unwrap_or_default())
                })
                .collect();
            output::line(&format!("meta: {}", members.join(", ")))?;
            if !health.clocks_ms.is_empty() {
                output::line(&format!("clocks: {}", clocks(&health)))?;
            }
            if let Some(redundancy) = redundancy {
                let nodes = output::count(redundancy.tolerated_node_failures as usize, "node");
                let members =
                    output::count(redundancy.tolerated_member_failures as usize, "meta member");
                output::line(&format!("survives the failure of: {nodes}, {members}"))?;
            }
            if let Some(survival) = &health.zones {
                output::line(&zones::survival_line(survival))?;
            }
            output::line("")?;
            show_nodes(&status.nodes)?;
            show_waits(global, &health.waits)?;
            long_work::show(&client).await?;
        }
    }
    if healthy { Ok(()) } else { Err(Failure::silent(UNHEALTHY)) }
}

/// The wall clock of each meta member.
fn clocks(health: &ClusterHealth) -> String {
    // The end of the year 9999, after which RFC 3339 has no times.
    const SHOWN_MS_MAX: u64 = 253_402_300_799_000;
    let shown = |id: NodeId| match health.clocks_ms.get(&id) {
        Some(&ms) => {
            let time = UNIX_EPOCH + Duration::from_millis(ms.min(SHOWN_MS_MAX));
            format!("{} shows {}", id.get(), humantime::format_rfc3339_seconds(time))
        }
        None => format!("{} is unknown", id.get()),
    };
    health.status.meta_members.iter().map(|m| shown(m.id)).collect::<Vec<_>>().join(", ")
}

/// `None` if all `ranges` have the configured number of replicas.
fn replica_progress(count: ReplicaCount, ranges: u64) -> Option<String> {
    let ReplicaCount { configured, target, ranges_done, to_add, to_remove, .. } = count;
    let mut parts = Vec::new();
    if target < configured {
        parts.push(format!("{configured} once there are as many nodes"));
    }
    if ranges_done < ranges {
        parts.push(format!(
            "{ranges_done} of {ranges} ranges done, {to_add} to add, {to_remove} to remove"
        ));
    }
    (!parts.is_empty()).then(|| format!("replicas: {target} per range; {}", parts.join("; ")))
}

fn range_json(global: &Global, range: &RangeLocation) -> Value {
    let d = &range.descriptor;
    let mut object = Map::new();
    object.insert("id".to_owned(), d.id.get().into());
    global.encoding().field(&mut object, "start", d.span.start());
    global.encoding().field(&mut object, "end", d.span.end());
    let epoch = json!({"version": d.epoch.version, "conf_ver": d.epoch.conf_ver});
    object.insert("epoch".to_owned(), epoch);
    object.insert("leader".to_owned(), range.leader.map(|n| n.get()).into());
    let replica = |r: &isotherm_types::ReplicaDescriptor| {
        let (role, live) = (r.role.to_string(), range.live_replicas.contains(&r.id));
        json!({"id": r.id.get(), "node": r.node.get(), "role": role, "live": live})
    };
    object.insert("replicas".to_owned(), d.replicas.iter().map(replica).collect());
    object.insert("load".to_owned(), console::load(&range.load));
    object.insert("size".to_owned(), range.size_bytes.into());
    object.into()
}

fn range_row(global: &Global, range: &RangeLocation) -> Vec<String> {
    let d = &range.descriptor;
    let bound = |key: &[u8], none: &str| {
        if key.is_empty() { none.to_owned() } else { global.encoding().show(key) }
    };
    let nodes: Vec<_> = d.replicas.iter().map(|r| r.node.to_string()).collect();
    vec![
        d.id.to_string(),
        bound(d.span.start(), "-inf"),
        bound(d.span.end(), "+inf"),
        d.epoch.to_string(),
        range.leader.map_or("-".to_owned(), |n| n.to_string()),
        nodes.join(","),
        format!("{}/{}", range.live_replicas.len(), d.replicas.len()),
        // The size is unknown until a leader reports it.
        match (range.leader, range.size_bytes) {
            (None, 0) => "-".to_owned(),
            (_, size) => output::bytes(size),
        },
        hot::cores(range.load.fast.cores),
    ]
}

const RANGE_HEADER: [&str; 9] =
    ["RANGE", "START", "END", "EPOCH", "LEADER", "REPLICAS", "LIVE", "SIZE", "CORES"];

fn show_ranges(global: &Global, ranges: &[RangeLocation]) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => output::json(&ranges.iter().map(|r| range_json(global, r)).collect()),
        OutputFormat::Table => {
            output::table(&RANGE_HEADER, ranges.iter().map(|r| range_row(global, r)).collect())
        }
    }
}

/// Prints those of `ranges` that have load or hot keys, in the order of `hot`.
async fn show_hot_ranges(
    global: &Global,
    client: &Client,
    mut ranges: Vec<RangeLocation>,
) -> Result<(), Failure> {
    let mut keys = match client.admin().hot_report(HOT_MAX as u32).await {
        Ok(report) => report.hot_keys,
        // Every client may list ranges, but only administrators see keys.
        Err(ClientError { kind: ErrorKind::Condition, .. }) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    keys.retain(|key| ranges.iter().any(|r| r.descriptor.id == key.range));
    let has_hot_keys = |r: &RangeLocation| keys.iter().any(|key| key.range == r.descriptor.id);
    ranges.retain(|r| r.load.fast.cores > 0.0 || has_hot_keys(r));
    ranges.sort_by(|a, b| b.load.fast.cores.total_cmp(&a.load.fast.cores));
    ranges.sort_by_cached_key(|r| !has_hot_keys(r));
    if global.format() == OutputFormat::Json {
        let with_keys = |range: &RangeLocation| {
            let mut object = range_json(global, range);
            object["hot_keys"] = hot_keys_json(global, &keys, range.descriptor.id);
            object
        };
        return output::json(&ranges.iter().map(with_keys).collect());
    }
    show_ranges(global, &ranges)?;
    show_hot_keys(global, &keys)
}

/// Parses a range id: `r7`, as tables show it, or `7`.
pub fn parse_id(text: &str) -> Option<RangeId> {
    text.strip_prefix('r').unwrap_or(text).parse().ok().map(RangeId)
}

/// Finds a range by its id (`r7` or `7`), or else by a key in it. Text that looks like an id is never used as
/// a key, so that a command cannot select an unintended range.
async fn find(
    global: &Global,
    client: &Client,
    name: &RangeName,
) -> Result<RangeLocation, Failure> {
    let by_key = async |key: &str| {
        Ok::<_, Failure>(client.admin().range_of_key(&global.encoding().parse(key)?).await?)
    };
    let text = match (&name.key, &name.id_or_key) {
        (Some(key), _) => return by_key(key).await,
        (None, Some(text)) => text,
        (None, None) => {
            return Err(Failure::usage("give a range by its id, or by a key in it with --key KEY"));
        }
    };
    if !is_number(text.strip_prefix('r').unwrap_or(text)) {
        return by_key(text).await;
    }
    let none = || {
        let why =
            format!("there is no range {text}; for the range of the key {text:?} use --key {text}");
        Failure::new(NOT_FOUND, why)
    };
    match client.admin().range(parse_id(text).ok_or_else(none)?).await {
        Err(ClientError { kind: ErrorKind::NotFound, .. }) => Err(none()),
        found => Ok(found?),
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_digit())
}

pub async fn range(global: &Global, command: RangeCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        RangeCommand::List { node, hot } => {
            let mut ranges = client.admin().ranges(&KeyRange::all()).await?;
            if let Some(node) = node {
                ranges.retain(|r| r.descriptor.replica_on(NodeId(node)).is_some());
            }
            if hot {
                return show_hot_ranges(global, &client, ranges).await;
            }
            show_ranges(global, &ranges)
        }
        RangeCommand::Show(name) => {
            let range = find(global, &client, &name).await?;
            match global.format() {
                OutputFormat::Json => output::json(&range_json(global, &range)),
                OutputFormat::Table => show_ranges(global, &[range]),
            }
        }
        RangeCommand::Split { key } => {
            let started = Instant::now();
            let pieces = client.admin().split(global.encoding().parse(&key)?).await?;
            let remaining = global.timeout().saturating_sub(started.elapsed());
            wait_until_listed(&client, &pieces, remaining.min(LISTED_WITHIN)).await;
            let as_location = |descriptor: RangeDescriptor| RangeLocation {
                live_replicas: descriptor.replicas.iter().map(|r| r.id).collect(),
                descriptor,
                leader: None,
                size_bytes: 0,
                load: isotherm_client::RangeLoad::default(),
            };
            let pieces: Vec<_> = pieces.into_iter().map(as_location).collect();
            show_ranges(global, &pieces)
        }
        RangeCommand::TransferLeader { id, to } => {
            let wrong = || Failure::usage(format!("{id:?} is not a range's id, such as r7"));
            let range = parse_id(&id).ok_or_else(wrong)?;
            client.admin().transfer_leader(range, NodeId(to)).await?;
            match global.format() {
                OutputFormat::Json => output::json(&json!({"range": range.get(), "leader": to})),
                OutputFormat::Table => output::line(&format!("{range} is led by n{to}")),
            }
        }
        RangeCommand::Move { id, from, to, within, wait } => {
            let wrong = || Failure::usage(format!("{id:?} is not a range's id, such as r7"));
            let range = parse_id(&id).ok_or_else(wrong)?;
            let (from, to) = (NodeId(from), NodeId(to));
            let admin = client.admin();
            let request = admin.move_range(range, from, to, within);
            operation::follow(global, &client, request, wait).await
        }
        RangeCommand::Merge { id, within, wait } => {
            let wrong = || Failure::usage(format!("{id:?} is not a range's id, such as r7"));
            let range = parse_id(&id).ok_or_else(wrong)?;
            let admin = client.admin();
            operation::follow(global, &client, admin.merge_ranges(range, within), wait).await
        }
        RangeCommand::Explain(name) => {
            let range = find(global, &client, &name).await?.descriptor.id;
            hot::explain(global, &client, range).await
        }
        RangeCommand::Checksum { all: true, .. } => checksum::all(global, &client).await,
        RangeCommand::Checksum { name, .. } => {
            checksum::one(global, &client, find(global, &client, &name).await?.descriptor.id).await
        }
    }
}

/// Waits until the meta service lists the ranges of a split, so that the next command finds them.
async fn wait_until_listed(client: &Client, pieces: &[RangeDescriptor], limit: Duration) {
    let listed = async {
        for piece in pieces {
            let is_known =
                |range: &RangeLocation| range.descriptor.epoch.version >= piece.epoch.version;
            while !client.admin().range(piece.id).await.as_ref().is_ok_and(is_known) {
                tokio::time::sleep(LISTED_POLL).await;
            }
        }
    };
    // A timeout is not an error, because the split itself has succeeded.
    let _ = tokio::time::timeout(limit, listed).await;
}

pub async fn config(global: &Global, command: ConfigCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        ConfigCommand::Show => {
            // Users and tokens have commands of their own.
            let settings = client.admin().settings_without_users().await?;
            match global.format() {
                OutputFormat::Json => {
                    let all: Map<String, Value> =
                        settings.into_iter().map(|s| (s.name, s.value.into())).collect();
                    output::json(&all.into())
                }
                OutputFormat::Table => {
                    let row = |mut s: isotherm_client::Setting| {
                        // Every row is as wide as the longest value. JSON has all of it.
                        if s.value.len() > SETTING_BYTES_MAX {
                            s.value.truncate(s.value.floor_char_boundary(SETTING_BYTES_MAX));
                            s.value.push('…');
                        }
                        vec![s.name, s.value, s.default_value, s.help]
                    };
                    let rows = settings.into_iter().map(row).collect();
                    output::table(&["SETTING", "VALUE", "DEFAULT", "MEANING"], rows)
                }
            }
        }
        ConfigCommand::Set { name, value } => Ok(client.admin().set_setting(&name, &value).await?),
    }
}
