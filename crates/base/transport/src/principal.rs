//! The sender of a request, and which keys it may learn from routes.

use isotherm_net::{AuditKind, Grant, Peer};
use isotherm_proto::internal as pb;
use isotherm_types::{Key, KeyRange};
use std::net::SocketAddr;
use tonic::Request;

/// The sender of a request. In a cluster without certificates it is unknown, and may do everything.
#[derive(Debug, Clone, Default)]
pub struct Principal(Option<(Peer, SocketAddr)>);

impl Principal {
    /// The holder of a certificate or a token, at `address`.
    pub fn new(peer: Peer, address: SocketAddr) -> Self {
        Self(Some((peer, address)))
    }

    /// The sender of a request that a server has received.
    pub fn of<T>(request: &Request<T>) -> Self {
        request.extensions().get().cloned().unwrap_or_default()
    }

    /// Its name and its rights.
    pub fn peer(&self) -> Option<&Peer> {
        self.0.as_ref().map(|(peer, _)| peer)
    }

    /// Where it has connected from.
    pub fn address(&self) -> Option<SocketAddr> {
        self.0.as_ref().map(|(_, address)| *address)
    }

    /// The parts of the data that it may use; `None`: all data.
    pub fn grants(&self) -> Option<&[Grant]> {
        self.peer()?.grants.as_deref()
    }

    /// Records in the audit log what it did, unless it is unknown.
    pub fn audit(&self, kind: AuditKind, fields: &[(&str, &str)]) {
        if let Some((peer, address)) = &self.0 {
            kind.record(Some(peer), Some(*address), fields);
        }
    }

    /// The span of a range as this sender may see it; `None`: not at all.
    ///
    /// Ranges begin at keys of their users. So a bound outside of the grants is moved back to the end of the grant before
    /// it. The visible spans still cover all keys once, and every granted key is in its true range. A request for another
    /// key reaches some node, which refuses it.
    pub fn clip(&self, span: &KeyRange) -> Option<KeyRange> {
        let Some(grants) = self.grants() else { return Some(span.clone()) };
        let clip = |bound: &Key| {
            if grants.iter().any(|grant| bound.starts_with(&grant.prefix)) {
                return bound.clone();
            }
            let ends = grants.iter().map(|grant| KeyRange::prefix(&grant.prefix).end().clone());
            ends.filter(|end| end <= bound).max().unwrap_or_default()
        };
        let (start, end) = (clip(span.start()), clip(span.end()));
        (start < end || span.end().is_empty()).then(|| KeyRange::new(start, end).ok()).flatten()
    }

    /// Clips a descriptor. Returns its span, unless the sender may not see it.
    fn clip_descriptor(&self, descriptor: &mut pb::Descriptor) -> Option<KeyRange> {
        let span = self.clip(&descriptor.span.take()?.try_into().ok()?)?;
        descriptor.span = Some((&span).into());
        Some(span)
    }

    /// The keys whose ranges are candidates for a lookup of `wanted`. A clipped range can begin before the true one, and
    /// a response that depends on the true start would let the sender find that key by bisection.
    ///
    /// So the candidates end at the first bound from the end of `wanted` on that clipping does not move.
    pub fn candidates(&self, wanted: &KeyRange) -> KeyRange {
        let Some(grants) = self.grants() else { return wanted.clone() };
        let end = wanted.end();
        let mut granted = grants.iter().map(|grant| KeyRange::prefix(&grant.prefix));
        if end.is_empty() || granted.any(|span| span.contains(end) || span.end() == end) {
            return wanted.clone();
        }
        KeyRange::new(wanted.start().clone(), self.next_grant(end))
            .unwrap_or_else(|_| KeyRange::all())
    }

    /// The first granted prefix after `key`; empty if there is none.
    fn next_grant(&self, key: &Key) -> Key {
        let grants = self.grants().unwrap_or_default();
        let starts = grants.iter().map(|grant| Key::copy_from_slice(&grant.prefix));
        starts.filter(|start| start > key).min().unwrap_or_default()
    }

    /// `None` if this sender may see the range with `span`. Otherwise a bound: the next visible range is the last one that
    /// starts before it. An empty bound is the end of the key space.
    pub fn hidden_until(&self, span: &KeyRange) -> Option<Key> {
        self.clip(span).is_none().then(|| self.next_grant(span.end()))
    }

