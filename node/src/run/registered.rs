//! The second stage: the node has an identity and an incarnation.

use super::listening::Listening;
use super::process::Process;
use super::server::Server;
use super::services::Services;
use crate::NodeError;
use crate::port::Port;
use crate::registration::{NodeStart, Registrar};
use isotherm_telemetry::FileLimit;
use isotherm_transport::Listener;

/// A node that may use its identity, but does not accept gRPC connections yet.
pub struct Registered {
    /// Registers later, if the node started without the meta service.
    pub registrar: Registrar,
    pub start: NodeStart,
    pub process: Process,
    pub grpc: Listener,
    pub redis: Option<Listener>,
    pub postgres: Option<Listener>,
}

impl Registered {
    /// Starts the gRPC server, whose services respond "starting" until the replicas run.
    pub fn listen(self) -> Result<Listening, NodeError> {
        let (services, routes) = Services::new(&self.process, &self.start, &self.registrar)?;
        let stop = self.process.servers.clone();
        let (files, mut ports) = (FileLimit::now(), Vec::new());
        if let Some(listener) = self.redis {
            let (front_end, meta) = (services.redis.clone(), self.process.meta.clone());
            let connections_max = files.redis_connections_max(self.postgres.is_some());
            let serve =
                |stop| crate::redis::serve(front_end, meta, listener, connections_max, stop);
            ports.push(Port::start("Redis server", &stop, serve));
        }
        if let Some(listener) = self.postgres {
            let server = services.postgres.clone();
            let serve = |stop| server.serve(listener, files.postgres_connections_max(), stop);
            ports.push(Port::start("PostgreSQL server", &stop, serve));
        }
        let server = Server::start(self.grpc, services, routes, stop);
        let Self { registrar, start, process, .. } = self;
        Ok(Listening { server, ports, registrar, start, process })
    }
}
