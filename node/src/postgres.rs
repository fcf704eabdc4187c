//! Connects the PostgreSQL front end to this node, and to those of other nodes.

use crate::channels::Channels;
use crate::port::{REFUSE_AFTER, why_starting};
use futures::future::BoxFuture;
use isotherm_postgres::{Host, PostgresServer, Proof, Signal};
use isotherm_proto::internal::postgres_service_client::PostgresServiceClient;
use isotherm_proto::internal::postgres_service_server::{PostgresService, PostgresServiceServer};
use isotherm_proto::internal::{SessionSignal, SessionSignaled, session_signal};
use isotherm_storage::Identity;
use isotherm_transport::{MetaLink, Peers};
use isotherm_types::{ClusterId, NodeId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// This node as its PostgreSQL front end sees it.
pub struct PostgresHost {
    identity: Identity,
    meta: Arc<MetaLink>,
    peers: Peers,
    stream_idle: Duration,
    channels: Channels,
    /// Set by the first heartbeat, which brings the declared tables.
    has_started: watch::Sender<bool>,
}

impl PostgresHost {
    pub fn new(
        identity: Identity,
        meta: Arc<MetaLink>,
        peers: Peers,
        stream_idle: Duration,
    ) -> Arc<Self> {
        let (channels, has_started) = (Channels::new(identity.cluster), watch::Sender::new(false));
        Arc::new(Self { identity, meta, peers, stream_idle, channels, has_started })
    }

    /// Lets clients in.
    pub fn note_heartbeat(&self) {
        self.has_started.send_replace(true);
    }
}

impl Host for PostgresHost {
    fn id(&self) -> NodeId {
        self.identity.node
    }

    fn stream_idle(&self) -> Duration {
        self.stream_idle
    }

    fn started(&self) -> BoxFuture<'_, Result<(), &'static str>> {
        Box::pin(async {
            let mut has_started = self.has_started.subscribe();
            let learned = tokio::time::timeout(REFUSE_AFTER, has_started.wait_for(|own| *own));
            learned.await.map(drop).map_err(|_| why_starting(&self.meta))
        })
    }

    fn forward(&self, signal: Signal) -> BoxFuture<'_, bool> {
        let known = self.peers.addresses();
        let others = known.iter().filter(|(node, _)| *node != self.id() && signal.is_for(*node));
        let channels: Vec<_> =
            others.filter_map(|(node, _)| self.channels.to(*node, &known).ok()).collect();
        let Signal { pid, proof, terminates } = signal;
        let proof = Some(match proof {
            Proof::Secret(secret) => session_signal::Proof::Secret(secret),
            Proof::User(user) => session_signal::Proof::User(user),
        });
        let call =
            SessionSignal { cluster_id: self.identity.cluster.get(), pid, proof, terminates };
        Box::pin(async move {
            for channel in channels {
                let answer = PostgresServiceClient::new(channel).signal(call.clone()).await;
                if answer.is_ok_and(|answer| answer.get_ref().is_delivered) {
                    return true;
                }
            }
            false
        })
    }
}

/// Takes the signals that other nodes forward.
pub struct PostgresRpc {
    cluster: ClusterId,
    server: PostgresServer,
}

impl PostgresRpc {
    pub fn server(cluster: ClusterId, server: PostgresServer) -> PostgresServiceServer<Self> {
        PostgresServiceServer::new(Self { cluster, server })
    }
}

#[tonic::async_trait]
impl PostgresService for PostgresRpc {
    async fn signal(
        &self,
        call: Request<SessionSignal>,
    ) -> Result<Response<SessionSignaled>, Status> {
        let SessionSignal { cluster_id, pid, proof, terminates } = call.into_inner();
        let proof = match proof {
            Some(session_signal::Proof::Secret(secret)) => Proof::Secret(secret),
            Some(session_signal::Proof::User(user)) => Proof::User(user),
            None => return Err(Status::invalid_argument("the signal has no proof")),
        };
        let is_delivered = cluster_id == self.cluster.get()
            && self.server.deliver(&Signal { pid, proof, terminates });
        Ok(Response::new(SessionSignaled { is_delivered }))
    }
}
