//! The services of the gRPC server, and the connections to the other nodes.

use super::loopback::Loopback;
use super::process::Process;
use crate::NodeError;
use crate::exclusions::Exclusions;
use crate::oracle::OracleStream;
use crate::postgres::{PostgresHost, PostgresRpc};
use crate::redis::FrontEnd;
use crate::registration::{NodeStart, Registrar, Registration};
use crate::request_meter::RequestMeter;
use crate::service::{
    MergeRpc, MetaBackupRpc, PieceCopies, QueryRpc, RangeRpc, Ready, ReplicaRpc, SurvivorRpc,
    Transactions, log_slow_query,
};
use crate::step_sender::StepSender;
use isotherm_admission::AdmissionController;
use isotherm_client::{Client, ClientOptions};
use isotherm_gateway::grpc::{AdmissionService, CountedLists, IndexGateway, KvGateway};
use isotherm_gateway::{Declarations, Gateway, RequestMemory, RunningQueries};
use isotherm_memory::Pool;
use isotherm_postgres::PostgresServer;
use isotherm_proto::DESCRIPTORS;
use isotherm_proto::internal::merge_service_server::MergeServiceServer;
use isotherm_proto::internal::query_service_server::QueryServiceServer;
use isotherm_proto::internal::range_service_server::RangeServiceServer;
use isotherm_proto::internal::replica_service_server::ReplicaServiceServer;
use isotherm_proto::internal::witness_service_server::WitnessServiceServer;
use isotherm_proto::v1::indexes_server::IndexesServer;
use isotherm_proto::v1::kv_server::KvServer;
use isotherm_query::Executor;
use isotherm_raft_transport::Inbox;
use isotherm_rangestore::Store;
use isotherm_storage::Identity;
use isotherm_telemetry::Health;
use isotherm_transport::{
    Dispatch, Generation, Incarnations, Peers, PeersOptions, Recipient, health_service,
    process_service, raft_server,
};
use isotherm_types::{Incarnation, limits};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;

/// Services whose status the gRPC health service reports.
const SERVICES: &[&str] = &[
    <KvServer<KvGateway> as NamedService>::NAME,
    <RangeServiceServer<RangeRpc> as NamedService>::NAME,
];

/// What the services share with the rest of the node. They respond "starting" until [`Services::open`].
pub struct Services {
    pub peers: Peers,
    pub incarnations: Incarnations,
    pub redis: Arc<FrontEnd>,
    pub postgres: PostgresServer,
    pub postgres_host: Arc<PostgresHost>,
    pub admission: Arc<AdmissionController>,
    pub requests: Arc<RequestMeter>,
    pub running: RunningQueries,
    pub declarations: Declarations,
    /// Receives the messages of replicas on other nodes.
    inbox: Inbox,
    range_rpc: RangeRpc,
    /// Executes the requests of the gateway, sends the steps of transactions, and reads the rows of backups.
    pub client: Client,
    memory: RequestMemory,
    stream_idle: Duration,
}

impl Services {
    /// Creates the services, and returns them with their routes for the server.
    pub fn new(
        process: &Process,
        start: &NodeStart,
        registrar: &Registrar,
    ) -> Result<(Self, Dispatch), NodeError> {
        let Registration { identity, incarnation } = start.registration;
        let (tuning, stop) = (&process.config.tuning, &process.servers);
        let cluster = Arc::new(AtomicU64::new(identity.cluster.get()));
        let incarnations = Incarnations::new(incarnation);
        let exclusions = Exclusions::load(&process.log, &incarnations)?;
        let peers = Peers::new(PeersOptions {
            cluster: cluster.clone(),
            from: identity.node,
            incarnations: incarnations.clone(),
        });
        for peer in &start.peers {
            peers.set_address(peer.node, &peer.address);
            incarnations.learn(peer.node, peer.incarnation);
        }
        let (inbox, range_rpc) = (Inbox::default(), RangeRpc::default());
        let client = connect_client(process, start, &range_rpc, ClientOptions::default().timeout)?;
        let raft = raft_server(
            Arc::new(inbox.clone()),
            cluster,
            identity.node,
            incarnations.clone(),
            stop.clone(),
        );
        let stream_idle = Duration::from_millis(tuning.stream_idle_ms);
        let gateway =
            Gateway::new(client.clone(), stream_idle, tuning.memory(), process.pacer.clone())
                .spilling_to(process.config.data_dir.clone());
        let health = process.health.clone();
        let health = health_service(SERVICES, move || health.ready().is_ok(), stop.clone());
        gateway.running().log_with(log_slow_query);
        let memory = gateway.request_memory().clone();
        let kv = KvServer::new(KvGateway::new(gateway.clone()))
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
        let routes =
            routes(Routes::new(raft), &range_rpc, process.meta.generation())?.add_service(health);
        let routes = routes.add_service(WitnessServiceServer::new(MetaBackupRpc {
            cluster: identity.cluster,
            ranges: range_rpc.clone(),
            meta: process.meta.clone(),
            meta_backup: registrar.meta_backup.clone(),
            high_water: registrar.high_water.clone(),
        }));
        let indexes = IndexesServer::new(IndexGateway(gateway.clone()));
        let routes =
            routes.add_service(indexes.max_decoding_message_size(IndexGateway::REQUEST_BYTES_MAX));
        let routes = routes.add_service(crate::meta_members::service(process.meta.clone()));
        let routes = routes.add_service(SurvivorRpc::server(&range_rpc, exclusions));
        let redis_client = connect_client(process, start, &range_rpc, isotherm_redis::TIMEOUT)?;
        let redis = FrontEnd::new(
            identity,
            redis_client,
            peers.clone(),
            registrar.high_water.clone(),
            &gateway,
        );
        let routes = routes.add_service(crate::redis::service(redis.clone()));
        let postgres_host =
            PostgresHost::new(identity, process.meta.clone(), peers.clone(), stream_idle);
        let postgres = PostgresServer::new(gateway.clone(), postgres_host.clone());
        let routes = routes.add_service(PostgresRpc::server(identity.cluster, postgres.clone()));
        // Unary calls can take half of this pool, and the requests in progress need some too.
        let admission = AdmissionController::new(tuning.memory().bytes(Pool::Requests) / 4);
        let routes = Dispatch::new(routes, AdmissionService::new(kv, &memory, admission.clone()))
            .only_for(move || Recipient::node(identity.cluster.get(), identity.node));
        Ok((
            Self {
                peers,
                incarnations,
                redis,
                postgres,
                postgres_host,
                admission,
                requests: Arc::default(),
                running: gateway.running().clone(),
                declarations: gateway.declarations().clone(),
                inbox,
                range_rpc,
                client,
                memory,
                stream_idle,
            },
            routes,
        ))
    }

