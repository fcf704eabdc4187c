//! Users of a cluster with certificates, and their tokens.

use super::Admin;
use super::meta_calls::Effect;
use crate::{ClientError, ErrorKind};
use isotherm_net::{Grant, Peer, Right, Role, Token, TokenDigest, User as UserSetting};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::change_user_request::Change;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Bytes of a new token, from the random number generator of the system.
const TOKEN_BYTES: usize = 32;
/// Characters of the digest of a token that identify it for operators.
const ID_CHARS: usize = 12;

/// A user, who shows a token instead of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// Name, for logs.
    pub name: String,
    /// Whether the user administers the cluster, and reads and writes all data.
    pub is_admin: bool,
    /// The parts of the data that other users may use.
    pub grants: Vec<Grant>,
}

/// What is known about a token. The token itself is not stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserToken {
    /// Identifies the token.
    pub id: String,
    /// Whose token it is.
    pub user: String,
    /// When it ends.
    pub expires: SystemTime,
}

impl UserToken {
    /// The id of a token that [`Admin::create_token`] has returned.
    pub fn id_of(token: &str) -> String {
        hex::encode(&TokenDigest::of(token).0[..ID_CHARS / 2])
    }
}

fn no_user(name: &str) -> ClientError {
    ClientError::new(ErrorKind::NotFound, format!("there is no user {name}"))
}

impl User {
    fn value(&self) -> String {
        let (role, grants): (_, Option<Arc<[Grant]>>) = match self.is_admin {
            true => (Role::Admin, None),
            false => (Role::Client, Some(self.grants.clone().into())),
        };
        Peer { role, name: self.name.as_str().into(), grants }.uri()
    }

    fn parse(name: &str, value: &str) -> Option<Self> {
        let Peer { role, grants, .. } = UserSetting::parse(name, value).ok()?;
        let grants = grants.map_or_else(Vec::new, |grants| grants.to_vec());
        Some(Self { name: name.to_owned(), is_admin: role == Role::Admin, grants })
    }
}

