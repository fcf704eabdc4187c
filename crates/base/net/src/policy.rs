//! The policy of the cluster: valid tokens, revoked certificates, and audited keys.
//!
//! The meta service keeps it, and sends its changes in the responses to heartbeats. A process that knows no policy
//! yet serves only other processes of the cluster.

use crate::{Peer, Role, Token, TokenDigest, User};
use arc_swap::ArcSwapOption;
use isotherm_types::settings::{AUDIT_PREFIXES, CERTIFICATE_REVOKED};
use percent_encoding::percent_decode_str;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

static POLICY: ArcSwapOption<Policy> = ArcSwapOption::const_empty();
/// Increases with every change, so that connections notice it.
static VERSION: AtomicU64 = AtomicU64::new(0);

/// Who is served, and what is recorded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// Users, and the ends of their tokens, by the digests of the tokens.
    tokens: BTreeMap<TokenDigest, (Peer, SystemTime)>,
    /// The earliest of these ends.
    first_end: Option<SystemTime>,
    revoked: BTreeSet<String>,
    audited: Vec<Vec<u8>>,
}

impl Policy {
    /// The setting with the names in certificates that are refused, separated by commas.
    pub const REVOKED: &str = CERTIFICATE_REVOKED.name;
    /// The setting with the percent-encoded prefixes of audited keys, separated by commas.
    pub const AUDITED: &str = AUDIT_PREFIXES.name;

    /// Whether the setting `name` is a part of the policy.
    pub fn has_setting(name: &str) -> bool {
        matches!(name, Self::REVOKED | Self::AUDITED)
            || name.starts_with(User::SETTING)
            || name.starts_with(Token::SETTING)
    }

    /// The items of a setting that is a list.
    pub fn items(value: &str) -> impl Iterator<Item = &str> {
        value.split(',').map(str::trim).filter(|item| !item.is_empty())
    }

    /// The policy in `settings`, without tokens that have expired.
    pub fn parse(settings: &BTreeMap<String, String>) -> Self {
        let list = |name| Self::items(settings.get(name).map_or("", String::as_str));
        // Each is parsed once, so that its tokens share its grants.
        let users: BTreeMap<&str, Peer> = settings
            .iter()
            .filter_map(|(name, rights)| {
                let name = name.strip_prefix(User::SETTING)?;
                // A newer version may have rights that this one does not know: then the user has none.
                Some((name, User::parse(name, rights).ok()?))
            })
            .collect();
        let now = SystemTime::now();
        let valid = |(_, value): (_, &String)| {
            let token = value.parse::<Token>().ok().filter(|token| token.expires > now)?;
            Some((token.digest, (users.get(token.user.as_str())?.clone(), token.expires)))
        };
        let tokens = settings.iter().filter(|(name, _)| name.starts_with(Token::SETTING));
        let tokens: BTreeMap<TokenDigest, (Peer, SystemTime)> = tokens.filter_map(valid).collect();
        Self {
            first_end: tokens.values().map(|(_, end)| *end).min(),
            tokens,
            revoked: list(Self::REVOKED).map(str::to_owned).collect(),
            audited: list(Self::AUDITED)
                .map(|prefix| percent_decode_str(prefix).collect())
                .collect(),
        }
    }

    /// Makes it the policy of this process. Connections whose client is not valid any more, or has other rights now, end
    /// with their next message.
    pub fn install(self) {
        if POLICY.load().as_deref() != Some(&self) {
            POLICY.store(Some(self.into()));
            VERSION.fetch_add(1, Ordering::Release);
        }
    }

    /// Removes expired tokens from the policy of this process, which ends their connections. Costs nothing while there are
    /// none. Only for the task that installs policies.
    pub fn drop_expired() {
        if let Some(policy) =
            Self::current().and_then(|policy| policy.without_expired(SystemTime::now()))
        {
            policy.install();
        }
    }

    /// `None` if no token has expired at `now`.
    fn without_expired(&self, now: SystemTime) -> Option<Self> {
        self.first_end.filter(|end| *end <= now)?;
        let mut policy = self.clone();
        policy.tokens.retain(|_, (_, end)| *end > now);
        policy.first_end = policy.tokens.values().map(|(_, end)| *end).min();
        Some(policy)
    }

    /// The policy of this process; `None` until it has learned one.
    pub fn current() -> Option<Arc<Self>> {
        POLICY.load_full()
    }

    /// The number of changes so far.
    pub(crate) fn version() -> u64 {
        VERSION.load(Ordering::Acquire)
    }

    /// Prefixes of the keys whose use is recorded in the audit log.
    pub fn audited(&self) -> &[Vec<u8>] {
        &self.audited
    }

    /// Whether the holder of a certificate is refused. Never a process of the cluster, because a wrong name would separate
    /// them from each other.
    pub(crate) fn is_revoked(&self, peer: &Peer) -> bool {
        peer.role < Role::Node && self.revoked.contains(&*peer.name)
    }

    /// The user with this token, if it is valid.
    pub(crate) fn user_of(&self, digest: TokenDigest) -> Option<&Peer> {
        let (user, expires) = self.tokens.get(&digest)?;
        // An expired token stays in the map until the next `drop_expired`.
        (*expires > SystemTime::now()).then_some(user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn policy_changes_when_a_token_expires_and_not_before() {
        let after = |hours: u64| SystemTime::now() + Duration::from_secs(hours * 3600);
        let token = |secret: &str, hours: u64| {
            let token =
                Token { user: "a".into(), digest: TokenDigest::of(secret), expires: after(hours) };
            (format!("token.{secret}"), token.to_string())
        };
        let user = ("user.a".to_owned(), "isotherm:admin/a".to_owned());
        let policy = Policy::parse(&[user, token("short", 2), token("long", 4)].into());
        assert_eq!(policy.without_expired(after(1)), None);
        let later = policy.without_expired(after(3)).expect("one has expired");
        assert!(later.user_of(TokenDigest::of("short")).is_none());
        assert!(later.user_of(TokenDigest::of("long")).is_some());
        assert_eq!(later.without_expired(after(3)), None);
    }
}
