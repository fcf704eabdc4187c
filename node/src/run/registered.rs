//! The second stage: the node has an identity and an incarnation.

use super::listening::Listening;
use super::process::Process;
use super::server::Server;
use super::services::Services;
use crate::NodeError;
use crate::redis::Port;
use crate::registration::{NodeStart, Registrar};
use isotherm_transport::Listener;

/// A node that may use its identity, but does not accept gRPC connections yet.
pub struct Registered {
    /// Registers later, if the node started without the meta service.
    pub registrar: Registrar,
    pub start: NodeStart,
    pub process: Process,
    pub grpc: Listener,
    pub redis: Option<Listener>,
}

impl Registered {
    /// Starts the gRPC server, whose services respond "starting" until the replicas run.
    pub fn listen(self) -> Result<Listening, NodeError> {
        let (services, routes) = Services::new(&self.process, &self.start, &self.registrar)?;
        let stop = self.process.servers.clone();
        let redis = self.redis.map(|listener| {
            Port::start(services.redis.clone(), self.process.meta.clone(), listener, &stop)
        });
        let server = Server::start(self.grpc, services, routes, stop);
        let Self { registrar, start, process, .. } = self;
        Ok(Listening { server, redis, registrar, start, process })
    }
}
