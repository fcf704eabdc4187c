//! The Redis server of this node, which exists only once the settings of the cluster are known.

use super::host::NodeHost;
use super::tallies::OwnTallies;
use crate::high_water::HighWaterRecord;
use bytes::Bytes;
use isotherm_client::Client;
use isotherm_gateway::Gateway;
use isotherm_proto::internal::KeyTallies;
use isotherm_rangestore::Store;
use isotherm_redis::{RedisServer, Topic};
use isotherm_storage::Identity;
use isotherm_transport::Peers;
use isotherm_types::RedisSettings;
use isotherm_types::settings::{REDIS_PREFIXES, REDIS_SCRIPTS};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::SetOnce;

/// What the port, the service for other nodes and the heartbeats share.
pub struct FrontEnd {
    pub(super) identity: Identity,
    client: Client,
    peers: Peers,
    high_water: HighWaterRecord,
    gateway: Gateway,
    /// Not stored on disk: the prefixes may change while the node is down, and old ones lead to the wrong rows.
    learned: SetOnce<Arc<RwLock<Arc<RedisSettings>>>>,
    /// Created at its first use, so that a cluster without Redis clients does not pay for it.
    server: OnceLock<RedisServer>,
    tallies: Arc<OwnTallies>,
}

impl FrontEnd {
    /// `client` must have the timeout of Redis commands. They share the memory of `gateway`.
    pub fn new(
        identity: Identity,
        client: Client,
        peers: Peers,
        high_water: HighWaterRecord,
        gateway: &Gateway,
    ) -> Arc<Self> {
        let (learned, server) = (SetOnce::new(), OnceLock::new());
        Arc::new(Self {
            identity,
            gateway: gateway.with_client(client.clone()),
            client,
            peers,
            high_water,
            learned,
            server,
            tallies: Arc::default(),
        })
    }

    /// From now on the keys in `store` are counted for `INFO`.
    pub fn open(&self, store: &Arc<Store>) {
        self.tallies.open(store);
    }

    /// Applies the response to a heartbeat. Prefixes that this version cannot parse are ignored.
    pub fn learn(&self, settings: &HashMap<String, String>) {
        let Ok(prefixes) = REDIS_PREFIXES.try_get(settings) else { return };
        let settings = RedisSettings { prefixes, scripts: REDIS_SCRIPTS.get(settings) };
        let learned = Arc::new(settings);
        match self.learned.get() {
            Some(known) => *known.write() = learned,
            None => {
                let _ = self.learned.set(Arc::new(RwLock::new(learned)));
            }
        }
    }

    /// How many scripts the setting has refused lately.
    pub fn scripts_refused(&self) -> u64 {
        self.server.get().map_or(0, RedisServer::scripts_refused)
    }

    /// How many commands have entered at the port. Scripts that other nodes forward are not among them.
    pub fn commands_answered(&self) -> u64 {
        self.server.get().map_or(0, RedisServer::commands_answered)
    }

    /// Runs the scripts that another node has forwarded, and returns the response. `None`: this node is starting.
    pub async fn run_scripts(&self, scripts: Bytes) -> Option<Bytes> {
        Some(self.server()?.answer(Topic::Script, scripts).await)
    }

    /// The keys in the ranges that this node leads. `None`: this node is starting or stopping.
    pub(super) async fn tallies(&self) -> Option<KeyTallies> {
        let settings = self.learned.get()?.read().clone();
        self.tallies.get(settings).await
    }

    /// The server; `None` until the settings are known.
    pub(super) fn server(&self) -> Option<&RedisServer> {
        self.learned.get().map(|learned| self.server_with(learned))
    }

    /// Waits until the settings are known.
    pub(super) async fn wait_for_server(&self) -> &RedisServer {
        self.server_with(self.learned.wait().await)
    }

    fn server_with(&self, learned: &Arc<RwLock<Arc<RedisSettings>>>) -> &RedisServer {
        self.server.get_or_init(|| {
            let host = NodeHost::new(
                self.identity,
                self.client.clone(),
                self.peers.clone(),
                self.high_water.clone(),
                learned.clone(),
                self.tallies.clone(),
            );
            RedisServer::new(self.gateway.clone(), Arc::new(host))
        })
    }
}
