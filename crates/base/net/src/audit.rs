//! The audit log: who did what, as one line of JSON for each event.
//!
//! Events wait here until `isotherm_telemetry` writes them, so that no request waits for a disk. Each kind has its own
//! queue and its own file: a client that causes many refusals cannot displace the record of a changed right. Within a
//! queue, a user takes at most half of what the others leave.

use crate::Peer;
use crate::metrics as names;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

/// Most bytes of waiting events of one kind. Further ones are dropped and counted.
const QUEUE_BYTES_MAX: usize = 2 << 20;
/// Most waiting summaries. A user has one for reads and one for writes.
const SUMMARIES_MAX: usize = 4096;
/// Longest text in an event, in bytes. Clients choose some of them.
const TEXT_BYTES_MAX: usize = 512;
/// Longest key in an event, in bytes.
const KEY_BYTES_MAX: usize = 128;

static QUEUES: [Mutex<Queue>; AuditKind::ALL.len()] = [const { Mutex::new(Queue::new()) }; _];

/// The waiting events of one kind.
struct Queue {
    lines: String,
    /// The bytes of `lines` by user; `None`: all unknown clients.
    bytes: BTreeMap<Option<Arc<str>>, usize>,
    /// By user and access.
    summaries: BTreeMap<(Arc<str>, &'static str), Summary>,
}

/// Uses of keys that found no room. Without it, a client could hide a read behind many others.
struct Summary {
    peer: Peer,
    count: u64,
    from: Vec<u8>,
    /// Empty: the end of all keys.
    to: Vec<u8>,
}

impl Queue {
    const fn new() -> Self {
        Self { lines: String::new(), bytes: BTreeMap::new(), summaries: BTreeMap::new() }
    }

    fn has_capacity_for(&self, peer: Option<&Peer>) -> bool {
        let own = self.bytes.get(&peer.map(|peer| peer.name.clone())).copied().unwrap_or(0);
        own < QUEUE_BYTES_MAX.saturating_sub(self.lines.len())
    }

    fn push(&mut self, peer: Option<&Peer>, line: &str) {
        *self.bytes.entry(peer.map(|peer| peer.name.clone())).or_default() += line.len();
        self.lines.push_str(line);
    }

    fn summarize(&mut self, peer: &Peer, access: &'static str, from: &[u8], to: &[u8]) {
        let name = (peer.name.clone(), access);
        if let Some(summary) = self.summaries.get_mut(&name) {
            summary.count += 1;
            if from < &summary.from[..] {
                from.clone_into(&mut summary.from);
            }
            if !summary.to.is_empty() && (to.is_empty() || to > &summary.to[..]) {
                to.clone_into(&mut summary.to);
            }
        } else if self.summaries.len() < SUMMARIES_MAX {
            let (peer, from, to) = (peer.clone(), from.to_vec(), to.to_vec());
            self.summaries.insert(name, Summary { peer, count: 1, from, to });
        }
    }
}

/// What an event is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditKind {
    /// A call or a page that only administrators may use.
    Admin,
    /// A change of a setting. Users, rights, tokens and indexes are settings.
    Setting,
    /// A user has shown a certificate or a token on a new connection.
    Login,
    /// A refused request or handshake.
    Refusal,
    /// A request for keys with an audited prefix.
    Data,
}