    /// The route of a range for a lookup of the keys in `wanted`, as this sender may see it.
    pub fn clip_route(
        &self,
        mut route: pb::RangeLocation,
        wanted: &KeyRange,
    ) -> Option<pb::RangeLocation> {
        if self.grants().is_none() {
            return Some(route);
        }
        let span = self.clip_descriptor(route.descriptor.as_mut()?)?;
        span.overlaps(wanted).then(|| pb::RangeLocation { size_bytes: 0, load: None, ..route })
    }

    /// The nodes as this sender may see them: their loads and sizes tell about the data of others.
    pub fn clip_nodes(&self, mut list: pb::ListNodesResponse) -> pb::ListNodesResponse {
        if self.grants().is_some() {
            for node in &mut list.nodes {
                (node.disk_total_bytes, node.disk_free_bytes) = (0, 0);
                (node.load, node.capacity_cores) = (0.0, 0.0);
            }
        }
        list
    }

    /// Clips the descriptors with which an error corrects the routes of a client.
    pub fn clip_error(&self, error: &mut pb::Error) {
        if self.grants().is_some() {
            error.descriptors.retain_mut(|descriptor| self.clip_descriptor(descriptor).is_some());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_net::Role;

    #[test]
    fn candidates_of_a_lookup_end_at_the_next_granted_key() {
        let grant =
            |prefix: &'static str| Grant { prefix: Key::from(prefix).into(), may_write: false };
        let grants = Vec::from(["b", "m"].map(grant));
        let peer = Peer { role: Role::Client, name: "shop".into(), grants: Some(grants.into()) };
        let principal = Principal::new(peer, ([127, 0, 0, 1], 1).into());
        let until = |end: &str| KeyRange::new("b".to_owned(), end.to_owned()).unwrap();
        for (wanted, end) in [("b1", "b1"), ("c", "c"), ("d", "m"), ("x", ""), ("", "")] {
            assert_eq!(principal.candidates(&until(wanted)), until(end), "{wanted}");
        }
    }

    #[test]
    fn clipped_ranges_cover_all_keys_route_granted_ones_and_show_no_others() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut key = |length_max| -> Key {
            (0..rng.usize(1..=length_max)).map(|_| [0, 1, 2, 255][rng.usize(..4)]).collect()
        };
        for round in 0..2_000 {
            let grants: Vec<_> =
                (0..round % 4).map(|_| Grant { prefix: key(2).into(), may_write: false }).collect();
            let granted: Vec<_> =
                grants.iter().map(|grant| KeyRange::prefix(&grant.prefix)).collect();
            let is_granted = |key: &Key| granted.iter().any(|span| span.contains(key));
            let peer =
                Peer { role: Role::Client, name: "shop".into(), grants: Some(grants.into()) };
            let principal = Principal::new(peer, ([127, 0, 0, 1], 1).into());
            let bounds: std::collections::BTreeSet<_> = (0..6).map(|_| key(3)).collect();
            let ranges = KeyRange::all().split_at(&Vec::from_iter(bounds)).unwrap();
            let seen: Vec<_> =
                ranges.iter().filter_map(|range| Some((range, principal.clip(range)?))).collect();
            for range in &ranges {
                let Some(end) = principal.hidden_until(range) else { continue };
                let target = ranges.iter().rfind(|to| end.is_empty() || *to.start() < end);
                let next = seen.iter().map(|(to, _)| *to).find(|to| to.start() > range.start());
                assert_eq!(target, next, "one step skips exactly the hidden ranges");
            }
            for (_, span) in &seen[1..] {
                assert!(
                    is_granted(span.start()) || granted.iter().any(|of| of.end() == span.start()),
                    "{span:?}"
                );
            }
            for key in (0..20).map(|_| key(4)) {
                let routes: Vec<_> = seen.iter().filter(|(_, span)| span.contains(&key)).collect();
                assert!(
                    routes.len() == 1 && (routes[0].0.contains(&key) || !is_granted(&key)),
                    "{key:?}: {seen:?}"
                );
                assert!(routes[0].0.overlaps(&principal.candidates(&KeyRange::point(&key))));
            }
        }
    }
}
