//! The timestamp from which on the cluster knows every change.
//!
//! A recovery can drop writes that a watch has delivered, and a cluster that was restored from a backup lacks the deletes of the
//! old one. No later change corrects that, so a watch from before must begin again. The timestamp is stored before the new ranges
//! exist, and a watch asks for it whenever it meets a range that it does not know.

use crate::member::Meta;
use crate::oracle::Oracle;
use crate::request_error::{Reason, RequestError};
use crate::state::Command;
use isotherm_types::settings::HISTORY_BEGINS;
use isotherm_types::{ClusterVersion, Timestamp};

/// Lets the history begin now. Below the version of watches there are none to end.
pub(crate) async fn begin_history(meta: &Meta, oracle: &Oracle) -> Result<(), RequestError> {
    if meta.state().version() < ClusterVersion::WATCHES {
        return Ok(());
    }
    // In turn and under one leadership, so that an earlier timestamp cannot replace a later one.
    let _in_turn = meta.lock_settings().await;
    let term = meta.leading()?;
    let (name, value) = (HISTORY_BEGINS.name.into(), oracle.timestamps(1).await?.get().to_string());
    meta.propose(Command::SetSetting { name, value }, Some(term)).await?;
    Ok(())
}

/// The beginning, confirmed by a quorum.
pub(crate) async fn history_beginning(
    meta: &Meta,
    oracle: &Oracle,
) -> Result<Timestamp, RequestError> {
    meta.ensure_leading().await?;
    if meta.state().version() < ClusterVersion::WATCHES {
        let why = "watches need a newer cluster version: run `isotherm upgrade finalize`";
        return Err(RequestError::new(Reason::Condition, why));
    }
    let begins = || Timestamp(HISTORY_BEGINS.get(meta.state().settings()));
    if begins() == Timestamp::ZERO && meta.state().recoveries().plan != 0 {
        // A recovery before the upgrade has noted no time.
        begin_history(meta, oracle).await?;
    }
    Ok(begins())
}
