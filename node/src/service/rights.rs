//! Which data the sender of a request may use, by the grants of its certificate or user.
//!
//! A request is refused as a whole unless every key and every span that it names is covered by one grant. The handlers of
//! requests for data take an [`Authorized`] message, which only this module can build.

use super::kv_convert::batch_write;
use crate::metrics as names;
use isotherm_net::{AuditKind, Grant, Policy, Role};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::range_request::Body;
use isotherm_proto::{WireError, internal, v1 as pb};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange};
use tonic::{Request, Status};

/// Keys are shown with at most so many bytes.
const SHOWN_BYTES_MAX: usize = 128;

/// What a request does with keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

impl Access {
    fn as_str(self) -> &'static str {
        if self == Self::Read { "read" } else { "write" }
    }
}

/// A request that says which data it uses.
pub trait UsesData {
    /// The spans that the request reads and writes. A malformed part counts as all keys.
    fn uses(&self) -> Vec<(Access, KeyRange)>;
}

/// A message whose sender may use everything that it names.
pub struct Authorized<T>(T);

impl<T: UsesData> Authorized<T> {
    /// Checks a message of `sender`, and records its use of audited keys. The error says what the sender may not do.
    pub fn new(message: T, sender: &Principal) -> Result<Self, String> {
        // The gateway of a node has checked and recorded the requests that it passes on.
        let Some(peer) = sender.peer().filter(|peer| peer.role < Role::Node) else {
            return Ok(Self(message));
        };
        let policy = Policy::current();
        let audited = policy.as_deref().map_or(&[][..], Policy::audited);
        if peer.grants.is_none() && audited.is_empty() {
            return Ok(Self(message));
        }
        let uses = message.uses();
        if let Some(grants) = sender.grants()
            && let Some((access, span)) =
                uses.iter().find(|(access, span)| !allows(grants, *access, span))
        {
            let why = format!(
                "the rights of {} do not allow to {} {}",
                peer.name,
                access.as_str(),
                describe(span)
            );
            metrics::counter!(names::REQUESTS_REFUSED, "reason" => "rights").increment(1);
            sender.audit(AuditKind::Refusal, &[("why", &why)]);
            return Err(why);
        }
        let audited: Vec<_> = audited.iter().map(|prefix| KeyRange::prefix(prefix)).collect();
        for (access, span) in
            uses.iter().filter(|(_, span)| audited.iter().any(|keys| keys.overlaps(span)))
        {
            let (access, from) = (("access", access.as_str()), shown(span.start()));
            match is_point(span) {
                true => sender.audit(AuditKind::Data, &[access, ("key", &from)]),
                false => sender
                    .audit(AuditKind::Data, &[access, ("from", &from), ("to", &shown(span.end()))]),
            }
        }
        Ok(Self(message))
    }

    /// The same for a request of the public API.
    pub fn of(request: Request<T>) -> Result<Self, Status> {
        let sender = Principal::of(&request);
        Self::new(request.into_inner(), &sender).map_err(denied)
    }

    pub fn into_inner(self) -> T {
        self.0
    }
}

fn allows(grants: &[Grant], access: Access, span: &KeyRange) -> bool {
    let covers = |grant: &Grant| KeyRange::prefix(&grant.prefix).covers(span);
    grants.iter().filter(|grant| grant.may_write || access == Access::Read).any(covers)
}

fn is_point(span: &KeyRange) -> bool {
    span.end().strip_suffix(&[0]) == Some(span.start())
}

fn shown(key: &[u8]) -> String {
    key[..key.len().min(SHOWN_BYTES_MAX)].escape_ascii().to_string()
}

fn describe(span: &KeyRange) -> String {
    match is_point(span) {
        true => format!("the key {}", shown(span.start())),
        false => format!("all keys from \"{}\" to \"{}\"", shown(span.start()), shown(span.end())),
    }
}

fn denied(why: String) -> Status {
    let status = WireError::new(Code::Condition, why).into_detailed_status();
    let details = status.details().to_vec().into();
    Status::with_details(tonic::Code::PermissionDenied, status.message(), details)
}

/// Implements [`UsesData`] for requests that name one key, by the access to it.
macro_rules! uses_its_key {
    ($($request:ident: $access:expr),* $(,)?) => {$(
        impl UsesData for pb::$request {
            fn uses(&self) -> Vec<(Access, KeyRange)> {
                vec![($access, KeyRange::point(&self.key))]
            }
        }
    )*};
}

uses_its_key! {
    GetRequest: Access::Read,
    PutRequest: Access::Write,
    DeleteRequest: Access::Write,
    CompareAndSetRequest: Access::Write,
    IncrementRequest: Access::Write,
}

