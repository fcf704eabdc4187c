//! The catalog on the wire: as settings for clients, as updates for nodes, and changes of users.

use super::error::invalid;
use super::grpc::Service;
use crate::member::unexpected;
use crate::settings::Settings;
use crate::state::{Catalog, CatalogCommand, Command, Kind, MetaState, Reply, StoredGrant};
use isotherm_net::{AuditKind, User};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::change_user_request::Change;
use isotherm_transport::Principal;
use isotherm_types::limits::KEY_BYTES_MAX;
use std::collections::BTreeMap;

/// What a node lacks whose copy has the digest `known`; `None`: nothing.
pub(super) fn update_for(state: &MetaState, known: &[u8]) -> Option<pb::CatalogUpdate> {
    let catalog = state.catalog();
    let known = <[u8; 16]>::try_from(known).ok().map(u128::from_be_bytes);
    if !state.has_catalog() || known == Some(catalog.digest()) {
        return None;
    }
    let changed = known.and_then(|known| catalog.changed_since(known));
    Some(pb::CatalogUpdate {
        digest: catalog.digest().to_be_bytes().to_vec().into(),
        is_whole: changed.is_none(),
        entries: match changed {
            Some(names) => {
                names.into_iter().map(|name| (name.to_owned(), catalog.text(name))).collect()
            }
            None => Kind::ALL.into_iter().flat_map(|kind| catalog.texts(kind)).collect(),
        },
    })
}

/// The entries that `request` asks for. Does not visit the others.
fn requested(catalog: &Catalog, request: &pb::GetSettingsRequest) -> BTreeMap<String, String> {
    if !request.name.is_empty() {
        let found = catalog.entries().get_key_value(&request.name);
        return found.into_iter().map(|(name, entry)| (name.clone(), entry.text(name))).collect();
    }
    let kinds = Kind::ALL.into_iter().filter(|kind| !(request.without_users && kind.is_of_users()));
    kinds.flat_map(|kind| catalog.texts(kind)).collect()
}

/// The command for `request`, and its description for the audit log, which cuts the long values of users.
fn user_command(request: pb::ChangeUserRequest) -> Result<(CatalogCommand, String), WireError> {
    let pb::ChangeUserRequest { user, change } = request;
    User::check_name(&user).map_err(invalid)?;
    let (verb, right, is_given) = match change {
        Some(Change::Grant(right)) => ("grant", right, true),
        Some(Change::Revoke(right)) => ("revoke", right, false),
        Some(Change::Drop(true)) => {
            return Ok((CatalogCommand::DropUser { user }, "drop".to_owned()));
        }
        Some(Change::Drop(false)) | None => {
            return Err(invalid("the request names no known change"));
        }
    };
    let pb::UserRight { is_admin, prefix, may_write } = right;
    if prefix.len() > KEY_BYTES_MAX {
        return Err(invalid(format!("a prefix has at most {KEY_BYTES_MAX} bytes, like a key")));
    }
    let what = match (is_admin, may_write) {
        (true, _) => format!("{verb} admin"),
        (false, true) => format!("{verb} write {}*", prefix.escape_ascii()),
        (false, false) => format!("{verb} read {}*", prefix.escape_ascii()),
    };
    let grant = (!is_admin).then(|| StoredGrant { prefix: prefix.to_vec(), may_write });
    Ok((CatalogCommand::ChangeRight { user, grant, is_given }, what))
}

impl Service {
    pub(crate) fn get_settings(
        &self,
        request: pb::GetSettingsRequest,
    ) -> Result<pb::GetSettingsResponse, WireError> {
        self.parts.meta.leading()?;
        // Both from one state: the migration moves users from the settings to the catalog.
        let state = self.parts.meta.state();
        let all = Settings::parse(state.settings(), state.founding());
        let mut named = requested(state.catalog(), &request);
        named.extend(all.named().map(|(name, value)| (name.clone(), value.clone())));
        let defined = all.iter().map(|(definition, value)| pb::Setting {
            name: definition.name.to_owned(),
            value: named.remove(definition.name).unwrap_or(value),
            default_value: definition.default.to_owned(),
            help: definition.help.to_owned(),
            is_set_to_default: state
                .settings()
                .get(definition.name)
                .is_some_and(|set| !set.is_empty() && set == definition.default),
        });
        let mut settings: Vec<pb::Setting> = defined.collect();
        settings.extend(named.into_iter().map(|(name, value)| pb::Setting {
            name,
            value,
            ..Default::default()
        }));
        settings.retain(|setting| request.name.is_empty() || setting.name == request.name);
        Ok(pb::GetSettingsResponse { error: None, settings, has_catalog: state.has_catalog() })
    }

    /// Changes a user, and records that in the audit log.
    pub(crate) async fn change_user(
        &self,
        request: pb::ChangeUserRequest,
        sender: &Principal,
    ) -> Result<pb::ChangeUserResponse, WireError> {
        self.parts.meta.leading()?;
        let name = User::setting(&request.user);
        let (command, what) = user_command(request)?;
        // In turn, so that the audit log has the values that result.
        let _guard = self.parts.meta.lock_settings().await;
        let planned = self.parts.meta.state().catalog().plan(command.clone());
        let changed = async {
            // Before the change: a client that disconnects ends this future, but not the proposal.
            for (name, entry) in planned.map_err(|why| unexpected(Reply::Refused(why)))? {
                let value = entry.map(|entry| entry.text(&name)).unwrap_or_default();
                sender.audit(
                    AuditKind::Setting,
                    &[("name", &name), ("value", &value), ("change", &what)],
                );
            }
            match self.parts.meta.propose(Command::Catalog(command), None).await? {
                Reply::Done => Ok(()),
                other => Err(unexpected(other)),
            }
        };
        if let Err(error) = changed.await {
            sender.audit(AuditKind::Setting, &[("name", &name), ("error", &error.message)]);
            return Err(error.into());
        }
        tracing::info!(name, change = what, "user changed");
        Ok(pb::ChangeUserResponse { error: None })
    }
}
