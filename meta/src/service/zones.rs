//! Zones as messages.

use crate::zones::{Survival, ZoneReport};
use isotherm_proto::internal as pb;
use isotherm_types::NodeId;
use isotherm_types::limits::NAMED_ZONES_MAX;
use std::collections::BTreeMap;

pub(super) fn member_zones(zones: BTreeMap<NodeId, String>) -> Vec<pb::MemberZone> {
    zones.into_iter().map(|(id, zone)| pb::MemberZone { id: id.get(), zone }).collect()
}

pub(super) fn zones_message(report: ZoneReport) -> pb::Zones {
    let message = |survival: Survival| pb::ZoneSurvival {
        survives: survival.survives,
        critical: survival.critical.into_iter().take(NAMED_ZONES_MAX).collect(),
    };
    pb::Zones { ranges: Some(message(report.ranges)), meta: Some(message(report.meta)) }
}
