//! Outages that can be foreseen: credentials that expire, and disks that fill up or fail.

use crate::problems::names;
use crate::registry::{Heartbeat, View};
use crate::state::{Entry, Kind, MetaState, NodeIntent};
use isotherm_types::NodeId;
use isotherm_types::limits::REPAIRED_FILES_MAX;

const HOUR_SECS: u64 = 60 * 60;
const DAY_SECS: u64 = 24 * HOUR_SECS;
/// These three limits are also those of the alerts (`scripts/monitoring.py`).
const EXPIRY_NOTICE_SECS: u64 = 14 * DAY_SECS;
const FULL_NOTICE_SECS: u64 = 7 * DAY_SECS;
const DAMAGED_FILES_NOTICE: u64 = 3;
/// Most tokens, processes or disks that a warning names.
const NAMED_MAX: usize = 5;

/// A valid token. Their order is that of their ends.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TokenEnd {
    /// In seconds since 1970.
    pub expires: u64,
    id: String,
    user: String,
}

/// The valid tokens that expire before `before`, the first one first.
pub(crate) fn token_ends(state: &MetaState, now: u64, before: u64) -> Vec<TokenEnd> {
    let end = |name: &str, entry: &Entry| match entry {
        Entry::Token { user, expires, .. } if now < *expires && *expires < before => {
            let id = name.strip_prefix(Kind::Token.prefix())?.to_owned();
            Some(TokenEnd { expires: *expires, id, user: user.clone() })
        }
        _ => None,
    };
    let tokens = state.catalog().of_kind(Kind::Token);
    let mut ends: Vec<_> = tokens.filter_map(|(name, entry)| end(name, entry)).collect();
    ends.sort();
    ends
}

/// The warnings at the Unix time `now`. `members`: when their certificates expire.
pub(crate) fn outlook(view: &View<'_>, members: &[(NodeId, u64)], now: u64) -> Vec<String> {
    let state = &view.state;
    let present =
        state.nodes().keys().filter(|id| state.intent(**id) != NodeIntent::Decommissioned);
    let nodes: Vec<_> =
        present.filter_map(|id| Some((*id, view.reports.nodes.heartbeat(*id)?.1))).collect();
    let address = |id: NodeId| &state.nodes()[&id].details.address;
    let tokens = tokens(&token_ends(state, now, now + EXPIRY_NOTICE_SECS), now);
    let failing = nodes.iter().filter_map(|(id, node)| failing_disk(*id, address(*id), node));
    let others = [tokens, certificates(&nodes, members, now), filling_disks(&nodes)];
    others.into_iter().flatten().chain(failing.take(NAMED_MAX)).collect()
}

/// Rounds down, so that an operator does not act too late.
fn time_left(secs: u64) -> String {
    match secs {
        0..HOUR_SECS => format!("{} min", secs / 60),
        _ if secs < 2 * DAY_SECS => format!("{} h", secs / HOUR_SECS),
        _ => format!("{} days", secs / DAY_SECS),
    }
}

/// The first ones of `all`, or `None` if there are none.
fn listed(all: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let count = all.len() as u64;
    (count > 0).then(|| names(&all.take(NAMED_MAX).collect::<Vec<_>>(), count))
}

fn tokens(ends: &[TokenEnd], now: u64) -> Option<String> {
    let describe = |end: &TokenEnd| {
        format!("{} of user {} in {}", end.id, end.user, time_left(end.expires - now))
    };
    Some(format!(
        "tokens expire soon, and their programs will be refused: {}; give those a new one from \
         `isotherm token create USER`, and then run `isotherm token revoke ID`",
        listed(ends.iter().map(describe))?
    ))
}

