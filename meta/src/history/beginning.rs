//! The timestamp from which on the cluster knows every change.
//!
//! A recovery can drop writes that a watch has delivered, and a cluster that was restored from a backup lacks the deletes of the
//! old one. No later change corrects that, so a watch from before must begin again. The timestamp is stored before the new ranges
//! exist, and a watch asks for it whenever it meets a range that it does not know.
//!
//! A read of a time before a recovery could lack writes as well, so the safe point follows the beginning then.

use crate::member::Meta;
use crate::oracle::Oracle;
use crate::request_error::RequestError;
use crate::state::{Command, MetaState};
use isotherm_types::Timestamp;
use isotherm_types::settings::{HISTORY_BEGINS, HISTORY_BEGINS_ACKNOWLEDGED};

/// Lets the history begin now.
pub(crate) async fn begin_history(meta: &Meta, oracle: &Oracle) -> Result<(), RequestError> {
    set_to_now(meta, oracle, HISTORY_BEGINS.name).await
}

/// Notes that the operator has dealt with the last loss, so that later backups count as good again.
pub(crate) async fn note_acknowledgement(meta: &Meta, oracle: &Oracle) -> Result<(), RequestError> {
    set_to_now(meta, oracle, HISTORY_BEGINS_ACKNOWLEDGED.name).await
}

/// The timestamp of the last recovery that has noted one.
pub(super) fn last_recovery(state: &MetaState) -> Option<Timestamp> {
    let begins = Timestamp(HISTORY_BEGINS.get(state.settings()));
    (state.recoveries().plan != 0 && begins > Timestamp::ZERO).then_some(begins)
}

async fn set_to_now(meta: &Meta, oracle: &Oracle, name: &str) -> Result<(), RequestError> {
    // In turn and under one leadership, so that an earlier timestamp cannot replace a later one.
    let _guard = meta.lock_settings().await;
    let term = meta.leading()?;
    let (name, value) = (name.into(), oracle.timestamps(1).await?.get().to_string());
    meta.propose(Command::SetSetting { name, value }, Some(term)).await?;
    Ok(())
}

/// The beginning, confirmed by a quorum.
pub(crate) async fn history_beginning(
    meta: &Meta,
    oracle: &Oracle,
) -> Result<Timestamp, RequestError> {
    meta.ensure_leading().await?;
    let begins = || Timestamp(HISTORY_BEGINS.get(meta.state().settings()));
    if begins() == Timestamp::ZERO && meta.state().recoveries().plan != 0 {
        // A recovery before the upgrade has noted no time.
        begin_history(meta, oracle).await?;
    }
    Ok(begins())
}