impl Admin<'_> {
    /// All users, by name.
    pub async fn users(&self) -> Result<Vec<User>, ClientError> {
        let settings = self.settings().await?.into_iter();
        let user = |setting: crate::Setting| {
            User::parse(setting.name.strip_prefix(UserSetting::SETTING)?, &setting.value)
        };
        Ok(settings.filter_map(user).collect())
    }

    /// The user `name`. Fails with [`ErrorKind::NotFound`] if there is none.
    pub async fn user(&self, name: &str) -> Result<User, ClientError> {
        let value = self.look_up(&UserSetting::setting(name)).await?;
        value.and_then(|value| User::parse(name, &value)).ok_or_else(|| no_user(name))
    }

    /// Creates a user without rights. Fails with [`ErrorKind::Condition`] if there is one with this name.
    pub async fn create_user(&self, name: &str) -> Result<(), ClientError> {
        if self.look_up(&UserSetting::setting(name)).await?.is_some() {
            let why = format!("there is a user {name} already");
            return Err(ClientError::new(ErrorKind::Condition, why));
        }
        let user = User { name: name.to_owned(), is_admin: false, grants: Vec::new() };
        self.replace_setting(&UserSetting::setting(name), &user.value(), "").await
    }

    /// Gives the user `old` the rights of `new`, within two seconds on all nodes. Fails with [`ErrorKind::Condition`] if
    /// the user has other rights than `old`.
    pub async fn change_user(&self, old: &User, new: &User) -> Result<(), ClientError> {
        self.replace_setting(&UserSetting::setting(&old.name), &new.value(), &old.value()).await
    }

    /// Gives a right to a user, within two seconds on all nodes. Fails with [`ErrorKind::NotFound`] if there is no such
    /// user, and with [`ErrorKind::Invalid`] for keys if the user is an administrator.
    pub async fn grant(&self, user: &str, right: &Right) -> Result<(), ClientError> {
        self.change_right(user, right, true).await
    }

    /// Takes a right away. Fails like [`Self::grant`], and with [`ErrorKind::Invalid`] if the user does not have it.
    pub async fn revoke(&self, user: &str, right: &Right) -> Result<(), ClientError> {
        self.change_right(user, right, false).await
    }

    async fn change_right(
        &self,
        user: &str,
        right: &Right,
        is_given: bool,
    ) -> Result<(), ClientError> {
        let old = self.look_up(&UserSetting::setting(user)).await?.ok_or_else(|| no_user(user))?;
        let new = UserSetting::parse(user, &old).and_then(|old| old.with_right(right, is_given));
        new.map_err(|why| ClientError::new(ErrorKind::Invalid, why))?;
        let right = match right {
            Right::Admin => pb::UserRight { is_admin: true, ..Default::default() },
            Right::Keys(Grant { prefix, may_write }) => pb::UserRight {
                is_admin: false,
                prefix: prefix.clone().into(),
                may_write: *may_write,
            },
        };
        let change = Some(if is_given { Change::Grant(right) } else { Change::Revoke(right) });
        let request = pb::ChangeUserRequest { user: user.to_owned(), change };
        self.change_meta(Effect::Once).change_user(request).await.map(drop)
    }

    /// Drops a user and revokes all of its tokens. Fails with [`ErrorKind::NotFound`] if there is none.
    pub async fn drop_user(&self, name: &str) -> Result<(), ClientError> {
        self.look_up(&UserSetting::setting(name)).await?.ok_or_else(|| no_user(name))?;
        let request =
            pb::ChangeUserRequest { user: name.to_owned(), change: Some(Change::Drop(true)) };
        self.change_meta(Effect::Repeatable).change_user(request).await.map(drop)
    }

    /// All tokens, also expired ones.
    pub async fn tokens(&self) -> Result<Vec<UserToken>, ClientError> {
        let settings = self.settings().await?.into_iter();
        let token = |setting: crate::Setting| {
            let id = setting.name.strip_prefix(Token::SETTING)?.to_owned();
            let Token { user, expires, .. } = setting.value.parse().ok()?;
            Some(UserToken { id, user, expires })
        };
        Ok(settings.filter_map(token).collect())
    }

    /// Creates a token of `user` that is valid for `lifetime`. It is returned only here. Fails with
    /// [`ErrorKind::Condition`] if there is no such user.
    pub async fn create_token(
        &self,
        user: &str,
        lifetime: Duration,
    ) -> Result<String, ClientError> {
        let secret = hex::encode(rand::random::<[u8; TOKEN_BYTES]>());
        let digest = TokenDigest::of(&secret);
        let token = Token { user: user.to_owned(), digest, expires: SystemTime::now() + lifetime };
        let id = UserToken::id_of(&secret);
        match self.set_setting(&format!("{}{id}", Token::SETTING), &token.to_string()).await {
            Err(error) if error.kind == ErrorKind::Indeterminate => {
                let why = format!("{error}; if the token {id} was created, revoke it");
                Err(ClientError::new(ErrorKind::Indeterminate, why))
            }
            set => set.map(|()| secret),
        }
    }

    /// Revokes a token, within two seconds on all nodes. Fails with [`ErrorKind::NotFound`] if there is none with this id.
    pub async fn revoke_token(&self, id: &str) -> Result<(), ClientError> {
        let name = format!("{}{id}", Token::SETTING);
        if self.look_up(&name).await?.is_none() {
            return Err(ClientError::new(ErrorKind::NotFound, format!("there is no token {id}")));
        }
        self.set_setting(&name, "").await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_is_read_as_it_was_written() {
        let grant = |prefix: &str, may_write| Grant { prefix: prefix.into(), may_write };
        for (is_admin, grants) in [
            (true, vec![]),
            (false, vec![]),
            (false, vec![grant("orders/", false), grant("", true)]),
        ] {
            let user = User { name: "shop".to_owned(), is_admin, grants };
            assert_eq!(User::parse("shop", &user.value()), Some(user));
        }
    }
}
