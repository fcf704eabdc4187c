//! The parts of one member, each with state of its own.

use crate::can_stop::StopGate;
use crate::clock_watch::ClockWatch;
use crate::history::SafePointKeeper;
use crate::member::{DiskWatch, LinkWatch, MemberClient, Meta, Roster, VoterWatch};
use crate::node_logs::LogPositions;
use crate::nodes::{HighWaterCheck, NodeDirectory};
use crate::operations::{Driver, Orphans};
use crate::oracle::Oracle;
use crate::problems::Problems;
use crate::recording::{HistorySource, Recorder};
use crate::registry::Registry;
use crate::scheduling::Dispatcher;
use crate::steps::{NodeClient, RangeLeaders};
use crate::upgrade::Upgrader;
use isotherm_transport::Peers;
use std::sync::Arc;

/// What the leader's tasks and the RPCs work with. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Parts {
    pub meta: Arc<Meta>,
    pub oracle: Oracle,
    pub clocks: Arc<ClockWatch>,
    pub disk: Arc<DiskWatch>,
    pub links: Arc<LinkWatch>,
    pub members: Arc<dyn MemberClient>,
    pub voters: Arc<VoterWatch>,
    pub roster: Arc<Roster>,
    pub stops: Arc<StopGate>,
    pub registry: Arc<Registry>,
    pub log_positions: Arc<LogPositions>,
    pub nodes: Arc<NodeDirectory>,
    pub high_water_check: Arc<HighWaterCheck>,
    pub upgrader: Arc<Upgrader>,
    pub safe_point: Arc<SafePointKeeper>,
    pub operations: Arc<Driver>,
    pub orphans: Arc<Orphans>,
    pub recorder: Arc<Recorder>,
    pub dispatcher: Arc<Dispatcher>,
    pub problems: Arc<Problems>,
}

/// How a member reaches other processes.
pub(crate) struct Connectors {
    /// Links to the other members, for the messages of the group.
    pub peers: Peers,
    pub members: Arc<dyn MemberClient>,
    pub history: Arc<dyn HistorySource>,
    pub nodes: Arc<dyn NodeClient>,
}

impl Parts {
    pub(crate) fn new(
        meta: Arc<Meta>,
        oracle: Oracle,
        disk: Arc<DiskWatch>,
        connections: Connectors,
        zone: Option<String>,
    ) -> Self {
        let Connectors { peers, members, history, nodes } = connections;
        let registry = Arc::new(Registry::new(meta.clone()));
        let roster = Arc::new(Roster::new(meta.clone(), members.clone(), zone.clone()));
        let links = Arc::new(LinkWatch::new(meta.clone(), roster.clone()));
        let log_positions = Arc::new(LogPositions::new(meta.clone(), registry.clone()));
        let leaders = Arc::new(RangeLeaders::new(meta.clone(), registry.clone(), nodes));
        let operations = Arc::new(Driver::new(meta.clone(), registry.clone(), leaders.clone()));
        let recorder = Arc::new(Recorder::new(meta.clone(), registry.clone(), history));
        let clocks = Arc::new(ClockWatch::new(meta.clone(), oracle.clone(), members.clone()));
        Self {
            nodes: Arc::new(NodeDirectory::new(
                meta.clone(),
                registry.clone(),
                log_positions.clone(),
                oracle.clone(),
            )),
            members: members.clone(),
            voters: Arc::new(VoterWatch::new(meta.clone())),
            stops: Arc::new(StopGate::new(meta.clone(), registry.clone(), roster.clone())),
            roster,
            high_water_check: Arc::new(HighWaterCheck::new(
                meta.clone(),
                registry.clone(),
                oracle.clone(),
            )),
            orphans: Arc::new(Orphans { registry: registry.clone(), leaders: leaders.clone() }),
            upgrader: Arc::new(Upgrader::new(meta.clone(), registry.clone(), members)),
            safe_point: Arc::new(SafePointKeeper::new(
                meta.clone(),
                registry.clone(),
                oracle.clone(),
            )),
            dispatcher: Arc::new(Dispatcher::new(
                meta.clone(),
                registry.clone(),
                leaders,
                operations.clone(),
                recorder.clone(),
                zone,
            )),
            problems: Arc::new(Problems::new(
                meta.clone(),
                oracle.clone(),
                disk.clone(),
                links.clone(),
                peers,
            )),
            meta,
            oracle,
            clocks,
            disk,
            links,
            registry,
            log_positions,
            operations,
            recorder,
        }
    }
}
