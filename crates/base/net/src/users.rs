//! Users and their tokens: how clients without a certificate say who they are.

use crate::{Peer, Role};
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Longest name of a user, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// SHA-256 of a token. Tokens are long and random, so a digest does not reveal its token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenDigest(pub [u8; 32]);

impl TokenDigest {
    /// The digest of `token`.
    pub fn of(token: &str) -> Self {
        Self(Sha256::digest(token).into())
    }
}

/// A token, as the meta service stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// Whose token it is.
    pub user: String,
    /// Identifies the token, which itself is not stored.
    pub digest: TokenDigest,
    /// When it ends.
    pub expires: SystemTime,
}

impl Token {
    /// The settings with tokens have this prefix in front of the id of the token.
    pub const SETTING: &str = "token.";
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let expires = self.expires.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        write!(f, "{} {expires} {}", hex::encode(self.digest.0), self.user)
    }
}

impl FromStr for Token {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let mut parts = text.split(' ');
            let mut digest = [0; 32];
            hex::decode_to_slice(parts.next()?, &mut digest).ok()?;
            let expires = Duration::from_secs(parts.next()?.parse().ok()?);
            let expires = UNIX_EPOCH.checked_add(expires)?;
            let user = parts.next()?.to_owned();
            let token = Self { user, digest: TokenDigest(digest), expires };
            parts.next().is_none().then_some(token)
        };
        parse().ok_or_else(|| "a token is `DIGEST SECONDS USER`".to_owned())
    }
}

/// Users, as the meta service stores them.
pub struct User;

impl User {
    /// The settings with users have this prefix in front of the name. Their value is that of [`Peer::uri`].
    pub const SETTING: &str = "user.";

    /// The name of the setting with the user `name`.
    pub fn setting(name: &str) -> String {
        format!("{}{name}", Self::SETTING)
    }

    /// Refuses names that do not fit into a setting or a certificate.
    pub fn check_name(name: &str) -> Result<(), String> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "_-.@".contains(c);
        if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_valid) {
            let why = "a name has 1 to 64 letters, digits, '_', '-', '.' and '@'";
            return Err(why.to_owned());
        }
        Ok(())
    }

    /// The rights of the user `name`, from a setting.
    pub fn parse(name: &str, value: &str) -> Result<Peer, String> {
        Self::check_name(name)?;
        let peer = Peer::parse(value).filter(|peer| *peer.name == *name);
        let peer = peer.filter(|peer| peer.role < Role::Node);
        peer.ok_or_else(|| format!("{value:?} says nothing about the rights of {name}"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn token_is_read_as_it_was_written() {
        let expires = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let token = Token { user: "shop".into(), digest: TokenDigest::of("secret"), expires };
        assert_eq!(token.to_string().parse(), Ok(token.clone()));
        for text in ["", "ab 1 shop", &format!("{token} more"), &token.to_string()[1..]] {
            assert!(text.parse::<Token>().is_err(), "{text}");
        }
    }

    #[test]
    fn user_cannot_be_a_process_or_have_the_rights_of_another() {
        assert_eq!(User::parse("a.b@c", "isotherm:admin/a.b@c").unwrap().role, Role::Admin);
        for (name, value) in [
            ("shop", "isotherm:node/shop"),
            ("shop", "isotherm:client/other"),
            ("shop", "all"),
            ("", "isotherm:client/"),
            ("a b", "isotherm:client/a b"),
        ] {
            assert!(User::parse(name, value).is_err(), "{name} {value}");
        }
    }
}
