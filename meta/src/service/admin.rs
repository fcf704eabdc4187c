//! RPCs for members, ids and settings.

use super::addresses::{cluster_named, member_list};
use super::grpc::Service;
use crate::member::unexpected;
use crate::settings;
use crate::state::{Command, Reply};
use isotherm_net::AuditKind;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_transport::Principal;
use isotherm_types::{ClusterId, HistoryProtection, NodeId};

impl Service {
    pub(crate) fn members_response(&self) -> pb::MembersResponse {
        let report = self.parts.meta.report();
        pb::MembersResponse {
            cluster_id: report.cluster.map_or(0, ClusterId::get),
            leader: report.leader.map_or(0, NodeId::get),
            term: report.term,
            members: member_list(self.parts.meta.members()),
            answered_by: report.member.get(),
            last_log_index: report.last_log_index,
            supports_version: report.supports.to_wire(),
            software: report.software,
        }
    }

    pub(crate) async fn allocate_ids(
        &self,
        request: pb::AllocateIdsRequest,
    ) -> Result<pb::AllocateIdsResponse, WireError> {
        self.parts.meta.leading()?;
        self.parts.meta.check_cluster(cluster_named(request.cluster_id))?;
        let first = self.parts.registry.allocate_range_ids(request.count).await?;
        Ok(pb::AllocateIdsResponse { error: None, first: first.get() })
    }

    pub(crate) fn get_settings(&self) -> Result<pb::GetSettingsResponse, WireError> {
        self.parts.meta.leading()?;
        let settings = self.parts.meta.settings();
        let settings = settings.iter().map(|(definition, value)| pb::Setting {
            name: definition.name.to_owned(),
            value,
            default_value: definition.default.to_owned(),
            help: definition.help.to_owned(),
        });
        let all = self.parts.meta.settings();
        let named = all.named().map(|(name, value)| pb::Setting {
            name: name.clone(),
            value: value.clone(),
            ..pb::Setting::default()
        });
        Ok(pb::GetSettingsResponse { error: None, settings: settings.chain(named).collect() })
    }

    /// Changes a setting, and records that in the audit log.
    pub(super) async fn set_setting_for(
        &self,
        request: pb::SetSettingRequest,
        sender: &Principal,
    ) -> Result<pb::SetSettingResponse, WireError> {
        self.parts.meta.leading()?;
        let name = request.name.clone();
        // Before the change: a client that disconnects ends this future, but not the proposal.
        sender.audit(AuditKind::Setting, &[("name", &name), ("value", &request.value)]);
        let failed = |error: &WireError| {
            sender.audit(AuditKind::Setting, &[("name", &name), ("error", &error.0.message)])
        };
        self.set_setting(request).await.inspect_err(failed)
    }

    pub(crate) async fn set_setting(
        &self,
        request: pb::SetSettingRequest,
    ) -> Result<pb::SetSettingResponse, WireError> {
        self.parts.meta.leading()?;
        let pb::SetSettingRequest { name, value, expected } = request;
        settings::check(&name, &value)?;
        let _in_turn = self.parts.meta.lock_settings().await;
        self.parts.meta.settings().check_change(&name, &value, expected.as_deref())?;
        if let Some(HistoryProtection { at, .. }) = HistoryProtection::of_setting(&name, &value) {
            // Until the state contains the setting: see `history/safe_point.rs`.
            self.parts.safe_point.protect(0, at).await?;
        }
        tracing::info!(name, value, "setting changed");
        match self.parts.meta.propose(Command::SetSetting { name, value }, None).await? {
            Reply::Done => Ok(pb::SetSettingResponse { error: None }),
            other => Err(unexpected(other).into()),
        }
    }
}
