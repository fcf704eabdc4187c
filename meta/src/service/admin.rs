//! RPCs for members, ids and settings.

use super::addresses::{cluster_named, member_list};
use super::grpc::Service;
use crate::member::unexpected;
use crate::oracle::{check_confirmation, wall_us};
use crate::settings;
use crate::state::{CatalogCommand, Command, Kind, Reply};
use isotherm_net::{AuditKind, Policy};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_transport::Principal;
use isotherm_types::limits::{CATALOG_VALUE_BYTES_MAX, SETTING_BYTES_MAX};
use isotherm_types::settings::EXPIRY_CONFIRMED_TIME;
use isotherm_types::{ClusterId, HistoryProtection, NodeId};
use std::collections::BTreeSet;

/// The grants of a user, or the revoked names, that a new value adds or removes.
fn changed_items(old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(|text| {
        text.split([',', '?', '&'])
            .map(str::trim)
            .filter(|item| !item.is_empty())
            .collect::<BTreeSet<_>>()
    });
    let removed = old.difference(&new).map(|item| format!("remove {item}"));
    removed.chain(new.difference(&old).map(|item| format!("add {item}"))).collect()
}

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
            zone: self.parts.roster.own_zone.clone(),
            uptime_ms: Some(self.parts.roster.started.elapsed().as_millis() as u64),
            table: Some(report.table.into()),
            voters: report.voters.into_iter().map(NodeId::get).collect(),
            is_learning: report.is_learning,
            clock_ms: Some(wall_us() / 1000),
            certificate_until: isotherm_net::valid_until_secs(),
            waits_for_clock: report.leader == Some(report.member)
                && self.parts.oracle.check_clock().is_err(),
        }
    }

    pub(crate) async fn allocate_ids(
        &self,
        request: pb::AllocateIdsRequest,
    ) -> Result<pb::AllocateIdsResponse, WireError> {
        self.parts.meta.leading()?;
        self.parts.meta.check_cluster(cluster_named(request.cluster_id))?;
        self.parts.high_water_check.wait_for_reports().await?;
        let first = self.parts.registry.allocate_range_ids(request.count).await?;
        Ok(pb::AllocateIdsResponse { error: None, first: first.get() })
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
        // The audit log cuts long values, and with them the end of a list.
        if (SETTING_BYTES_MAX..=CATALOG_VALUE_BYTES_MAX).contains(&request.value.len()) {
            let old = self.parts.meta.state().catalog().text(&name);
            for change in changed_items(&old, &request.value) {
                sender.audit(AuditKind::Setting, &[("name", &name), ("change", &change)]);
            }
        }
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
        let pb::SetSettingRequest { name, value, mut expected } = request;
        settings::check(&name, &value)?;
        if name == EXPIRY_CONFIRMED_TIME.name {
            check_confirmation(&value, wall_us())
                .map_err(|why| WireError::new(pb::error::Code::Invalid, why))?;
        }
        let guard = self.parts.meta.lock_settings().await;
        // A caller that names the current list has seen what it drops.
        if name == Policy::REVOKED && expected.is_none() {
            let current = self.parts.meta.state().catalog().text(&name);
            settings::check_revocations(&current, &value)?;
            // The proposal of a caller that has disconnected can still be on its way.
            expected = Some(current);
        }
        super::tables::check_uncounted(&self.parts.meta.state(), &name, &value)?;
        let kind = Kind::of(&name);
        let command = if kind.is_some() {
            Command::Catalog(CatalogCommand::set(name.clone(), &value, expected))
        } else {
            self.parts.meta.settings().check_change(&name, &value, expected.as_deref())?;
            Command::SetSetting { name: name.clone(), value: value.clone() }
        };
        // The state machine checks changes of users, so several of them can be proposed at once.
        let _guard = (!kind.is_some_and(Kind::is_of_users)).then_some(guard);
        if let Some(HistoryProtection { at, .. }) = HistoryProtection::of_setting(&name, &value) {
            // Until the state contains the setting: see `history/safe_point.rs`.
            self.parts.safe_point.protect(0, at).await?;
        }
        match self.parts.meta.propose(command, None).await? {
            Reply::Done => {
                let value = &value[..value.floor_char_boundary(SETTING_BYTES_MAX)];
                tracing::info!(name, value, "setting changed");
                Ok(pb::SetSettingResponse { error: None })
            }
            other => Err(unexpected(other).into()),
        }
    }
}
