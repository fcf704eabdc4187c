//! What a node knows of the declared tables.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::request::Searched;
use isotherm_client::ErrorKind;
use isotherm_schema::Tables;
use isotherm_sql::Statement;
use isotherm_transport::Principal;
use isotherm_types::{KeyRange, Timestamp, fault};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Several heartbeats take less.
const LEARNED_WITHIN: Duration = Duration::from_secs(3);

#[derive(Clone)]
struct Known {
    tables: Arc<Tables>,
    /// Whether leaders check writes by them. They then come with the timestamps, and else with the heartbeats.
    are_enforced: bool,
}

/// The declared tables, once the meta service has sent them (ADR 0078). Its clones share them.
#[derive(Clone, Default)]
pub struct Declarations {
    known: watch::Sender<Option<Known>>,
    /// Enforced tables are at least as new as this timestamp.
    through: Arc<AtomicU64>,
}

impl Declarations {
    /// Takes all settings that declare tables from a heartbeat. Returns `false` if they are enforced and differ from the known
    /// ones: only the next timestamp can tell which are newer.
    pub fn learn(&self, settings: &BTreeMap<String, String>) -> bool {
        let (tables, mut is_current) = (Arc::new(Tables::of_settings(settings)), true);
        self.known.send_if_modified(|known| match known {
            Some(old) if old.are_enforced && !fault!(TablesByHeartbeat) => {
                is_current = old.tables.digest() == tables.digest();
                false
            }
            _ => {
                let are_enforced = known.as_ref().is_some_and(|old| old.are_enforced);
                *known = Some(Known { tables, are_enforced });
                true
            }
        });
        is_current
    }

    /// Takes a response of the oracle whose newest timestamp is `last`, before any of them is used. `declared` has its
    /// settings that declare tables, and whether they are enforced.
    pub fn learn_with_timestamps(
        &self,
        declared: Option<(BTreeMap<String, String>, bool)>,
        last: Timestamp,
    ) {
        if let Some((settings, are_enforced)) = declared {
            let tables = Arc::new(Tables::of_settings(&settings));
            self.known.send_if_modified(|known| {
                let is_kept = known.as_ref().is_some_and(|old| {
                    old.are_enforced == are_enforced
                        && (old.tables.digest() == tables.digest() || fault!(TablesByHeartbeat))
                });
                if !is_kept {
                    // These are older than the known ones if a deposed oracle has sent them.
                    self.through.store(0, Ordering::Release);
                    *known = Some(Known { tables, are_enforced });
                }
                !is_kept
            });
        }
        self.through.fetch_max(last.get(), Ordering::AcqRel);
    }

    /// The tables by which writes are checked, if the cluster does that. Each change gives another `Arc`.
    pub fn enforced(&self) -> Option<Arc<Tables>> {
        let known = self.known.borrow();
        known.as_ref().filter(|known| known.are_enforced).map(|known| known.tables.clone())
    }

    /// Whether the oracle has told it of a timestamp from `at` on.
    pub(crate) fn has_heard_of(&self, at: Timestamp) -> bool {
        self.through.load(Ordering::Acquire) >= at.get()
    }

    /// The enforced tables, if they are at least as new as `at`.
    pub(crate) fn enforced_at(&self, at: Timestamp) -> Option<Arc<Tables>> {
        // No change can come between these two, because it needs the lock.
        let known = self.known.borrow();
        let is_new = self.has_heard_of(at);
        let known = known.as_ref().filter(|known| known.are_enforced && is_new)?;
        Some(known.tables.clone())
    }

    /// Waits until it knows any, or else those with this `digest`. Without them, a name could mean other keys.
    pub(crate) async fn get(&self, digest: Option<u64>) -> Result<Arc<Tables>, GatewayError> {
        let is_wanted = |known: &Option<Known>| {
            let tables = known.as_ref().map(|known| &known.tables);
            tables.is_some_and(|all| digest.is_none_or(|digest| digest == all.digest()))
        };
        let mut changes = self.known.subscribe();
        let learned = tokio::time::timeout(LEARNED_WITHIN, changes.wait_for(is_wanted)).await;
        let known = learned.ok().and_then(Result::ok).and_then(|known| known.clone());
        known.map(|known| known.tables).ok_or_else(unknown_tables)
    }
}

pub(crate) fn unknown_tables() -> GatewayError {
    let why = "this node does not know the declared tables yet, or they have just changed: repeat the statement";
    GatewayError::new(ErrorKind::Unavailable, why)
}

pub(crate) fn may_read_any(sender: &Principal, keys: &KeyRange) -> bool {
    sender
        .grants()
        .is_none_or(|all| all.iter().any(|own| KeyRange::prefix(&own.prefix).overlaps(keys)))
}

/// Refuses a statement on a declared table of which `sender` may read no key, because it would show the columns. In PostgreSQL's
/// dialect it also refuses a table that is not declared.
pub(crate) fn check_visible(statement: &Statement, sender: &Principal) -> Result<(), GatewayError> {
    for (table, of_name) in statement.declared_spans() {
        if !may_read_any(sender, &table) {
            // The usual error does not tell that the table exists.
            Authorized::new(Searched(vec![of_name]), sender)?;
            return Err(GatewayError::Denied(
                "the name is that of a declared table which you may not read: outside of the PostgreSQL port, the keys with that prefix are written as in \"orders/\"".to_owned(),
            ));
        }
    }
    let Some((keys, refusal)) = statement.undeclared() else { return Ok(()) };
    if !may_read_any(sender, &keys) {
        // The same error as for a table that exists.
        Authorized::new(Searched(vec![keys]), sender)?;
    }
    Err(GatewayError::Statement(refusal.into()))
}