    /// From now on requests reach the replicas in `store`. `registered`: see [`Ready::registered`].
    pub fn open(
        &self,
        process: &Process,
        identity: Identity,
        store: &Arc<Store>,
        oracle: OracleStream,
        registered: Arc<OnceLock<Incarnation>>,
    ) {
        self.inbox.open(store.clone());
        self.redis.open(store);
        let pools = process.config.tuning.memory();
        let transactions = Transactions::start(
            StepSender {
                client: self.client.clone(),
                oracle: oracle.clone(),
                store: store.clone(),
            },
            store.clone(),
            &pools,
            process.servers.clone(),
        );
        start_admission(self.admission.clone(), store.clone(), process.servers.clone());
        let ready = Ready {
            store: store.clone(),
            oracle: Arc::new(oracle),
            meta: process.meta.clone(),
            cluster: identity.cluster,
            registered,
            me: identity.node,
            address: process.address.clone(),
            peers: self.peers.clone(),
            incarnations: self.incarnations.clone(),
            queries: Arc::new(Executor::new(store.clone(), pools.budget(Pool::Scans))),
            running: self.running.clone(),
            transactions,
            admission: self.admission.clone(),
            requests: self.requests.clone(),
            relay: self.client.clone(),
            redis: self.redis.clone(),
            copies: PieceCopies::new(
                self.client.clone(),
                process.config.tuning.backup_page_bytes,
                store.pacer(),
            ),
            stream_idle: self.stream_idle,
            memory: self.memory.clone(),
            stop: process.servers.clone(),
        };
        let _ = self.range_rpc.0.set(ready);
    }
}

fn start_admission(
    admission: Arc<AdmissionController>,
    store: Arc<Store>,
    stop: CancellationToken,
) {
    isotherm_task::spawn(isotherm_task::until("admission", stop.clone(), async move {
        stop.run_until_cancelled(
            admission.run(|| store.unloaded_round(), || store.pacer().note_overload()),
        )
        .await
    }));
}

/// A client inside of this node.
fn connect_client(
    process: &Process,
    start: &NodeStart,
    range_rpc: &RangeRpc,
    timeout: Duration,
) -> Result<Client, NodeError> {
    let identity = start.registration.identity;
    let meta = process.config.meta.clone();
    let client = Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() });
    let client = client.map_err(|e| NodeError::Config(e.to_string()))?;
    client.pin(identity.cluster);
    client.learn_node(identity.node, &process.address);
    start.peers.iter().for_each(|peer| client.learn_node(peer.node, &peer.address));
    client.embed_in(Arc::new(Loopback::new(identity.node, range_rpc, process.servers.clone())));
    Ok(client)
}

fn routes(raft: Routes, range_rpc: &RangeRpc, newest: Generation) -> Result<Routes, NodeError> {
    let check = move |request: tonic::Request<()>| newest.check_order(&request).map(|()| request);
    let range = RangeServiceServer::new(range_rpc.clone())
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
    let replica = ReplicaServiceServer::new(ReplicaRpc(range_rpc.clone()));
    let merge = MergeServiceServer::new(MergeRpc(range_rpc.clone()));
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .map_err(|e| NodeError::Serve(e.to_string()))?;
    Ok(raft
        .add_service(InterceptedService::new(CountedLists(range), check.clone()))
        .add_service(InterceptedService::new(replica, check.clone()))
        .add_service(InterceptedService::new(merge, check))
        .add_service(QueryServiceServer::new(QueryRpc(range_rpc.clone())))
        .add_service(process_service())
        .add_service(reflection))
}
