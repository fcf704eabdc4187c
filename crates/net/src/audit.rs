//! The audit log: who did what, as one line of JSON for each event.
//!
//! Events wait here until `isotherm_telemetry` writes them, so that no request waits for a disk. Each kind has its own
//! queue and its own file: a client that causes many refusals cannot displace the record of a changed right.

use crate::Peer;
use crate::metrics as names;
use serde_json::{Map, Value};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

/// Most bytes of waiting events of one kind. Further ones are dropped and counted.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// Longest text in an event, in bytes. Clients choose some of them.
const TEXT_BYTES_MAX: usize = 512;

static QUEUES: [Mutex<String>; AuditKind::ALL.len()] = [const { Mutex::new(String::new()) }; _];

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

    fn queue(self) -> MutexGuard<'static, String> {
        QUEUES[self as usize].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an event that `peer` has caused from `address`, as far as they are known.
    pub fn record(self, peer: Option<&Peer>, address: Option<SocketAddr>, fields: &[(&str, &str)]) {
        if self.queue().len() >= QUEUE_BYTES_MAX {
            return self.count_dropped(1);
        }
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
        let line = format!("{}\n", Value::from(event));
        self.queue().push_str(&line);
    }

    /// Takes the lines that wait.
    pub fn take(self) -> String {
        std::mem::take(&mut self.queue())
    }

    /// Counts events that are lost.
    pub fn count_dropped(self, events: usize) {
        metrics::counter!(names::AUDIT_DROPPED, "event" => self.as_str()).increment(events as u64);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn flood_of_one_kind_is_bounded_and_displaces_no_other() {
        let key = "ä\n".repeat(10_000);
        (0..5_000).for_each(|_| AuditKind::Data.record(None, None, &[("key", &key)]));
        AuditKind::Setting.record(None, None, &[("name", "user.shop")]);
        let flood = AuditKind::Data.take();
        assert!(
            (QUEUE_BYTES_MAX..QUEUE_BYTES_MAX + 1024).contains(&flood.len()),
            "{}",
            flood.len()
        );
        assert!(flood.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()));
        assert_eq!(
            serde_json::from_str::<Value>(&AuditKind::Setting.take()).unwrap()["name"],
            "user.shop"
        );
    }
}
