//! The route cache: descriptors and leaders of ranges, and addresses of nodes.
//!
//! Descriptors come from the map of the meta service, and from nodes in `EpochMismatch` errors. A newer
//! version of a span always replaces an older one and never the reverse, so that a map that lags behind
//! cannot undo an update from a node. Every response of the meta service has the addresses of the nodes; they
//! are refreshed when a connection to a node fails. While the meta service is unavailable, the nodes return
//! the routes of the ranges that they host (`node_routes.rs`).
//!
//! The order of versions has one exception, for changed grants: see `Router::learn_for`.
//!
//! The first response determines the cluster of the client. From then on responses of another cluster are
//! refused, even if it has taken over the addresses.

use crate::route::Route;
use crate::shared_lookup::SharedLookup;
use crate::{ClientError, ErrorKind};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{self as pb, GetRangesRequest};
use isotherm_transport::{Channel, MetaClient, MetaLink};
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::{ClusterId, Key, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId};
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::time::{Duration, Instant};

const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which a lookup at the meta service is sent to the nodes as well.
const NODES_AFTER: Duration = Duration::from_millis(500);
/// Most ranges per lookup.
const FETCH_RANGES: u32 = 256;
/// Minimum interval between two refreshes of the addresses: many operations notice a lost node at the same
/// time.
const ADDRESSES_EVERY: Duration = Duration::from_millis(250);

/// Why a lookup at the meta service failed.
enum MetaError {
    Unreachable(WireError),
    Refused(WireError),
}

#[derive(Default)]
struct State {
    by_start: BTreeMap<Key, Arc<Route>>,
    /// Address of each node, and the incarnation to which it belongs.
    addresses: HashMap<NodeId, (String, u64)>,
}

/// The route cache of a client.
pub(crate) struct Router {
    pub(super) meta: Arc<MetaLink>,
    state: RwLock<State>,
    fetching: SharedLookup,
    addresses_refreshed: Mutex<Option<Instant>>,
    /// Channels for unary RPCs, by address.
    pub(super) channels: Mutex<HashMap<String, Channel>>,
}

impl Router {
    pub fn new(meta: Arc<MetaLink>) -> Self {
        let (state, fetching) = (RwLock::default(), SharedLookup::default());
        let channels = Mutex::default();
        Self { meta, state, fetching, addresses_refreshed: Mutex::default(), channels }
    }

    /// The id of the cluster; 0: not known yet.
    pub fn cluster(&self) -> u64 {
        self.meta.cluster()
    }

    /// Whether `id` is the cluster of this client. The first id becomes it; 0 (unknown) is accepted.
    pub fn is_our_cluster(&self, id: u64) -> bool {
        self.meta.pin(id)
    }

    pub fn address(&self, node: NodeId) -> Option<String> {
        self.state.read().addresses.get(&node).map(|(address, _)| address.clone())
    }

    /// Whether `address` is the known address of `node`.
    pub fn is_address(&self, node: NodeId, address: &str) -> bool {
        self.state.read().addresses.get(&node).is_some_and(|(known, _)| known == address)
    }

    /// The addresses of all known nodes.
    pub fn addresses(&self) -> Vec<(NodeId, String)> {
        let state = self.state.read();
        state.addresses.iter().map(|(node, (address, _))| (*node, address.clone())).collect()
    }

    /// Replaces all addresses by the list of the meta service. Nodes that it does not contain were removed
    /// from the cluster.
    fn replace_addresses(&self, nodes: &[pb::NodeAddress]) {
        let entry =
            |node: &pb::NodeAddress| (NodeId(node.id), (node.address.clone(), node.incarnation));
        let addresses: HashMap<_, _> = nodes.iter().map(entry).collect();
        let is_known = |at: &String| addresses.values().any(|(address, _)| address == at);
        self.channels.lock().retain(|address, _| is_known(address));
        nodes.iter().for_each(|node| self.meta.note_node(NodeId(node.id), &node.address));
        self.state.write().addresses = addresses;
    }

    /// Updates addresses. Those from nodes may be outdated and are used only if their incarnation is newer.
    pub fn note_addresses(&self, nodes: &[pb::NodeAddress], by_meta: bool) {
        let mut state = self.state.write();
        for node in nodes {
            let known = state.addresses.get(&NodeId(node.id));
            if by_meta || known.is_none_or(|(_, incarnation)| *incarnation < node.incarnation) {
                let entry = (node.address.clone(), node.incarnation);
                state.addresses.insert(NodeId(node.id), entry);
                self.meta.note_node(NodeId(node.id), &node.address);
            }
        }
    }

