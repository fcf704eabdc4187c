//! Changes of the catalog. The state machine checks them, so that no other change comes between check and effect.

use super::entries::{Catalog, counted_bytes};
use super::entry::{Entry, Kind, StoredGrant};
use isotherm_net::{Right, User};
use isotherm_types::limits::{
    ALL_TABLES_BYTES_MAX, CATALOG_USERS_BYTES_MAX, CATALOG_VALUE_BYTES_MAX, GRANTS_MAX,
    INDEXES_MAX, PROTECTIONS_MAX, TABLES_MAX,
};
use serde::{Deserialize, Serialize};

/// Variants are encoded by their number: new ones are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogCommand {
    /// Sets or removes an entry. Refused if its text is not the `expected` one, which is empty for no entry.
    Set { name: String, entry: Option<Entry>, expected: Option<String> },
    /// Gives a right or takes it away. Without a `grant`, that is the role of an administrator.
    ChangeRight { user: String, grant: Option<StoredGrant>, is_given: bool },
    /// Removes a user with all of its tokens. No change if there is none.
    DropUser { user: String },
    /// Sets several declared tables by the names of their settings, and removes those with an empty text. Refused unless the tables
    /// have the [digest](Catalog::tables_digest) that is `expected`, for which the proposer has checked the change.
    SetTables { expected: u128, tables: Vec<(String, String)> },
}

impl CatalogCommand {
    /// Why [`Self::SetTables`] is refused if the tables have another digest.
    pub const TABLES_CHANGED: &str = "a table was changed at the same time: try again";

    /// The command for a valid value of a setting.
    pub fn set(name: String, value: &str, expected: Option<String>) -> Self {
        Self::Set { entry: Entry::parse(&name, value), name, expected }
    }
}

impl Catalog {
    /// Applies all of `command`, or nothing and says why.
    pub fn apply(&mut self, command: CatalogCommand) -> Result<(), String> {
        for (name, entry) in self.plan(command)? {
            self.put(name, entry);
        }
        Ok(())
    }

    /// The entries that `command` would set or remove, or why it would be refused.
    pub fn plan(&self, command: CatalogCommand) -> Result<Vec<(String, Option<Entry>)>, String> {
        match command {
            CatalogCommand::Set { name, entry, expected } => {
                if expected.is_some_and(|expected| expected != self.text(&name)) {
                    return Err(format!("{name} was changed at the same time: try again"));
                }
                if let Some(entry) = &entry {
                    self.check(&name, entry)?;
                    if let Entry::Table { declaration } = entry {
                        self.check_tables_size(&[(name.clone(), declaration.clone())])?;
                    }
                } else if let Some(user) = name.strip_prefix(User::SETTING)
                    && !self.tokens_of(user).is_empty()
                {
                    // A later user with the same name would have them.
                    return Err(format!("the user {user} has tokens: revoke them first"));
                }
                Ok(vec![(name, entry)])
            }
            CatalogCommand::ChangeRight { user, grant, is_given } => {
                let name = User::setting(&user);
                let old = self.entries().get(&name).and_then(|entry| entry.user(&name));
                let old = old.ok_or_else(|| format!("there is no user {user}"))?;
                let right = grant.as_ref().map_or(Right::Admin, |grant| Right::Keys(grant.into()));
                let entry = Entry::of_user(&old.with_right(&right, is_given)?);
                self.check(&name, &entry)?;
                Ok(vec![(name, Some(entry))])
            }
            CatalogCommand::DropUser { user } => {
                let names = self.tokens_of(&user).into_iter().chain([User::setting(&user)]);
                Ok(names.map(|name| (name, None)).collect())
            }
            CatalogCommand::SetTables { expected, tables } => {
                if expected != self.tables_digest() {
                    return Err(CatalogCommand::TABLES_CHANGED.to_owned());
                }
                self.check_tables_size(&tables)?;
                let entry = |(name, text): (String, String)| {
                    let entry = Entry::parse(&name, &text);
                    (name, entry)
                };
                Ok(tables.into_iter().map(entry).collect())
            }
        }
    }

    fn tokens_of(&self, owner: &str) -> Vec<String> {
        self.of_kind(Kind::Token)
            .filter(|(_, entry)| matches!(entry, Entry::Token { user, .. } if user == owner))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Refuses an entry that the others do not allow.
    fn check(&self, name: &str, entry: &Entry) -> Result<(), String> {
        let old = self.entries().get(name);
        let is_replaced = old.is_some_and(|old| old != entry);
        let is_full = |kind: Kind, max: usize| old.is_none() && self.of_kind(kind).count() >= max;
        let too_many = |max: usize, what: &str| {
            format!(
                "there are {max} of the kind {what}, the most that are possible: drop one first"
            )
        };
        match entry {
            Entry::Index { .. } | Entry::Token { .. } if is_replaced => {
                let other = name.replacen('.', " ", 1);
                Err(format!("there is another {other}: drop it first, or use another name"))
            }
            Entry::Index { .. } if is_full(Kind::Index, INDEXES_MAX) => {
                Err(too_many(INDEXES_MAX, "index"))
            }
            Entry::Table { .. } if is_full(Kind::Table, TABLES_MAX) => {
                Err(too_many(TABLES_MAX, "table"))
            }
            Entry::Protection { .. } if is_full(Kind::Protection, PROTECTIONS_MAX) => {
                Err(too_many(PROTECTIONS_MAX, "protected timestamp"))
            }
            Entry::Token { user, .. } if !self.entries().contains_key(&User::setting(user)) => {
                Err(format!("there is no user {user}"))
            }
            Entry::User { grants: Some(grants), .. } if grants.len() > GRANTS_MAX => Err(format!(
                "a user has at most {GRANTS_MAX} grants: use a prefix that covers several"
            )),
            _ => self.check_size(name, entry),
        }
    }

    /// Refuses `changes` of declarations after which all of them would be too large for the catalog.
    fn check_tables_size(&self, changes: &[(String, String)]) -> Result<(), String> {
        let is_kept = |(name, _): &(String, String)| changes.iter().all(|own| own.0 != *name);
        let kept: usize = self.texts(Kind::Table).filter(is_kept).map(|own| own.1.len()).sum();
        if kept + changes.iter().map(|own| own.1.len()).sum::<usize>() > ALL_TABLES_BYTES_MAX {
            return Err(format!(
                "the {ALL_TABLES_BYTES_MAX} bytes for the declarations of all tables are used up: drop one first"
            ));
        }
        Ok(())
    }

    fn check_size(&self, name: &str, entry: &Entry) -> Result<(), String> {
        let text = entry.text(name);
        if text.len() > CATALOG_VALUE_BYTES_MAX {
            let bytes = text.len();
            return Err(format!(
                "{name} would have {bytes} bytes: the limit is {CATALOG_VALUE_BYTES_MAX}"
            ));
        }
        let old = self.entries().get(name).map_or(0, |old| counted_bytes(name, &old.text(name)));
        let more = counted_bytes(name, &text).saturating_sub(old);
        let is_limited = more > 0 && Kind::of(name).is_some_and(Kind::is_of_users);
        if is_limited && self.bytes() + more > CATALOG_USERS_BYTES_MAX {
            return Err(format!(
                "the {CATALOG_USERS_BYTES_MAX} bytes for users, grants and tokens are used up: revoke expired tokens, \
                 or drop users"
            ));
        }
        Ok(())
    }
}
