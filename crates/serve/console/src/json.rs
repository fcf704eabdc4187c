//! The state of a cluster as JSON. Keys are hexadecimal, so that their order is that of the texts.

use isotherm_client::aggregate::{Figure, GroupResult};
use isotherm_client::{
    ActivityColumn, ActivityHistory, ClusterHealth, Decision, HotKey, HotPrefix, Index, LoadEvent,
    LoadHistory, NodeStatus, Operation, QueryList, RangeIndex, RangeLoad, RangeLocation, Rates,
    Rule, Setting, SpanLoad, StatementList, ZoneSurvival,
};
use isotherm_types::labels::zone_of;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use serde_json::{Value, json};

/// A 64-bit timestamp or id: a string of digits, because common parsers round numbers above 2⁵³.
pub fn digits(number: u64) -> Value {
    number.to_string().into()
}

/// A key.
pub fn key(key: &[u8]) -> String {
    hex::encode(key)
}

/// The running queries, and the nodes whose queries may be missing.
pub fn queries(list: &QueryList) -> Value {
    let queries = list.queries.iter().map(|query| {
        json!({
            "id": query.id.to_string(),
            "user": query.user,
            "text": query.text,
            "age_ms": query.age.as_millis() as u64,
            "nodes": query.nodes.iter().map(|node| node.get()).collect::<Value>(),
        })
    });
    let missing = list.missing.iter().map(|(node, why)| json!({"node": node.get(), "why": why}));
    json!({"queries": queries.collect::<Value>(), "missing": missing.collect::<Value>()})
}

/// The costs of statements, and the nodes whose statements are missing.
pub(crate) fn statements(list: &StatementList) -> Value {
    let statements = list.statements.iter().map(|cost| {
        json!({
            "user": cost.user,
            "text": cost.text,
            "runs": cost.runs,
            "total_ms": cost.total.as_micros() as f64 / 1000.0,
            "longest_ms": cost.longest.as_micros() as f64 / 1000.0,
            "rows_read": cost.rows_read,
        })
    });
    let missing = list.missing.iter().map(|(node, why)| json!({"node": node.get(), "why": why}));
    json!({"statements": statements.collect::<Value>(), "missing": missing.collect::<Value>()})
}

/// The state of the whole cluster.
pub fn status(health: &ClusterHealth) -> Value {
    let (status, redundancy) = (&health.status, health.redundancy.as_ref());
    let votes = |id| redundancy.map(|r| !r.members_not_voting.contains(&id));
    let members = status.meta_members.iter();
    let survival = |of: &ZoneSurvival| json!({"survives": of.survives, "critical": of.critical});
    let zones = health.zones.as_ref();
    let zones = zones.map(|z| json!({"ranges": survival(&z.ranges), "meta": survival(&z.meta)}));
    json!({
        "healthy": status.is_healthy(),
        "problems": status.problems,
        "warnings": health.warnings,
        "cluster_id": digits(status.cluster_id.get()),
        "bootstrapped": status.bootstrapped,
        "meta": {
            "leader": status.meta_leader.get(),
            "members": members
                .map(|m| json!({
                    "id": m.id.get(),
                    "address": m.address,
                    "zone": health.member_zones.get(&m.id),
                    "votes": votes(m.id),
                    "clock_ms": health.clocks_ms.get(&m.id),
                }))
                .collect::<Vec<_>>(),
        },
        "nodes": status.nodes.iter().map(node).collect::<Vec<_>>(),
        "ranges": {
            "total": status.ranges_total,
            "unavailable": status.ranges_unavailable,
            "under_replicated": status.ranges_under_replicated,
            "replicas_catching_up": redundancy.map(|r| r.replicas_catching_up),
        },
        "replicas": health.replicas.map(|count| json!({
            "configured": count.configured,
            "target": count.target,
            "ranges_done": count.ranges_done,
            "to_add": count.to_add,
            "to_remove": count.to_remove,
        })),
        "zones": zones,
        "leaders": health.leaders,
        "tolerated_failures": {
            "nodes": redundancy.map(|r| r.tolerated_node_failures),
            "meta_members": redundancy.map(|r| r.tolerated_member_failures),
        },
    })
}

/// A node.
pub fn node(node: &NodeStatus) -> Value {
    json!({
        "id": node.id.get(),
        "address": node.address,
        "http_address": node.http_address,
        "state": node.state.as_str(),
        "ranges": node.replicas,
        "leaders": node.leaders,
        "intent": node.intent.as_str(),
        "load": node.load,
        "capacity_cores": node.capacity_cores,
        "labels": node.labels,
        "zone": zone_of(&node.labels),
        "last_heartbeat_ms": node.last_heartbeat.as_millis() as u64,
        "disk": {"total_bytes": node.disk_total_bytes, "free_bytes": node.disk_free_bytes},
        "version": node.version,
    })
}

fn rates(rates: &Rates) -> Value {
    json!({
        "reads": rates.reads,
        "writes": rates.writes,
        "bytes": rates.bytes,
        "appends": rates.appends,
        "cores": rates.cores,
    })
}

/// The load of a range: its rates over one second, and over ten seconds as `over_10s`.
pub fn load(load: &RangeLoad) -> Value {
    let mut object = rates(&load.fast);
    object["over_10s"] = rates(&load.slow);
    object
}

