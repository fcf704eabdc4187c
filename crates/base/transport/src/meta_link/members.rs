//! The members that a link knows. It learns them from members, and from nodes if those do not respond.

use super::{MEMBERS_TIMEOUT, MetaLink};
use crate::channel::channel_as;
use crate::generation::Generation;
use isotherm_proto::internal::known_members_service_client::KnownMembersServiceClient;
use isotherm_proto::internal::{KnownMembersRequest, MemberTable};
use isotherm_types::NodeId;
use isotherm_types::limits::NODES_MAX;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Number of nodes that are asked at a time.
const ASKED_NODES: usize = 3;

fn learn(known: &watch::Sender<MemberTable>, table: MemberTable) {
    known.send_if_modified(|known| {
        // Until the first change of the members, their addresses can change without a new revision.
        let is_news = (table.generation, table.revision) >= (known.generation, known.revision)
            && !table.members.is_empty()
            && table != *known;
        if is_news {
            *known = table;
        }
        is_news
    });
}

impl MetaLink {
    /// The newest known members; empty if none were learned yet.
    pub fn members(&self) -> MemberTable {
        self.members.borrow().clone()
    }

    /// The newest known generation of the service.
    pub fn generation(&self) -> Generation {
        Generation(self.members.clone())
    }

    /// Reports changes of [`Self::members`].
    pub fn watch_members(&self) -> watch::Receiver<MemberTable> {
        self.members.subscribe()
    }

    /// Takes the members of this link's cluster, unless newer ones are known.
    pub fn learn_members(&self, table: MemberTable) {
        let is_recovered = table.generation > self.members.borrow().generation;
        learn(&self.members, table);
        if is_recovered {
            self.forget_leader();
        }
    }

    /// Notes a node that can be asked for the members.
    pub fn note_node(&self, node: NodeId, address: &str) {
        let mut state = self.state.lock();
        address.clone_into(state.nodes.entry(node).or_default());
        if state.nodes.len() > NODES_MAX {
            state.nodes.pop_first();
        }
    }

    /// Asks the next few nodes if the last search or request failed: all known members may have been replaced. In tasks
    /// of their own, because a search is often dropped, and must not take longer.
    pub(super) fn ask_nodes(&self) {
        let cluster = self.cluster();
        let mut state = self.state.lock();
        let is_due = state.nodes_asked.is_none_or(|at| at.elapsed() >= MEMBERS_TIMEOUT);
        let count = state.nodes.len();
        let has_failed =
            std::mem::replace(&mut state.is_searching, true) || state.trouble.is_some();
        if !has_failed || !is_due || count == 0 || cluster == 0 {
            return;
        }
        state.nodes_asked = Some(Instant::now());
        state.next_node = (state.next_node + ASKED_NODES) % count;
        for address in
            state.nodes.values().cycle().skip(state.next_node).take(ASKED_NODES.min(count))
        {
            let Ok(channel) = channel_as(address, &self.credentials) else { continue };
            let known = self.members.clone();
            isotherm_task::spawn(async move {
                let mut node = KnownMembersServiceClient::new(channel);
                let asked =
                    timeout(MEMBERS_TIMEOUT, node.known_members(KnownMembersRequest {})).await;
                if let Ok(Ok(response)) = asked
                    && response.get_ref().cluster_id == cluster
                {
                    learn(&known, response.into_inner().table.unwrap_or_default());
                }
            });
        }
    }
}
