//! Keeps the links of this process in line with the table of members.

use super::removal::mark_removed;
use crate::error::MetaError;
use crate::member::{MemberClient, Meta, ask_all};
use isotherm_transport::Peers;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

const TICK: Duration = Duration::from_millis(200);
/// After this time without a leader the others are asked: a removed member gets no entries any more, and one that was
/// down may not know the members that can elect it.
const ASK_AFTER: Duration = Duration::from_secs(1);

/// Asks the known members and those of `--join` for a newer table.
pub(super) async fn ask_for_table(meta: &Meta, client: &dyn MemberClient) {
    let Some(cluster) = meta.cluster() else { return };
    let mut others = BTreeSet::from_iter(meta.others());
    others.extend(meta.configured().iter().filter(|(id, _)| *id != meta.me()).cloned());
    for (_, response) in ask_all(client, Vec::from_iter(others)).await {
        if let Ok(report) = response
            && report.cluster == Some(cluster)
        {
            meta.hear(report.table);
        }
    }
}

/// Returns when this member was removed.
pub(super) async fn follow_members(
    meta: &Meta,
    client: &dyn MemberClient,
    peers: &Peers,
    data_dir: &Path,
) -> MetaError {
    let asking = async {
        loop {
            sleep(ASK_AFTER).await;
            if !meta.group().is_led(ASK_AFTER).await {
                ask_for_table(meta, client).await;
            }
        }
    };
    let linking = async {
        while !meta.member_table().removed.contains(&meta.me()) {
            link(meta, peers);
            sleep(TICK).await;
        }
    };
    tokio::select! {
        biased;
        () = linking => {}
        () = asking => {}
    }
    // An empty directory stays usable with another id.
    if meta.cluster().is_some() {
        mark_removed(data_dir, &Vec::from_iter(meta.member_table().addresses.into_values()));
    }
    MetaError::Removed { member: meta.me() }
}

fn link(meta: &Meta, peers: &Peers) {
    meta.others().iter().for_each(|(id, address)| peers.set_address(*id, address));
    meta.member_table().removed.iter().for_each(|id| peers.forget(*id));
}
