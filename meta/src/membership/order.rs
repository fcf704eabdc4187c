//! Checks what an operator asks for, and records it in the table of members.

use super::fault::{Faults, MemberFault, find_faults, has_quorum};
use crate::member::{MemberClient, Meta, ask_all, unexpected};
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, MemberTable, Reply};
use isotherm_transport::check_reachable;
use isotherm_types::NodeId;
use isotherm_types::limits::{ADDRESS_BYTES_MAX, REMOVED_MEMBERS_MAX};

/// Every write waits for a majority of the members.
const VOTERS_MAX: usize = 5;
/// The highest value of `--id`.
const ID_MAX: u64 = 65_535;

/// What an operator asks for. With both, one member replaces another.
pub(crate) struct MemberOrder {
    pub add: Option<(NodeId, String)>,
    pub remove: Option<NodeId>,
}

fn refusal(why: String) -> RequestError {
    RequestError::new(Reason::Condition, why)
}

/// Records `order`, unless it is recorded or complete.
pub(crate) async fn order_members(
    meta: &Meta,
    client: &dyn MemberClient,
    order: &MemberOrder,
) -> Result<(), RequestError> {
    order.check().map_err(|why| RequestError::new(Reason::Invalid, why))?;
    let term = meta.ensure_leading().await?;
    let table = meta.member_table();
    let has_log =
        table.joining.is_some_and(|id| meta.group().configuration().members.contains(&id));
    let next = order.applied_to(&table, has_log)?;
    // The leader's own address can differ from the stored one.
    if next == table && (!table.is_stored() || next == *meta.state().member_table()) {
        return Ok(());
    }
    if let Some((id, address)) = &order.add
        && table.addresses.get(id).is_some_and(|known| known != address)
        && (has_log || table.joining != Some(*id))
    {
        check_moved(meta, client, *id, address).await?;
    } else if table.joining.is_none() || next.joining.is_some() {
        check_faults(&next, find_faults(meta, client, &next).await)?;
    }
    // A cancellation does not wait in between, so that `has_log` is still true of the group.
    store(meta, next, term).await
}

/// Proposes `next`, which has the revision of the table that it was derived from.
pub(super) async fn store(
    meta: &Meta,
    mut next: MemberTable,
    term: u64,
) -> Result<(), RequestError> {
    next.revision += 1;
    match meta.propose(Command::SetMembers(next), Some(term)).await? {
        Reply::Done => Ok(()),
        // The client repeats its order, which is then checked against the newer table.
        Reply::Refused(why) => Err(RequestError::new(Reason::Unavailable, why)),
        other => Err(unexpected(other)),
    }
}

/// A member gets another address only if it runs there with its data.
async fn check_moved(
    meta: &Meta,
    client: &dyn MemberClient,
    id: NodeId,
    address: &str,
) -> Result<(), RequestError> {
    match ask_all(client, vec![(id, address.to_owned())]).await.pop() {
        Some((_, Ok(report)))
            if report.member == id
                && report.cluster == meta.cluster()
                && !report.is_replaced_by(meta.generation()) =>
        {
            Ok(())
        }
        _ => Err(refusal(format!(
            "member {} exists, and does not run at {address}: give a new member a new id",
            id.get()
        ))),
    }
}

fn check_faults(next: &MemberTable, mut faults: Faults) -> Result<(), RequestError> {
    // A new member counts, because it votes only when it has caught up. It need not run yet.
    if let Some(id) = next.joining
        && let Some(fault) = faults.remove(&id)
        && matches!(
            fault,
            MemberFault::OtherId
                | MemberFault::OtherCluster
                | MemberFault::Replaced
                | MemberFault::OldSoftware
        )
    {
        return Err(refusal(format!("member {} {fault}", id.get())));
    }
    let target = next.target();
    match faults.iter().find(|(id, _)| target.contains(*id)) {
        Some((id, fault)) if !has_quorum(&target, &faults) => Err(refusal(format!(
            "the meta service would have no quorum, so nothing was changed: member {} {fault}. Remove or replace a lost \
             member first",
            id.get()
        ))),
        _ => Ok(()),
    }
}

