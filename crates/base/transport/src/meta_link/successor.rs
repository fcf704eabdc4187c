//! Follows an election of the meta service, so that a caller need not wait for the timeout of a leader that has fallen silent.

use super::search::Search;
use super::{MEMBERS_TIMEOUT, MetaLink};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_types::{Backoff, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pauses before the requests to one member. A planned handover takes only a few round trips.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(50));

impl MetaLink {
    /// The member that is remembered as the leader.
    pub fn leader_id(&self) -> Option<NodeId> {
        self.state.lock().leader.as_ref().map(|leader| NodeId(leader.id))
    }

    /// Ends when most members name one leader other than `former`, and remembers that leader. Has no time limit.
    pub fn successor(&self, former: Option<NodeId>) -> BoxFuture<'_, ()> {
        Box::pin(self.follow_election(former))
    }

    /// Asks each member at its own pace, because the silent one would delay a common round.
    async fn follow_election(&self, former: Option<NodeId>) {
        let addresses = self.addresses();
        let ask = |position: usize, asked_before: u32| {
            let address = addresses[position].as_str();
            async move {
                sleep(BACKOFF.pause(asked_before)).await;
                (position, asked_before, timeout(MEMBERS_TIMEOUT, self.ask_member(address)).await)
            }
        };
        let mut asked = FuturesUnordered::new();
        for position in 0..addresses.len() {
            asked.push(ask(position, 0));
        }
        let mut latest = BTreeMap::new();
        while let Some((position, asked_before, response)) = asked.next().await {
            asked.push(ask(position, asked_before.saturating_add(1)));
            let Ok(Ok(response)) = response else {
                latest.remove(&position);
                continue;
            };
            latest.insert(position, response);
            let mut search = Search::new(self.cluster(), addresses.len());
            search.generation = self.members.borrow().generation;
            for response in latest.values() {
                search.note(Ok(response.clone()));
            }
            let is_new = search.result().is_ok_and(|found| Some(NodeId(found.leader_id)) != former);
            if is_new && search.has_majority() && self.adopt(&search).is_ok() {
                return;
            }
        }
    }
}
