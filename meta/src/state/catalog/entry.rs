//! An entry of the catalog, as it is stored and as the value of a setting.

use isotherm_index::IndexDefinition;
use isotherm_net::{Grant, Peer, Policy, Role, Token, TokenDigest, User};
use isotherm_schema::Table;
use isotherm_types::{HistoryProtection, Timestamp};
use serde::{Deserialize, Serialize};
use std::time::{Duration, UNIX_EPOCH};

/// What a name in the catalog stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Revoked,
    Index,
    Protection,
    Table,
    Token,
    User,
}

impl Kind {
    /// In the order of their prefixes.
    pub const ALL: [Self; 6] =
        [Self::Revoked, Self::Index, Self::Protection, Self::Table, Self::Token, Self::User];

    /// `None` for the name of an ordinary setting.
    pub fn of(name: &str) -> Option<Self> {
        let kind = Self::ALL.into_iter().find(|kind| name.starts_with(kind.prefix()))?;
        (kind != Self::Revoked || name == Policy::REVOKED).then_some(kind)
    }

    /// How all names of this kind begin.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Revoked => Policy::REVOKED,
            Self::Index => IndexDefinition::SETTING,
            Self::Protection => HistoryProtection::SETTING,
            Self::Table => Table::SETTING,
            Self::Token => Token::SETTING,
            Self::User => User::SETTING,
        }
    }

    /// Whether there can be many thousands of this kind.
    pub fn is_of_users(self) -> bool {
        matches!(self, Self::User | Self::Token)
    }
}

/// A [`Grant`] in commands and snapshots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredGrant {
    pub prefix: Vec<u8>,
    pub may_write: bool,
}

impl From<&Grant> for StoredGrant {
    fn from(grant: &Grant) -> Self {
        Self { prefix: grant.prefix.clone(), may_write: grant.may_write }
    }
}

impl From<&StoredGrant> for Grant {
    fn from(grant: &StoredGrant) -> Self {
        Self { prefix: grant.prefix.clone(), may_write: grant.may_write }
    }
}

/// Variants are encoded by their number: new ones are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// Without `grants` the user may use all keys.
    User { is_admin: bool, grants: Option<Vec<StoredGrant>> },
    /// `expires` is in seconds since 1970.
    Token { user: String, digest: [u8; 32], expires: u64 },
    /// The names in certificates that are refused.
    Revoked { names: Vec<String> },
    /// See [`IndexDefinition::fields_of`].
    Index { from: String, to: String, functions: String, value: String, group_by: String },
    /// See [`HistoryProtection`].
    Protection { at: Timestamp, until: Timestamp, owner: String },
    /// The text of a [`Table`]. From cluster version 12 on.
    Table { declaration: String },
}

impl Entry {
    /// The entry that a setting defines. `None` if it defines nothing, as with an empty value.
    ///
    /// Every member migrates its settings with this, so the result for a valid setting must never change.
    pub fn parse(name: &str, text: &str) -> Option<Self> {
        match Kind::of(name)? {
            Kind::User => {
                let user = User::parse(name.strip_prefix(User::SETTING)?, text).ok()?;
                Some(Self::of_user(&user))
            }
            Kind::Token => {
                let Token { user, digest, expires } = text.parse::<Token>().ok()?;
                let expires = expires.duration_since(UNIX_EPOCH).ok()?.as_secs();
                Some(Self::Token { user, digest: digest.0, expires })
            }
            Kind::Revoked => {
                let names: Vec<String> = Policy::items(text).map(str::to_owned).collect();
                (!names.is_empty()).then_some(Self::Revoked { names })
            }
            Kind::Index => {
                let [from, to, functions, value, group_by] = IndexDefinition::fields_of(text)?;
                Some(Self::Index { from, to, functions, value, group_by })
            }
            // Not parsed, so that members with different software store the same.
            Kind::Table => (!text.is_empty()).then(|| Self::Table { declaration: text.to_owned() }),
            Kind::Protection => {
                let HistoryProtection { at, until, owner } =
                    HistoryProtection::of_setting(name, text)?;
                Some(Self::Protection { at, until, owner })
            }
        }
    }

    /// Whether it is an index that only has the rows of a declared table, which older nodes cannot build.
    pub fn is_index_of_table(&self) -> bool {
        matches!(self, Self::Index { value, .. } if isotherm_index::is_value_for_keys(value))
    }

    /// Whether it declares a table that older nodes cannot parse.
    pub fn needs_version_13(&self) -> bool {
        let Self::Table { declaration } = self else { return false };
        declaration.parse::<Table>().is_ok_and(|table| table.needs_version_13())
    }

    /// This entry as the value of the setting `name`.
    pub fn text(&self, name: &str) -> String {
        match self {
            Self::User { .. } => self.user(name).map(|user| user.uri()).unwrap_or_default(),
            Self::Token { user, digest, expires } => {
                let expires = UNIX_EPOCH.checked_add(Duration::from_secs(*expires));
                let (digest, expires) = (TokenDigest(*digest), expires.unwrap_or(UNIX_EPOCH));
                Token { user: user.clone(), digest, expires }.to_string()
            }
            Self::Revoked { names } => names.join(","),
            Self::Table { declaration } => declaration.clone(),
            Self::Index { from, to, functions, value, group_by } => {
                IndexDefinition::text_of([from, to, functions, value, group_by].map(String::as_str))
            }
            Self::Protection { .. } => self.protection().map(|p| p.to_string()).unwrap_or_default(),
        }
    }

    pub(super) fn of_user(user: &Peer) -> Self {
        let grants = user.grants.as_ref().map(|all| all.iter().map(StoredGrant::from).collect());
        Self::User { is_admin: user.role == Role::Admin, grants }
    }

    /// The user that this entry defines under the name `user.NAME`.
    pub(super) fn user(&self, name: &str) -> Option<Peer> {
        let Self::User { is_admin, grants } = self else { return None };
        Some(Peer {
            role: if *is_admin { Role::Admin } else { Role::Client },
            name: name.strip_prefix(User::SETTING)?.into(),
            grants: grants.as_ref().map(|all| all.iter().map(Grant::from).collect()),
        })
    }

    pub fn protection(&self) -> Option<HistoryProtection> {
        let Self::Protection { at, until, owner } = self else { return None };
        Some(HistoryProtection { at: *at, until: *until, owner: owner.clone() })
    }
}