/// The demand for a hot key, and what the cluster does about it. The caller adds the key, in its own encoding.
pub fn demand(hot: &HotKey) -> Value {
    json!({
        "reads": hot.reads,
        "requests": hot.requests,
        "action": "reads are shared through all nodes",
    })
}

/// The hot keys that are in `range`, as JSON.
pub fn hot_keys(all: &[HotKey], range: RangeId) -> Value {
    let with_key = |hot: &HotKey| {
        let mut object = demand(hot);
        object["key"] = key(&hot.key).into();
        object
    };
    all.iter().filter(|hot| hot.range == range).map(with_key).collect()
}

/// A decision of the scheduler.
pub fn decision(decision: &Decision) -> Value {
    json!({
        "rule": decision.rule.as_ref().map_or("", Rule::as_str),
        "action": decision.action,
        "reason": decision.reason,
        "age_ms": decision.age.as_millis() as u64,
        "outcome": decision.outcome,
    })
}

/// A move or a merge.
pub fn operation(o: &Operation) -> Value {
    let place = |(node, replica): (NodeId, ReplicaId)| {
        (node.get() != 0).then(|| json!({"node": node.get(), "replica": replica.get()}))
    };
    json!({
        "id": o.id,
        "kind": o.kind.as_str(),
        "range": o.range.get(),
        "right": o.right.map(|right| right.get()),
        "from": place(o.from),
        "to": place(o.to),
        "state": o.state.as_str(),
        "reason": o.reason,
        "step": o.step,
        "started_ms": o.started_ms,
        "ended_ms": (o.ended_ms > 0).then_some(o.ended_ms),
        "deadline_ms": o.deadline_ms,
    })
}

/// A range.
pub fn range(range: &RangeLocation) -> Value {
    let d = &range.descriptor;
    let replicas = d.replicas.iter().map(|replica| {
        let is_live = range.live_replicas.contains(&replica.id);
        json!({"node": replica.node.get(), "live": is_live})
    });
    json!({
        "id": d.id.get(),
        "start": key(d.span.start()),
        "end": key(d.span.end()),
        "leader": range.leader.map(|node| node.get()),
        "replicas": replicas.collect::<Vec<_>>(),
        "size": range.size_bytes,
        "load": load(&range.load),
    })
}

/// An index, with its state in all ranges.
pub fn index(index: &Index, ranges: &[RangeIndex]) -> Value {
    json!({
        "name": index.name,
        "from": key(index.span.start()),
        "to": key(index.span.end()),
        "functions": index.functions,
        "value": index.value,
        "group_by": index.group_by,
        "state": RangeIndex::summary(ranges),
        "ranges": ranges.len(),
        "rows": ranges.iter().map(|range| range.rows).sum::<u64>(),
        "bytes": ranges.iter().map(|range| range.bytes).sum::<u64>(),
    })
}

/// A group of an aggregate. Its results are pairs of a function and exact digits.
pub fn group(group: &GroupResult) -> Value {
    let results = group.figures.iter().map(|(function, figure)| match figure {
        Figure::None => json!([function.to_string(), null]),
        Figure::Number(digits) => json!([function.to_string(), digits]),
        Figure::Special(name) => json!([function.to_string(), name]),
    });
    json!({"name": group.name.as_deref().map(key), "rows": group.rows, "results": results.collect::<Vec<_>>()})
}

/// A setting.
pub fn setting(setting: &Setting) -> Value {
    json!({
        "name": setting.name,
        "value": setting.value,
        "default": setting.default_value,
        "help": setting.help,
    })
}

/// The load of all keys over time. Each column has one list per number, with one item per span, and the hot
/// prefixes that `activity` has for its time.
pub fn load_history(history: &LoadHistory, activity: &ActivityHistory) -> Value {
    let columns = history.columns.iter().map(|column| {
        let measured = activity.columns.iter().rfind(|measured| measured.ends_ms == column.ends_ms);
        let list = |of: fn(&SpanLoad) -> f32| column.spans.iter().map(of).collect::<Vec<_>>();
        json!({
            "ends_ms": column.ends_ms,
            "seconds": column.seconds,
            "starts": column.spans.iter().map(|s| key(&s.start)).collect::<Vec<_>>(),
            "reads": list(|span| span.reads),
            "writes": list(|span| span.writes),
            "bytes": list(|span| span.bytes),
            "cores": list(|span| span.cores),
            "hot": measured.map_or(json!([]), hot_prefixes),
        })
    });
    let event = |event: &LoadEvent| {
        json!({
            "at_ms": event.at_ms,
            "range": event.range.get(),
            "key": key(&event.key),
            "action": event.action,
            "reason": event.reason,
            "failure": event.failure,
        })
    };
    json!({
        "columns": columns.collect::<Vec<_>>(),
        "events": history.events.iter().map(event).collect::<Vec<_>>(),
    })
}

/// With three decimals, which keeps a long history short.
pub(crate) fn rounded(number: f32) -> f64 {
    (f64::from(number) * 1000.0).round() / 1000.0
}

/// The hot prefixes of one interval.
pub(crate) fn hot_prefixes(column: &ActivityColumn) -> Value {
    let prefix = |hot: &HotPrefix| {
        json!({
            "range": hot.range.get(),
            "prefix": key(&hot.prefix),
            "is_key": hot.is_key,
            "share": rounded(hot.share),
            "cores": rounded(hot.cores),
        })
    };
    column.hot.iter().map(prefix).collect()
}
