//! What a node knows of the declared tables.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::request::Searched;
use isotherm_client::ErrorKind;
use isotherm_schema::Tables;
use isotherm_sql::Statement;
use isotherm_transport::Principal;
use isotherm_types::KeyRange;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Several heartbeats take less.
const LEARNED_WITHIN: Duration = Duration::from_secs(3);

/// The declared tables, once the meta service has sent them. Its clones share them.
#[derive(Clone, Default)]
pub struct Declarations(watch::Sender<Option<Arc<Tables>>>);

impl Declarations {
    /// Takes all settings that declare tables.
    pub fn learn(&self, settings: &BTreeMap<String, String>) {
        self.0.send_replace(Some(Tables::of_settings(settings).into()));
    }

    /// Waits until it knows any, or else those with this `digest`. Without them, a name could mean other keys.
    pub(crate) async fn get(&self, digest: Option<u64>) -> Result<Arc<Tables>, GatewayError> {
        let is_wanted = |known: &Option<Arc<Tables>>| {
            known.as_ref().is_some_and(|all| digest.is_none_or(|digest| digest == all.digest()))
        };
        let mut changes = self.0.subscribe();
        let learned = tokio::time::timeout(LEARNED_WITHIN, changes.wait_for(is_wanted)).await;
        learned.ok().and_then(Result::ok).and_then(|known| known.clone()).ok_or_else(|| {
            let why = "this node does not know the declared tables yet, or they have just changed: repeat the statement";
            GatewayError::new(ErrorKind::Unavailable, why)
        })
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