impl AuditKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [Self::Admin, Self::Setting, Self::Login, Self::Refusal, Self::Data];

    /// The name in events, metrics and file names.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Setting => "setting",
            Self::Login => "login",
            Self::Refusal => "refusal",
            Self::Data => "data",
        }
    }

    fn queue(self) -> MutexGuard<'static, Queue> {
        QUEUES[self as usize].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an event that `peer` has caused from `address`, as far as they are known.
    pub fn record(self, peer: Option<&Peer>, address: Option<SocketAddr>, fields: &[(&str, &str)]) {
        if !self.queue().has_capacity_for(peer) {
            return self.count_dropped(1);
        }
        let line = self.line(peer, address, fields);
        self.queue().push(peer, &line);
    }

    /// Records that `peer` uses the keys from `start` to before `end`, or to the last key if that is empty. If the queue
    /// has no room, the event is dropped, but a summary covers its keys.
    pub fn record_use(
        peer: &Peer,
        address: Option<SocketAddr>,
        access: &'static str,
        (start, end): (&[u8], &[u8]),
    ) {
        let kind = Self::Data;
        let [from, to] = [start, end].map(|key| &key[..key.len().min(KEY_BYTES_MAX)]);
        if !kind.queue().has_capacity_for(Some(peer)) {
            kind.queue().summarize(peer, access, from, to);
            return kind.count_dropped(1);
        }
        let (peer, access, from) = (Some(peer), ("access", access), shown(from));
        let line = match end.strip_suffix(&[0]) == Some(start) {
            true => kind.line(peer, address, &[access, ("key", &from)]),
            false => kind.line(peer, address, &[access, ("from", &from), ("to", &shown(to))]),
        };
        kind.queue().push(peer, &line);
    }

    fn line(
        self,
        peer: Option<&Peer>,
        address: Option<SocketAddr>,
        fields: &[(&str, &str)],
    ) -> String {
        let mut event = Map::new();
        let mut set = |name: &str, text: &str| {
            event.insert(name.to_owned(), text[..text.floor_char_boundary(TEXT_BYTES_MAX)].into());
        };
        set("time", &humantime::format_rfc3339_micros(SystemTime::now()).to_string());
        set("event", self.as_str());
        if let Some(peer) = peer {
            set("user", &peer.name);
            set("role", &peer.role.to_string());
        }
        if let Some(address) = address {
            set("address", &address.to_string());
        }
        fields.iter().for_each(|(name, text)| set(name, text));
        printable(&Value::from(event).to_string()) + "\n"
    }

    /// Takes the lines that wait.
    pub fn take(self) -> String {
        let Queue { mut lines, summaries, .. } =
            std::mem::replace(&mut *self.queue(), Queue::new());
        for ((_, access), Summary { peer, count, from, to }) in summaries {
            let (count, from, to) = (count.to_string(), shown(&from), shown(&to));
            let fields = [("access", access), ("count", &count), ("from", &from), ("to", &to)];
            lines += &self.line(Some(&peer), None, &fields);
        }
        lines
    }

    /// Counts events that are lost.
    pub fn count_dropped(self, events: usize) {
        metrics::counter!(names::AUDIT_DROPPED, "event" => self.as_str()).increment(events as u64);
    }
}

fn shown(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

/// Escapes `json` to printable ASCII. JSON itself allows characters that steer a terminal or reverse the text.
fn printable(json: &str) -> String {
    let mut text = String::with_capacity(json.len() + 1);
    for c in json.chars() {
        match c {
            ' '..='~' => text.push(c),
            _ => {
                text.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")))
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn flood_of_one_kind_is_bounded_and_displaces_no_other() {
        let key = "ä\n".repeat(10_000);
        (0..5_000).for_each(|_| AuditKind::Admin.record(None, None, &[("key", &key)]));
        AuditKind::Setting.record(None, None, &[("name", "user.shop")]);
        let flood = AuditKind::Admin.take();
        assert!(
            (QUEUE_BYTES_MAX / 2..QUEUE_BYTES_MAX / 2 + 2048).contains(&flood.len()),
            "{}",
            flood.len()
        );
        assert!(flood.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()));
        assert_eq!(
            serde_json::from_str::<Value>(&AuditKind::Setting.take()).unwrap()["name"],
            "user.shop"
        );
    }

    #[test]
    fn flood_of_one_user_is_summarized_and_displaces_no_other() {
        let record = |name: &str, access, start: &str, end: &str| {
            let peer = Peer { role: crate::Role::Client, name: name.into(), grants: None };
            AuditKind::record_use(&peer, None, access, (start.as_bytes(), end.as_bytes()));
        };
        (0..20_000).for_each(|_| record("busy", "read", "m", "m\0"));
        record("busy", "read", "b", "c");
        record("busy", "read", "x", "y");
        for end in ["e", "", "f"] {
            record("busy", "write", "d", end);
        }
        record("other", "read", "k", "k\0");
        let lines = AuditKind::Data.take();
        let events: Vec<Value> = lines.lines().map(|line| line.parse().unwrap()).collect();
        let [single @ .., other, reads, writes] = &events[..] else { panic!("{lines}") };
        assert_eq!([&other["user"], &other["key"]], ["other", "k"]);
        let rest = (20_002 - single.len()).to_string();
        assert_eq!([&reads["from"], &reads["to"], &reads["count"]], ["b", "y", &rest]);
        assert_eq!([&writes["from"], &writes["to"], &writes["count"]], ["d", "", "3"]);
    }
}
