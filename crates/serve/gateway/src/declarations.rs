//! What a node knows of the declared tables.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Searched;
use isotherm_client::ErrorKind;
use isotherm_pgtypes::SqlState;
use isotherm_proto::internal::DeclaredTables;
use isotherm_schema::Tables;
use isotherm_sql::Statement;
use isotherm_transport::Principal;
use isotherm_types::{ClusterVersion, KeyRange, Timestamp, fault};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Several heartbeats take less.
const LEARNED_WITHIN: Duration = Duration::from_secs(3);
/// How long a node waits for a timestamp that only brings the declarations.
const TIMESTAMP_WITHIN: Duration = Duration::from_secs(1);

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

    /// Takes a response of the oracle whose newest timestamp is `last`, before any of them is used.
    pub fn learn_with_timestamps(&self, declared: Option<DeclaredTables>, last: Timestamp) {
        if let Some(DeclaredTables { settings, are_enforced }) = declared {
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

    /// The enforced tables, if they are at least as new as `at`.
    fn enforced_at(&self, at: Timestamp) -> Option<Arc<Tables>> {
        // No change can come between these two, because it needs the lock.
        let known = self.known.borrow();
        let is_new = self.through.load(Ordering::Acquire) >= at.get();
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

fn unknown_tables() -> GatewayError {
    let why = "this node does not know the declared tables yet, or they have just changed: repeat the statement";
    GatewayError::new(ErrorKind::Unavailable, why)
}

impl Gateway {
    /// The tables that this node knows, without a round trip. A leader refuses a write that they have lowered if they are outdated.
    pub async fn tables_for_writes(&self) -> Result<Arc<Tables>, GatewayError> {
        match self.declarations.enforced() {
            Some(tables) => Ok(tables),
            None => self.newest_tables().await,
        }
    }

    /// The tables with every change that has returned before this call. Fails unless the cluster checks writes by them.
    pub async fn newest_tables(&self) -> Result<Arc<Tables>, GatewayError> {
        let at = self.client.timestamp().await?;
        match (self.learn_through(at).await, self.declarations.enforced()) {
            (Some(tables), _) => Ok(tables),
            (None, None) if self.declarations.through.load(Ordering::Acquire) >= at.get() => {
                let why = format!(
                    "statements that write need cluster version {}: see `isotherm upgrade finalize`",
                    ClusterVersion::CHECKED_WRITES
                );
                Err(GatewayError::Statement(SqlState::FEATURE_NOT_SUPPORTED.error(why)))
            }
            (None, _) => Err(unknown_tables()),
        }
    }

    /// The tables for a read at `at`. They are at least as new as that, unless this node is cut off from the meta service.
    pub async fn tables_at(&self, at: Timestamp) -> Result<Arc<Tables>, GatewayError> {
        if let Some(tables) = self.learn_through(at).await {
            return Ok(tables);
        }
        let tables = self.declarations.get(None).await?;
        // Writers may have stopped to keep a counter that it knows.
        let has_counters = tables.iter().any(|table| !table.declaration().counters.is_empty());
        if has_counters { Err(unknown_tables()) } else { Ok(tables) }
    }

    /// The tables for the description of a statement, which reads no rows. They are the newest ones while there are timestamps.
    pub(crate) async fn tables_to_describe(&self) -> Result<Arc<Tables>, GatewayError> {
        if self.declarations.enforced().is_some() {
            let _ = tokio::time::timeout(TIMESTAMP_WITHIN, self.client.early_timestamp()).await;
        }
        self.declarations.get(None).await
    }

    /// The enforced tables, if this node can learn ones that are as new as `at`.
    async fn learn_through(&self, at: Timestamp) -> Option<Arc<Tables>> {
        if self.declarations.through.load(Ordering::Acquire) < at.get()
            && self.declarations.enforced().is_some()
        {
            // `at` is from another node.
            let _ = tokio::time::timeout(TIMESTAMP_WITHIN, self.client.timestamp()).await;
        }
        self.declarations.enforced_at(at)
    }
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
