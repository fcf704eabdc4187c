//! The entries of the catalog, with their digest and their latest changes.

use super::entry::{Entry, Kind};
use isotherm_net::Policy;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_128;

/// Changes that are remembered. A node that has missed more gets all entries.
const CHANGES_MAX: usize = 4096;
/// Bytes around an entry in a message or a snapshot.
const FRAMING_BYTES: usize = 16;
/// A value counts at least as much as a user without rights, so that taking a right away never needs more space.
const VALUE_BYTES_MIN: usize = 96;

/// What an entry counts towards the limit of the catalog: at least its size in a message.
pub(super) fn counted_bytes(name: &str, text: &str) -> usize {
    FRAMING_BYTES + name.len() + text.len().max(VALUE_BYTES_MIN)
}

/// Entries by the names that they have as settings. Only the entries are stored and compared.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    entries: BTreeMap<String, Entry>,
    bytes: usize,
    digest: u128,
    policy_digest: u128,
    tables_digest: u128,
    /// The digest before each change, and the name that changed; the oldest first.
    changes: VecDeque<(u128, String)>,
}

impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Catalog {}

impl Catalog {
    pub fn new(entries: BTreeMap<String, Entry>) -> Self {
        let mut catalog = Self::default();
        for (name, entry) in entries {
            catalog.put(name, Some(entry));
        }
        catalog
    }

    /// Moves everything but the ordinary settings into the catalog.
    pub fn migrate(&mut self, settings: &mut BTreeMap<String, String>) {
        for (name, value) in settings.iter() {
            if let Some(entry) = Entry::parse(name, value) {
                self.put(name.clone(), Some(entry));
            }
        }
        settings.retain(|name, _| Kind::of(name).is_none());
    }

    pub fn entries(&self) -> &BTreeMap<String, Entry> {
        &self.entries
    }

    /// The entries of one kind. Does not visit the others.
    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (&String, &Entry)> {
        let from = self.entries.range::<str, _>((Bound::Included(kind.prefix()), Bound::Unbounded));
        from.take_while(move |(name, _)| name.starts_with(kind.prefix()))
    }

    /// The entries of one kind as settings.
    pub fn texts(&self, kind: Kind) -> impl Iterator<Item = (String, String)> {
        self.of_kind(kind).map(|(name, entry)| (name.clone(), entry.text(name)))
    }

    /// An entry as the value of a setting; empty if there is none.
    pub fn text(&self, name: &str) -> String {
        self.entries.get(name).map(|entry| entry.text(name)).unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Identifies the content, however it came about. A counter would not: a meta service that starts from an older
    /// copy reaches the same number with other changes.
    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Like [`Self::digest`], for the entries that are a part of the policy.
    pub fn policy_digest(&self) -> u128 {
        self.policy_digest
    }

    /// Like [`Self::digest`], for the declared tables.
    pub fn tables_digest(&self) -> u128 {
        self.tables_digest
    }

    /// The names that have changed since the catalog had this earlier `digest`; `None` if that is not known.
    pub fn changed_since(&self, digest: u128) -> Option<BTreeSet<&str>> {
        let first = self.changes.iter().rposition(|(before, _)| *before == digest)?;
        Some(self.changes.range(first..).map(|(_, name)| name.as_str()).collect())
    }

    /// Sets or removes an entry, without any check.
    pub(super) fn put(&mut self, name: String, entry: Option<Entry>) {
        if self.entries.get(&name) == entry.as_ref() {
            return;
        }
        if self.changes.len() == CHANGES_MAX {
            self.changes.pop_front();
        }
        self.changes.push_back((self.digest, name.clone()));
        if let Some(old) = self.entries.remove(&name) {
            let text = old.text(&name);
            self.bytes -= counted_bytes(&name, &text);
            self.toggle(&name, &text);
        }
        if let Some(new) = entry {
            let text = new.text(&name);
            self.bytes += counted_bytes(&name, &text);
            self.toggle(&name, &text);
            self.entries.insert(name, new);
        }
    }

    /// Adds an entry to the digests, or takes it out again.
    fn toggle(&mut self, name: &str, text: &str) {
        let hash = xxh3_128(format!("{name} {text}").as_bytes());
        self.digest ^= hash;
        if Policy::has_setting(name) {
            self.policy_digest ^= hash;
        }
        if Kind::of(name) == Some(Kind::Table) {
            self.tables_digest ^= hash;
        }
    }
}
