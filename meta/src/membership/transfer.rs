//! Moves the leadership to the member that an operator has chosen.

use super::fault::find_faults;
use crate::member::{LinkWatch, MemberClient, Meta};
use crate::request_error::{Reason, RequestError};
use isotherm_types::NodeId;

/// Succeeds only on the member `to`, once it leads. The leader before it hands over, and refers the caller to its successor.
pub(crate) async fn transfer_leader(
    meta: &Meta,
    client: &dyn MemberClient,
    links: &LinkWatch,
    to: NodeId,
) -> Result<(), RequestError> {
    meta.ensure_leading().await?;
    if to == meta.me() {
        return Ok(());
    }
    let refused = |why: &str| {
        let why = format!("member {} {why}; `isotherm meta list` shows the members", to.get());
        Err(RequestError::new(Reason::Condition, why))
    };
    let table = meta.member_table();
    if !table.addresses.contains_key(&to) {
        return refused("does not exist");
    }
    if [table.joining, table.leaving].contains(&Some(to)) {
        return refused("is being added or removed");
    }
    // A transfer cannot be cancelled, so a target that fails costs an election.
    if let Some((_, fault)) =
        find_faults(meta, client, &table).await.into_iter().find(|(id, _)| *id == to)
    {
        return refused(&fault.to_string());
    }
    links.check_successor(to)?;
    meta.group().transfer_to_any(|id| id == to).await;
    meta.ensure_leading().await?;
    refused("did not catch up in time to take over")
}