/// Implements [`UsesData`] for requests that name no keys.
macro_rules! uses_none {
    ($($request:ident),*) => {$(
        impl UsesData for pb::$request {
            fn uses(&self) -> Vec<(Access, KeyRange)> {
                Vec::new()
            }
        }
    )*};
}

uses_none!(TimestampRequest, HoldRequest, ReleaseRequest);

fn read_between(start: &Key, end: &Key) -> (Access, KeyRange) {
    (Access::Read, KeyRange::new(start.clone(), end.clone()).unwrap_or_else(|_| KeyRange::all()))
}

fn read_of(span: Option<&internal::KeyRange>) -> (Access, KeyRange) {
    span.map_or((Access::Read, KeyRange::all()), |span| read_between(&span.start, &span.end))
}

impl UsesData for pb::GetManyRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.keys.iter().map(|key| (Access::Read, KeyRange::point(key))).collect()
    }
}

impl UsesData for pb::BatchRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let keys = |write| {
            batch_write(write)
                .map_or_else(|_| KeyRange::all(), |write| KeyRange::point(write.key()))
        };
        self.writes.iter().map(|write| (Access::Write, keys(write.clone()))).collect()
    }
}

impl UsesData for pb::ScanRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![read_between(&self.start_key, &self.end_key)]
    }
}

impl UsesData for pb::AggregateRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        vec![read_between(&self.start_key, &self.end_key)]
    }
}

impl UsesData for internal::AggregateRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        self.parts.iter().map(|part| read_of(part.span.as_ref())).collect()
    }
}

impl UsesData for internal::RangeRequest {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        let ops = match &self.body {
            Some(Body::Read(read)) => return vec![(Access::Read, KeyRange::point(&read.key))],
            Some(Body::Scan(read)) => return vec![read_of(read.span.as_ref())],
            Some(Body::Write(batch)) => &batch.ops[..],
            Some(Body::NumberedWrite(numbered)) => {
                numbered.batch.as_ref().map_or(&[][..], |batch| &batch.ops)
            }
            None => &[],
        };
        match ops {
            [] => vec![(Access::Write, KeyRange::all())],
            ops => ops.iter().map(|op| (Access::Write, KeyRange::point(&op.key))).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_net::Peer;

    fn rights(grants: Option<&[(&str, bool)]>) -> Principal {
        let grant = |(prefix, may_write): &(&str, bool)| Grant {
            prefix: prefix.as_bytes().to_vec(),
            may_write: *may_write,
        };
        let grants = grants.map(|grants| grants.iter().map(grant).collect());
        let peer = Peer { role: Role::Client, name: "shop".into(), grants };
        Principal::new(peer, ([127, 0, 0, 1], 1).into())
    }

    impl UsesData for (Access, KeyRange) {
        fn uses(&self) -> Vec<(Access, KeyRange)> {
            vec![self.clone()]
        }
    }

    fn check(sender: &Principal, access: Access, span: KeyRange) -> Result<(), String> {
        Authorized::new((access, span), sender).map(drop)
    }

    #[test]
    fn span_needs_one_grant_that_covers_all_of_it() {
        let rights = rights(Some(&[("a/", false), ("b/", true), ("b0", true)]));
        let allows = |access, span: KeyRange| check(&rights, access, span).is_ok();
        for key in ["a/", "a/1", "b/1", "b0"] {
            assert!(allows(Access::Read, KeyRange::point(key.as_bytes())), "{key}");
        }
        for key in ["", "a", "a0", "b", "b1", "c"] {
            assert!(!allows(Access::Read, KeyRange::point(key.as_bytes())), "{key}");
        }
        assert!(!allows(Access::Write, KeyRange::point(b"a/1")));
        assert!(allows(Access::Write, KeyRange::prefix(b"b/x")));
        assert!(allows(Access::Read, KeyRange::prefix(b"b/")));
        // `b0` follows directly on `b/`, but the span needs both grants.
        assert!(!allows(Access::Read, KeyRange::new("b/", "b1").unwrap()));
        assert!(!allows(Access::Read, KeyRange::all()));
        assert!(!allows(Access::Read, KeyRange::new("b/", "").unwrap()));
    }

    #[test]
    fn certificates_without_grants_are_for_all_data() {
        assert!(check(&rights(None), Access::Write, KeyRange::all()).is_ok());
        assert!(check(&Principal::default(), Access::Write, KeyRange::all()).is_ok());
        let refused = check(&rights(Some(&[])), Access::Read, KeyRange::point(b"k")).unwrap_err();
        assert_eq!(refused, "the rights of shop do not allow to read the key k");
    }
}