    /// The ids of all known nodes.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.state.read().addresses.keys().copied().collect()
    }

    /// The cached route of `key`.
    pub fn cached(&self, key: &[u8]) -> Option<Arc<Route>> {
        let state = self.state.read();
        let (_, route) = state.by_start.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        route.descriptor.span.contains(key).then(|| route.clone())
    }

    /// The cached route of the last keys before `end` (empty: the end of the key space).
    pub fn cached_before(&self, end: &Key) -> Option<Arc<Route>> {
        let state = self.state.read();
        let last = if end.is_empty() {
            state.by_start.iter().next_back()
        } else {
            state.by_start.range::<[u8], _>((Unbounded, Excluded(&end[..]))).next_back()
        };
        let (_, route) = last?;
        let route_end = route.descriptor.span.end();
        let reaches = route_end.is_empty() || (!end.is_empty() && route_end >= end);
        reaches.then(|| route.clone())
    }

    /// The route of `key`, from the cache or from a lookup.
    pub async fn locate(&self, key: &[u8]) -> Result<Arc<Route>, ClientError> {
        if let Some(route) = self.cached(key) {
            return Ok(route);
        }
        let span = KeyRange::new(Key::copy_from_slice(key), Key::new());
        let span = span.expect("an unbounded end follows every key");
        let found = self.fetching.share(|| self.cached(key), self.fetch(&span)).await?;
        found.ok_or_else(unknown)
    }

    /// The route of the last keys before `end` (empty: the end of the key space).
    pub async fn locate_before(&self, end: &Key) -> Result<Arc<Route>, ClientError> {
        if let Some(route) = self.cached_before(end) {
            return Ok(route);
        }
        let span = KeyRange::new(last_key_before(end), Key::new());
        let span = span.expect("an unbounded end follows every key");
        let found = self.fetching.share(|| self.cached_before(end), self.fetch(&span)).await?;
        found.ok_or_else(unknown)
    }

    /// Refreshes the addresses of the nodes, unless that was done just before. It returns only final errors: the
    /// meta service refuses this client, or another cluster has taken over its address.
    pub async fn refresh_addresses(&self) -> Result<(), WireError> {
        let now = Instant::now();
        let is_due = |last: Instant| now.duration_since(last) >= ADDRESSES_EVERY;
        {
            let mut refreshed = self.addresses_refreshed.lock();
            if !refreshed.is_none_or(is_due) {
                return Ok(());
            }
            *refreshed = Some(now);
        }
        match self.query_meta(None, 0, 1).await {
            Err(MetaError::Refused(error))
                if matches!(error.code(), Code::Condition | Code::Incompatible) =>
            {
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Looks up routes at the meta service, and at the nodes if it does not respond soon.
    async fn fetch(&self, span: &KeyRange) -> Result<(), ClientError> {
        let meta = self.fetch_from_meta(span);
        tokio::pin!(meta);
        let fetched = tokio::time::timeout(NODES_AFTER, &mut meta).await;
        let has_responded = match &fetched {
            Ok(Ok(())) => true,
            Ok(Err(error)) => {
                !matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Unavailable)
            }
            Err(_) => false,
        };
        if !has_responded && self.fetch_from_nodes(span).await {
            return Ok(());
        }
        match fetched {
            Ok(fetched) => fetched,
            Err(_) => meta.await,
        }
    }

    async fn fetch_from_meta(&self, span: &KeyRange) -> Result<(), ClientError> {
        let response = self.get_ranges(Some(span), 0, FETCH_RANGES).await?;
        for location in response.ranges {
            let Some(descriptor) = location.descriptor else { continue };
            self.learn_for(
                Some(&span.start()[..]),
                descriptor.try_into()?,
                NodeId(location.leader_node),
            );
        }
        Ok(())
    }

    /// Gets ranges from the meta service, and updates the addresses of the nodes from its response.
    pub async fn get_ranges(
        &self,
        span: Option<&KeyRange>,
        range_id: u64,
        limit: u32,
    ) -> Result<pb::GetRangesResponse, ClientError> {
        self.query_meta(span, range_id, limit).await.map_err(|error| match error {
            MetaError::Unreachable(error) => {
                ClientError { kind: ErrorKind::Unreachable, ..error.into() }
            }
            MetaError::Refused(error) => error.into(),
        })
    }

    async fn query_meta(
        &self,
        span: Option<&KeyRange>,
        range_id: u64,
        limit: u32,
    ) -> Result<pb::GetRangesResponse, MetaError> {
        let (span, cluster_id) = (span.map(Into::into), self.cluster());
        let request = GetRangesRequest { span, limit, range_id, cluster_id };
        let ask = |mut leader: MetaClient| async move { leader.get_ranges(request).await };
        let response = self.meta.ask(FETCH_TIMEOUT, ask).await;
        let response = response.map_err(|error| match error.code() {
            // This client has no right to ask, or belongs to another cluster.
            Code::Condition | Code::Incompatible => MetaError::Refused(error),
            _ => MetaError::Unreachable(error),
        })?;
        self.meta.check(response.error.clone()).map_err(MetaError::Refused)?;
        if !self.is_our_cluster(response.cluster_id) {
            let (ours, found) = (ClusterId(self.cluster()), ClusterId(response.cluster_id));
            let why =
                format!("the meta service now belongs to cluster {found}, this client to {ours}");
            return Err(MetaError::Refused(WireError::new(Code::Incompatible, why)));
        }
        self.replace_addresses(&response.nodes);
        Ok(response)
    }

    /// Caches a descriptor, unless a newer one is known for any part of its span. Returns whether it was
    /// cached. If `leader` is 0 (unknown), the previous leader of the span is used: the first leader of a
    /// child is the leader of its parent.
    pub fn learn(&self, descriptor: RangeDescriptor, leader: NodeId) -> bool {
        self.learn_for(None, descriptor, leader)
    }

    /// As [`Self::learn`]. If the meta service returned the descriptor for the key `looked_up`, which it contains and
    /// which has no route, it also replaces other ranges with a higher version. After a change of grants the clipped
    /// spans of unrelated ranges can overlap, and their versions do not say which is newer.
    fn learn_for(
        &self,
        looked_up: Option<&[u8]>,
        descriptor: RangeDescriptor,
        leader: NodeId,
    ) -> bool {
        let mut state = self.state.write();
        let span = &descriptor.span;
        let before = state.by_start.range(..=span.start().clone()).next_back();
        let inside = state.by_start.range(span.start().clone()..);
        let overlapping: Vec<_> = before
            .into_iter()
            .chain(inside.take_while(|(start, _)| span.is_before_end(start)))
            .filter(|(_, route)| route.descriptor.span.overlaps(span))
            .map(|(start, route)| (start.clone(), route.clone()))
            .collect();
        let fills_gap = looked_up.is_some_and(|key| {
            span.contains(key)
                && !overlapping.iter().any(|(_, route)| route.descriptor.span.contains(key))
        });
        let is_old = |route: &Route| {
            let known = route.descriptor.epoch;
            let order = |e: RangeEpoch| (e.version, e.conf_ver);
            // Spans are clipped to the grants of this client, so they change with its rights, too.
            let is_same = known == descriptor.epoch && route.descriptor.span == *span;
            match route.descriptor.id == descriptor.id {
                true => is_same || order(known) > order(descriptor.epoch),
                false => known.version > descriptor.epoch.version && !fills_gap,
            }
        };
        if let Some((_, known)) = overlapping.iter().find(|(_, route)| is_old(route)) {
            if known.descriptor.id == descriptor.id && leader != NodeId(0) {
                known.led_by(leader);
            }
            // An older route of this range is wrong in any case. Without it, the next request asks the meta service.
            for (start, route) in &overlapping {
                let cached = &route.descriptor;
                if cached.id == descriptor.id && cached.epoch.version < descriptor.epoch.version {
                    state.by_start.remove(start);
                }
            }
            return false;
        }
        let before = overlapping.first().map(|(_, route)| route.leader());
        let before = before.filter(|node| descriptor.replica_on(*node).is_some());
        let leader = if leader == NodeId(0) { before.unwrap_or(leader) } else { leader };
        for (start, _) in overlapping {
            state.by_start.remove(&start);
        }
        let route = Route::new(descriptor, leader);
        state.by_start.insert(route.descriptor.span.start().clone(), Arc::new(route));
        true
    }

    /// Removes an outdated route, so that the next request looks it up again.
    pub fn forget(&self, range: RangeId) {
        self.state.write().by_start.retain(|_, route| route.descriptor.id != range);
    }

    /// As [`Self::forget`], for many ranges in one pass.
    pub fn forget_all(&self, ranges: &HashSet<RangeId>) {
        self.state.write().by_start.retain(|_, route| !ranges.contains(&route.descriptor.id));
    }
}

/// The last key before `end` (empty: the end of the key space) up to the maximum key length. No range starts
/// between it and `end`, so the range that contains it reaches `end`.
fn last_key_before(end: &Key) -> Key {
    let mut key = end.to_vec();
    match key.pop() {
        None => {}
        Some(0) => return key.into(),
        Some(last) => key.push(last - 1),
    }
    key.resize(key.len().max(KEY_BYTES_MAX), 0xff);
    key.into()
}

fn unknown() -> ClientError {
    ClientError::new(ErrorKind::Unavailable, "the cluster has no range for the key yet")
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::RangeEpoch;

    fn range(id: u64, start: &str, end: &str, version: u64) -> RangeDescriptor {
        let span = KeyRange::new(start.to_owned(), end.to_owned()).expect("ordered");
        let mut d = RangeDescriptor::first(RangeId(id), span, &[NodeId(1), NodeId(2)]);
        d.epoch = RangeEpoch { version, conf_ver: 1 };
        d
    }

    fn found(router: &Router, key: &str) -> Option<(u64, u64)> {
        let route = router.cached(key.as_bytes())?;
        Some((route.descriptor.id.get(), route.descriptor.epoch.version))
    }

    #[test]
    fn older_descriptor_does_not_replace_a_newer_one() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        router.learn(range(1, "", "", 1), NodeId(1));
        assert_eq!(found(&router, "x"), Some((1, 1)));
        router.learn(range(1, "", "m", 2), NodeId(1));
        assert_eq!((found(&router, "a"), found(&router, "x")), (Some((1, 2)), None));
        router.learn(range(1, "", "", 1), NodeId(1));
        assert_eq!(found(&router, "x"), None, "a map that lags behind");
        router.learn(range(2, "m", "", 2), NodeId(0));
        assert_eq!(found(&router, "x"), Some((2, 2)));
        let last = router.cached_before(&Key::new()).expect("known");
        assert_eq!(last.descriptor.id, RangeId(2));
        let first = router.cached_before(&Key::from_static(b"m")).expect("known");
        assert_eq!(first.descriptor.id, RangeId(1));
    }

    #[test]
    fn outdated_route_is_dropped_also_if_its_successor_is_refused() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        router.learn(range(1, "a0", "m", 9), NodeId(1));
        router.learn(range(2, "m", "", 2), NodeId(1));
        assert!(!router.learn(range(2, "a0", "", 3), NodeId(1)));
        assert!(router.learn_for(Some(b"z"), range(2, "a0", "", 3), NodeId(1)), "a route is left");
    }

    #[test]
    fn route_that_was_clipped_to_earlier_grants_gives_way_only_for_a_key_without_a_route() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        router.learn(range(1, "a0", "m0", 9), NodeId(1));
        assert!(!router.learn(range(2, "a0", "", 2), NodeId(1)));
        let from_meta =
            |key: &str| router.learn_for(Some(key.as_bytes()), range(2, "a0", "", 2), NodeId(1));
        assert!(!from_meta("b"), "the key has a route");
        assert!(!from_meta("a"), "the range does not contain the key");
        assert!(from_meta("z/1"));
        assert_eq!(found(&router, "z/1"), Some((2, 2)));
    }

    #[test]
    fn older_conf_ver_does_not_replace_a_newer_one() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        let with_conf_ver = |conf_ver| {
            let mut d = range(1, "", "", 2);
            d.epoch.conf_ver = conf_ver;
            d
        };
        assert!(router.learn(with_conf_ver(3), NodeId(0)));
        assert!(!router.learn(with_conf_ver(2), NodeId(0)));
        assert!(router.learn(with_conf_ver(4), NodeId(0)));
    }

    #[test]
    fn first_presumed_leader_of_a_child_is_that_of_its_parent() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        router.learn(range(1, "", "", 1), NodeId(2));
        router.learn(range(1, "", "m", 2), NodeId(0));
        assert_eq!(router.cached(b"a").expect("known").target(), NodeId(2));
    }

    #[test]
    fn last_key_before_an_end_has_the_maximum_length() {
        let before = |end: &'static [u8]| last_key_before(&Key::from_static(end));
        assert_eq!(before(b"a\0"), Key::from_static(b"a"));
        assert_eq!(before(b"\0"), Key::new());
        for end in [&b"b"[..], b"ab", b"\x01"] {
            let last = before(end);
            assert!(last[..] < *end && last.len() == KEY_BYTES_MAX);
            assert!(last.ends_with(&[0xff; 16]) && last[end.len() - 1] == end[end.len() - 1] - 1);
        }
        assert!(before(b"").iter().all(|byte| *byte == 0xff));
    }

    #[test]
    fn replicas_are_tried_in_turn_while_the_leader_is_unknown() {
        let router = Router::new(Arc::new(MetaLink::new(Vec::new())));
        router.learn(range(1, "", "", 1), NodeId(1));
        let route = router.cached(b"x").expect("known");
        assert_eq!(route.target(), NodeId(1));
        assert!(route.not_led_by(NodeId(1), Some(NodeId(2))));
        assert_eq!(route.target(), NodeId(2));
        assert!(!route.not_led_by(NodeId(2), None));
        assert_ne!(route.target(), route.target());
    }
}
