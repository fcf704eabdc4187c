//! Typed requests, and the keys that they use. Scans and aggregates are the options of the client.

use isotherm_client::{
    Action, AggregateOptions, Index, RequestId, ScanOptions, TransactOptions, WatchOptions, Write,
};
use isotherm_net::Role;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::time::Duration;

/// What a request does with keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Reads them.
    Read,
    /// Changes them, and may return their values.
    Write,
}

impl Access {
    pub(crate) fn as_str(self) -> &'static str {
        if self == Self::Read { "read" } else { "write" }
    }
}

/// A request that says which data it uses.
pub trait UsesData {
    /// The least role that may send it.
    const ROLE: Role = Role::Client;

    /// The spans that the request reads and writes. A malformed part counts as all keys.
    fn uses(&self) -> Vec<(Access, KeyRange)>;
}

/// Reads one key.
#[derive(Debug)]
pub struct Get {
    /// The key.
    pub key: Key,
    /// `None`: the newest value.
    pub at: Option<Timestamp>,
    /// For how long a newer value may have existed. Zero for a linearizable read, and for one at a timestamp.
    pub max_staleness: Duration,
}

impl UsesData for Get {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Read, KeyRange::point(&self.key))]
    }
}

/// Reads several keys at one timestamp.
#[derive(Debug)]
pub struct GetMany {
    /// The keys, in the order of the results.
    pub keys: Vec<Key>,
    /// `None`: a new timestamp.
    pub at: Option<Timestamp>,
}

impl UsesData for GetMany {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.keys.iter().map(|key| (Access::Read, KeyRange::point(key))).collect()
    }
}

/// Changes one key.
#[derive(Debug)]
pub struct WriteOne {
    /// The change.
    pub write: Write,
    /// The time after which the key expires.
    pub ttl: Option<Duration>,
    /// With it the request is applied once, at whichever nodes it is repeated.
    pub id: Option<RequestId>,
}

impl UsesData for WriteOne {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Write, KeyRange::point(self.write.key()))]
    }
}

/// Changes several keys, atomically on each range.
#[derive(Debug)]
pub struct Batch {
    /// The changes, each with its time to live, in the order of the results.
    pub writes: Vec<(Write, Option<Duration>)>,
    /// As [`WriteOne::id`].
    pub id: Option<RequestId>,
}

impl UsesData for Batch {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.writes.iter().map(|(write, _)| (Access::Write, KeyRange::point(write.key()))).collect()
    }
}

/// Executes actions on any keys: all of them or none.
#[derive(Debug)]
pub struct Transact {
    /// The actions, in the order of the results.
    pub actions: Vec<Action>,
    /// As [`WriteOne::id`].
    pub id: Option<RequestId>,
    /// Whether the sender needs only the outcome.
    pub skip_results: bool,
}

impl Transact {
    /// The arguments for the client of the node.
    pub(crate) fn into_call(self) -> (Vec<Action>, TransactOptions) {
        let mut options = TransactOptions::default().with_request(self.id);
        options.skip_results = self.skip_results;
        (self.actions, options)
    }
}

impl UsesData for Transact {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let of = |action: &Action| {
            let access = if action.is_read_only() { Access::Read } else { Access::Write };
            (access, KeyRange::point(action.key()))
        };
        self.actions.iter().map(of).collect()
    }
}

impl UsesData for Action {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let access = if self.is_read_only() { Access::Read } else { Access::Write };
        vec![(access, KeyRange::point(self.key()))]
    }
}

/// A key of a command that is checked and audited once, however its requests are then grouped or repeated.
#[derive(Debug, Clone)]
pub struct KeyUse {
    /// The key.
    pub key: Key,
    /// What the command does with it.
    pub access: Access,
}

impl UsesData for Vec<KeyUse> {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.iter().map(|used| (used.access, KeyRange::point(&used.key))).collect()
    }
}

/// Holds later writes of a key until a transaction checks it.
#[derive(Debug)]
pub struct Reserve {
    /// The key.
    pub key: Key,
    /// The longest time for which they are held.
    pub hold: Duration,
}

impl UsesData for Reserve {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Write, KeyRange::point(&self.key))]
    }
}

/// Asks when this key expires.
#[derive(Debug)]
pub struct GetTtl(pub Key);

impl UsesData for GetTtl {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Read, KeyRange::point(&self.0))]
    }
}

/// Changes the deadline of an existing key.
#[derive(Debug)]
pub struct SetTtl {
    /// The key.
    pub key: Key,
    /// `None` removes the deadline.
    pub ttl: Option<Duration>,
    /// As [`WriteOne::id`].
    pub id: Option<RequestId>,
}

impl UsesData for SetTtl {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Write, KeyRange::point(&self.key))]
    }
}

/// The client refuses the result if the action takes no time to live, or if that is out of bounds.
pub(crate) fn with_ttl(action: impl Into<Action>, ttl: Option<Duration>) -> Action {
    let action: Action = action.into();
    match ttl {
        Some(ttl) => action.ttl(ttl),
        None => action,
    }
}

impl UsesData for ScanOptions {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Read, self.span.clone())]
    }
}

impl UsesData for AggregateOptions {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Read, self.span.clone())]
    }
}

impl UsesData for WatchOptions {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![(Access::Read, self.span.clone())]
    }
}

/// Asks for a new timestamp.
#[derive(Debug)]
pub struct Now;

/// Protects a timestamp from garbage collection, or renews that.
#[derive(Debug)]
pub struct Hold {
    /// The hold to renew.
    pub id: Option<u64>,
    /// `None`: a new timestamp, only for a new hold.
    pub at: Option<Timestamp>,
}

/// Ends the hold with this id.
#[derive(Debug)]
pub struct Release(pub u64);

/// Creates this index.
#[derive(Debug)]
pub struct CreateIndex(pub Index);

/// Lists the indexes, with their state in each range.
#[derive(Debug)]
pub struct ListIndexes;

/// Drops the index with this name.
#[derive(Debug)]
pub struct DropIndex(pub String);

/// Implements [`UsesData`] for requests that need only a role.
macro_rules! uses_none {
    ($role:expr => $($request:ident),*) => {$(
        impl UsesData for $request {
            const ROLE: Role = $role;

            fn uses(&self) -> Vec<(Access, KeyRange)> {
                Vec::new()
            }
        }
    )*};
}

uses_none!(Role::Client => Now, Hold, Release);
uses_none!(Role::Admin => CreateIndex, ListIndexes, DropIndex);

/// The keys of a search.
pub(crate) struct Searched(pub Vec<KeyRange>);

impl UsesData for Searched {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.0.iter().map(|span| (Access::Read, span.clone())).collect()
    }
}
