//! Conversions of what processes measure about their links and disks.

use crate::internal as pb;
use isotherm_types::NodeId;
use isotherm_types::health::{HealthReport, LINKS_MAX};
use std::time::Duration;

impl From<&HealthReport> for pb::HealthReport {
    fn from(report: &HealthReport) -> Self {
        let micros = |time: Duration| u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        let links = report.links.iter().take(LINKS_MAX);
        let links = links.map(|(peer, trip)| pb::LinkHealth {
            peer: peer.get(),
            round_trip_us: trip.map(micros),
            is_suspected: report.suspects.contains(peer),
        });
        Self { links: links.collect(), sync_us: micros(report.sync), lag_us: micros(report.lag) }
    }
}

impl From<pb::HealthReport> for HealthReport {
    fn from(report: pb::HealthReport) -> Self {
        let time = |micros: u32| Duration::from_micros(micros.into());
        let links = report.links.iter().take(LINKS_MAX);
        let suspects =
            links.clone().filter(|link| link.is_suspected).map(|link| NodeId(link.peer)).collect();
        let links = links.map(|link| (NodeId(link.peer), link.round_trip_us.map(time)));
        Self {
            links: links.collect(),
            suspects,
            sync: time(report.sync_us),
            lag: time(report.lag_us),
        }
    }
}