fn certificates(
    nodes: &[(NodeId, Heartbeat)],
    members: &[(NodeId, u64)],
    now: u64,
) -> Option<String> {
    let nodes = nodes.iter().map(|(id, node)| (node.certificate_until, format!("node {id}")));
    let members = members.iter().map(|(id, until)| (*until, format!("meta member {}", id.get())));
    let mut ends: Vec<_> = nodes.chain(members).collect();
    ends.retain(|(until, _)| (1..now + EXPIRY_NOTICE_SECS).contains(until));
    ends.sort();
    let describe = |(until, process): &(u64, String)| match until.checked_sub(now) {
        Some(left) => format!("that of {process} in {}", time_left(left)),
        None => format!("that of {process} has expired"),
    };
    Some(format!(
        "certificates or their authority expire soon, and then nothing can connect: {}; renew them with \
         `isotherm cert create-node`, and check with `isotherm cert reload`",
        listed(ends.iter().map(describe))?
    ))
}

fn filling_disks(nodes: &[(NodeId, Heartbeat)]) -> Option<String> {
    let left = |(id, node): &(NodeId, Heartbeat)| {
        let secs = node.disk_free_bytes as f64 / node.disk_growth_bytes_per_second;
        (0.0..FULL_NOTICE_SECS as f64).contains(&secs).then_some((secs as u64, *id))
    };
    let mut filling: Vec<_> = nodes.iter().filter_map(left).collect();
    filling.sort();
    let describe =
        |(secs, id): &(u64, NodeId)| format!("that of node {id} in {}", time_left(*secs));
    Some(format!(
        "disks will be full at their present growth: {}; enlarge them, delete keys, or add a node with \
         `isotherm node --data-dir DIR --meta HOST:PORT`",
        listed(filling.iter().map(describe))?
    ))
}

fn failing_disk(id: NodeId, address: &str, node: &Heartbeat) -> Option<String> {
    let count = node.damaged_files;
    let repairs = match count > REPAIRED_FILES_MAX as u64 {
        true => "it no longer repairs them",
        false => "it will soon stop repairing them",
    };
    (count >= DAMAGED_FILES_NOTICE).then(|| {
        format!(
            "the disk of node {id} ({address}) is failing: {count} of its files were damaged within a day, and \
             {repairs}; add a node with another disk, and run `isotherm node decommission {id}`"
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn disk_is_announced_a_week_before_it_is_full() {
        let node = |id, days: u64, growth| {
            let disk_free_bytes = days * DAY_SECS * 1000;
            let node = Heartbeat { disk_free_bytes, ..Heartbeat::default() };
            (NodeId(id), Heartbeat { disk_growth_bytes_per_second: growth, ..node })
        };
        assert_eq!(filling_disks(&[node(1, 8, 1000.0), node(2, 1, 0.0), node(3, 0, 0.0)]), None);
        let warning = filling_disks(&[node(1, 6, 1000.0), node(2, 1, 2000.0)]).unwrap();
        assert!(
            warning.contains(": that of node n2 in 12 h, that of node n1 in 6 days;"),
            "{warning}"
        );
    }

    #[test]
    fn certificate_is_announced_two_weeks_before_it_expires() {
        let now = 100 * DAY_SECS;
        let node = |id, certificate_until| {
            (NodeId(id), Heartbeat { certificate_until, ..Heartbeat::default() })
        };
        let nodes = [node(1, 0), node(2, now + 15 * DAY_SECS), node(3, now - 1)];
        assert_eq!(certificates(&nodes[..2], &[(NodeId(1), 0)], now), None);
        let warning = certificates(&nodes, &[(NodeId(1), now + 13 * DAY_SECS)], now).unwrap();
        let expected = ": that of node n3 has expired, that of meta member 1 in 13 days;";
        assert!(warning.contains(expected), "{warning}");
    }

    #[test]
    fn repeated_damage_names_the_disk() {
        let warning = |damaged_files| {
            failing_disk(
                NodeId(2),
                "db2:7410",
                &Heartbeat { damaged_files, ..Heartbeat::default() },
            )
        };
        assert_eq!(warning(2), None);
        assert!(warning(3).unwrap().starts_with("the disk of node n2 (db2:7410) is failing"));
        assert!(warning(11).unwrap().contains("no longer repairs"));
    }
}