impl MemberOrder {
    /// Refuses an id or an address with which no member can be started.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Some((id, address)) = &self.add else {
            return self.remove.map(|_| ()).ok_or_else(|| "no member is named".to_owned());
        };
        if !(1..=ID_MAX).contains(&id.get()) {
            return Err(format!("the id of a member is from 1 to {ID_MAX}"));
        }
        if self.remove == Some(*id) {
            return Err("the new member needs a new id".to_owned());
        }
        if address.len() > ADDRESS_BYTES_MAX
            || address.contains(|c: char| !c.is_ascii_graphic() || ",=/".contains(c))
        {
            return Err(format!(
                "an address is one HOST:PORT of at most {ADDRESS_BYTES_MAX} bytes"
            ));
        }
        check_reachable(address).map_err(|why| format!("{address} cannot be used: {why}"))
    }

    /// The table with this order. `has_log`: the member that is joining already belongs to the Raft group.
    fn applied_to(&self, table: &MemberTable, has_log: bool) -> Result<MemberTable, RequestError> {
        if let Some(id) = self.remove.filter(|id| !table.knows(*id)) {
            let why = format!("there is no meta member {}: see `isotherm meta list`", id.get());
            return Err(RequestError::new(Reason::NotFound, why));
        }
        let mut next = table.clone();
        let added = self.add.as_ref().map(|(id, _)| *id);
        let joining =
            added.filter(|id| !table.addresses.contains_key(id) || table.joining == added);
        let leaving = self.remove.filter(|id| !table.removed.contains(id));
        if let Some((id, address)) = &self.add {
            if table.removed.contains(id) || (joining.is_none() && leaving.is_some()) {
                return Err(refusal(format!(
                    "{} is or was the id of a member: choose a new one",
                    id.get()
                )));
            }
            let mut staying = table
                .addresses
                .iter()
                .filter(|(other, _)| *other != id && Some(**other) != leaving);
            if let Some((other, _)) = staying.find(|(_, known)| *known == address) {
                return Err(refusal(format!("{address} is the address of member {}", other.get())));
            }
            next.addresses.insert(*id, address.clone());
        }
        match (joining, leaving) {
            // The opposite order cancels a change.
            (None, None) if added == table.leaving && table.joining.is_none() => {
                next.leaving = None
            }
            (None, Some(id)) if leaving == table.joining => {
                (next.joining, next.leaving) = (None, has_log.then_some(id));
                next.addresses.retain(|other, _| has_log || *other != id);
            }
            (None, None) => {}
            change if change == (table.joining, table.leaving) => {}
            _ => {
                check_idle(table)?;
                (next.joining, next.leaving) = (joining, leaving);
                check_counts(&next)?;
            }
        }
        Ok(next)
    }
}

fn check_idle(table: &MemberTable) -> Result<(), RequestError> {
    let (id, how, opposite) = match (table.joining, table.leaving) {
        (Some(id), _) => (id, "added", "remove"),
        (None, Some(id)) => (id, "removed", "add"),
        (None, None) => return Ok(()),
    };
    Err(refusal(format!(
        "member {} is still being {how}: see `isotherm meta list`, or cancel that with `isotherm meta {opposite}`",
        id.get()
    )))
}

fn check_counts(next: &MemberTable) -> Result<(), RequestError> {
    let voters = next.target().len();
    let why = if voters == 0 {
        "the meta service has no quorum without its only member: use `isotherm meta replace`"
            .to_owned()
    } else if voters > VOTERS_MAX && next.joining.is_some() {
        format!("the meta service has at most {VOTERS_MAX} members: remove or replace one")
    } else if next.removed.len() >= REMOVED_MEMBERS_MAX {
        format!("{REMOVED_MEMBERS_MAX} members were removed, which is the limit of a cluster")
    } else {
        return Ok(());
    };
    Err(refusal(why))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn table(members: u64) -> MemberTable {
        let addresses = (1..=members).map(|id| (NodeId(id), format!("m:{id}"))).collect();
        MemberTable { addresses, removed: [NodeId(9)].into(), ..Default::default() }
    }

    fn order(add: Option<u64>, remove: Option<u64>) -> MemberOrder {
        MemberOrder {
            add: add.map(|id| (NodeId(id), format!("m:{id}"))),
            remove: remove.map(NodeId),
        }
    }

    #[test]
    fn order_can_be_repeated_and_cancelled_and_excludes_others() {
        for (first, opposite) in [
            (order(Some(4), None), order(None, Some(4))),
            (order(Some(4), Some(1)), order(None, Some(4))),
            (order(None, Some(1)), order(Some(1), None)),
        ] {
            let ordered = first.applied_to(&table(3), false).unwrap();
            assert_eq!(first.applied_to(&ordered, true).unwrap(), ordered);
            assert_eq!(opposite.applied_to(&ordered, false).unwrap(), table(3));
            assert_eq!(opposite.applied_to(&ordered, true).unwrap().target(), table(3).target());
            assert!(order(Some(5), None).applied_to(&ordered, false).is_err());
        }
    }

    #[test]
    fn there_are_one_to_five_members_and_ids_are_not_used_again() {
        let is_taken =
            |add, remove, members| order(add, remove).applied_to(&table(members), false).is_ok();
        assert!(is_taken(Some(5), None, 4) && !is_taken(Some(6), None, 5));
        assert!(is_taken(Some(6), Some(1), 5) && is_taken(Some(2), Some(1), 1));
        assert!(!is_taken(None, Some(1), 1) && !is_taken(Some(9), None, 1));
        assert!(!is_taken(Some(2), Some(1), 3));
    }
}
