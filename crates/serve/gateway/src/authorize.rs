//! Which data the sender of a request may use, by the grants of its certificate or user.
//!
//! A request is refused as a whole unless every key and every span that it names is covered by one grant. The handlers of
//! requests for data take an [`Authorized`] message, which only this module can build.

use crate::error::GatewayError;
use crate::metrics as names;
use crate::request::{Access, Get, GetMany, KeyUse, Transact, UsesData};
use isotherm_client::Action;
use isotherm_net::{AuditKind, Grant, Policy, Role};
use isotherm_transport::Principal;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::time::Duration;

/// Most bytes of a key that an error shows.
const SHOWN_BYTES_MAX: usize = 128;

/// A message whose sender may use everything that it names.
#[derive(Clone)]
pub struct Authorized<T>(T);

impl<T: UsesData> Authorized<T> {
    /// Checks a message of `sender`, and records its use of audited keys. The error says what the sender may not do.
    pub fn new(message: T, sender: &Principal) -> Result<Self, GatewayError> {
        Self::check(&message, sender, true)?;
        Ok(Self(message))
    }

    /// Refuses early a message that is queued, and passes [`Self::new`] when it runs. Records only a refusal.
    pub fn precheck(message: &T, sender: &Principal) -> Result<(), GatewayError> {
        Self::check(message, sender, false)
    }

    fn check(message: &T, sender: &Principal, records_use: bool) -> Result<(), GatewayError> {
        // The gateway of a node has checked and recorded the requests that it passes on.
        let Some(peer) = sender.peer().filter(|peer| peer.role < Role::Node) else {
            return Ok(());
        };
        if peer.role < T::ROLE {
            let (role, name, required) = (peer.role, &peer.name, T::ROLE);
            let why = format!(
                "the rights of the {role} {name} do not suffice: this needs the role {required}"
            );
            return Err(deny(sender, why));
        }
        let policy = Policy::current().filter(|_| records_use);
        let audited = policy.as_deref().map_or(&[][..], Policy::audited);
        if peer.grants.is_none() && audited.is_empty() {
            return Ok(());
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
            return Err(deny(sender, why));
        }
        // Otherwise requests without keys would pass, and a hold keeps the history of all keys.
        if sender.grants().is_some_and(<[Grant]>::is_empty) {
            let why =
                format!("the rights of {} do not allow anything: see `isotherm grant`", peer.name);
            return Err(deny(sender, why));
        }
        let audited: Vec<_> = audited.iter().map(|prefix| KeyRange::prefix(prefix)).collect();
        for (access, span) in
            uses.iter().filter(|(_, span)| audited.iter().any(|keys| keys.overlaps(span)))
        {
            AuditKind::record_use(
                peer,
                sender.address(),
                access.as_str(),
                (span.start(), span.end()),
            );
        }
        Ok(())
    }

    /// The message, which stays as it was checked.
    pub fn get(&self) -> &T {
        &self.0
    }

    /// The message.
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl Authorized<Vec<KeyUse>> {
    /// The right to each key by itself.
    pub fn split(self) -> impl Iterator<Item = Authorized<KeyUse>> {
        self.0.into_iter().map(Authorized)
    }
}

impl Authorized<KeyUse> {
    /// The key that may be used.
    pub fn key(&self) -> &Key {
        &self.0.key
    }

    /// A read of the newest value of the key, which the right to write includes.
    pub fn read(&self) -> Authorized<Get> {
        Authorized(Get { key: self.0.key.clone(), at: None, max_staleness: Duration::ZERO })
    }

    /// A read of the keys of `uses`.
    pub fn read_all(uses: &[&Self], at: Option<Timestamp>) -> Authorized<GetMany> {
        Authorized(GetMany { keys: uses.iter().map(|used| used.key().clone()).collect(), at })
    }

    /// Fails unless `action` stays within this use.
    pub fn allow(&self, action: Action) -> Result<Authorized<Action>, GatewayError> {
        if action.key() == self.key() && (self.0.access == Access::Write || action.is_read_only()) {
            return Ok(Authorized(action));
        }
        Err(GatewayError::Denied(format!("this use of {} was not authorized", shown(action.key()))))
    }
}

impl Authorized<Transact> {
    /// One transaction of actions that may have different senders.
    pub fn join(actions: Vec<Authorized<Action>>, skip_results: bool) -> Self {
        let actions = actions.into_iter().map(|action| action.0).collect();
        Self(Transact { actions, id: None, skip_results })
    }
}

fn deny(sender: &Principal, why: String) -> GatewayError {
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "rights").increment(1);
    sender.audit(AuditKind::Refusal, &[("why", &why)]);
    GatewayError::Denied(why)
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::request::{DropIndex, Hold, ListIndexes};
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
        Authorized::new((access, span), sender).map(drop).map_err(|error| error.to_string())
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
    fn right_to_a_key_allows_no_other_key_or_access() {
        let uses = [Access::Read, Access::Write].map(|access| KeyUse { key: "a".into(), access });
        assert!(Authorized::new(uses.to_vec(), &rights(Some(&[("a", false)]))).is_err());
        let both = Authorized::new(uses.to_vec(), &rights(Some(&[("a", true)]))).unwrap();
        let actions = [Action::check_absent("a"), Action::delete("a"), Action::get("ab")];
        let allowed: Vec<_> = both
            .split()
            .map(|right| actions.clone().map(|action| right.allow(action).is_ok()))
            .collect();
        assert_eq!(allowed, [[true, false, false], [true, true, false]]);
    }

    #[test]
    fn indexes_need_the_role_admin() {
        let peer = Peer { role: Role::Admin, name: "root".into(), grants: None };
        assert!(
            Authorized::new(ListIndexes, &Principal::new(peer, ([127, 0, 0, 1], 1).into())).is_ok()
        );
        assert!(Authorized::new(ListIndexes, &rights(None)).is_err());
        let refused = Authorized::new(DropIndex("total".into()), &rights(None)).err().unwrap();
        assert!(refused.to_string().ends_with("this needs the role admin"), "{refused}");
    }

    #[test]
    fn request_without_keys_needs_some_grant() {
        let hold = |grants| Authorized::new(Hold { id: None, at: None }, &rights(Some(grants)));
        assert!(hold(&[("a/", false)]).is_ok());
        assert!(hold(&[]).is_err());
    }

    #[test]
    fn certificates_without_grants_are_for_all_data() {
        assert!(check(&rights(None), Access::Write, KeyRange::all()).is_ok());
        assert!(check(&Principal::default(), Access::Write, KeyRange::all()).is_ok());
        let refused = check(&rights(Some(&[])), Access::Read, KeyRange::point(b"k")).unwrap_err();
        assert_eq!(refused, "the rights of shop do not allow to read the key k");
    }
}
