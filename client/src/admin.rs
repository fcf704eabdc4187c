//! Administration of a cluster, one file per subject.
//!
//! The cluster sends states, kinds and rules as words (`word.rs`).

use crate::call_error::{CallError, NoResponse};
use crate::client::Client;
use crate::connection::Connection;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_types::{NodeId, RangeDescriptor};
use std::time::Duration;

/// Time limit of a request to the meta service.
const META_TIMEOUT: Duration = Duration::from_secs(3);

#[macro_use]
mod word;

mod activity;
mod backup;
mod certificates;
mod checksum;
mod erasure;
mod health;
mod hot;
mod indexes;
mod load;
mod load_history;
mod members;
mod meta_calls;
mod nodes;
mod open_attempt;
mod operations;
mod queries;
mod ranges;
mod recovery;
mod scheduler;
mod settings;
mod split;
mod statement_costs;
mod status;
mod tables;
mod transfer_leader;
mod upgrade;
mod users;
mod waits;
mod zones;

pub use activity::{ActivityColumn, ActivityHistory, ClusterEvent, Diagnosis, Finding, HotPrefix};
pub use backup::BackupPiece;
pub use certificates::ReloadedCertificates;
pub use checksum::ReplicaChecksum;
pub use erasure::{Erasure, ErasureProgress, ErasureWait};
pub use health::{HealthView, ProcessHealth};
pub use hot::{HotRange, HotReport};
pub use indexes::{Index, IndexState, RangeIndex};
pub use load::{HotKey, KeySample, RangeLoad};
pub use load_history::{LoadColumn, LoadEvent, LoadHistory, SpanLoad};
pub use members::MetaMember;
pub use nodes::{NodeIntent, NodeState, NodeStatus};
pub use operations::{Operation, OperationKind, OperationState};
pub use queries::{QueryId, QueryList, RunningQuery};
pub use ranges::RangeLocation;
pub use scheduler::{Decision, Explanation, Rule};
pub use settings::Setting;
pub use statement_costs::{StatementCost, StatementList};
pub use status::{ClusterHealth, ClusterStatus, Member, Redundancy, ReplicaCount};
pub use upgrade::{ProcessKind, ProcessVersion, UpgradeStatus};
pub use users::{User, UserToken};
pub use waits::TransactionWaits;
pub use zones::{ZoneSurvival, Zones};

/// The administrative operations of a [`Client`].
pub struct Admin<'a> {
    connection: &'a Connection,
    client: &'a Client,
}

impl Client {
    /// Administration of the cluster.
    pub fn admin(&self) -> Admin<'_> {
        Admin { connection: &self.connection, client: self }
    }
}

impl Admin<'_> {
    /// The error of a request to `node`. A broken connection is recorded for [`Client::troubles`].
    fn node_error(&self, node: NodeId, status: tonic::Status) -> CallError {
        let code = status.code();
        let refusal = match code {
            tonic::Code::InvalidArgument => Some(Code::Invalid),
            tonic::Code::NotFound => Some(Code::NotFound),
            tonic::Code::FailedPrecondition => Some(Code::Condition),
            _ => None,
        };
        match (CallError::from(status), refusal) {
            (CallError::NoResponse(error), Some(code)) => WireError::new(code, error.why).into(),
            (CallError::NoResponse(error), None) if code == tonic::Code::Unavailable => {
                self.connection.note_trouble(node, Some(error.why.clone()));
                error.of(node).into()
            }
            (error, _) => error,
        }
    }

    /// The error of a request that `node` did not answer in time, which is recorded for
    /// [`Client::troubles`].
    fn timed_out(&self, node: NodeId) -> NoResponse {
        let error = NoResponse::timed_out(node);
        self.connection.note_trouble(node, Some(error.why.clone()));
        error
    }
}

/// The node to try in turn `turn` while the leader is unknown; 0 for a range without replicas.
fn in_turn(descriptor: &RangeDescriptor, turn: usize) -> NodeId {
    let replicas = &descriptor.replicas;
    replicas.get(turn % replicas.len().max(1)).map_or(NodeId(0), |replica| replica.node)
}
