//! Starts the servers of a scripted cluster, and a client.

use super::meta::Meta;
use super::node::Node;
use super::reply::{Received, Reply};
use super::requests::{PATIENCE, Requests};
use super::state::State;
use isotherm_client::{Client, ClientOptions};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::meta_service_server::MetaServiceServer;
use isotherm_proto::internal::range_service_server::RangeServiceServer;
use isotherm_transport::{bind, serve};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::service::Routes;

/// Time limit of an operation.
pub const TIMEOUT: Duration = Duration::from_secs(6);
/// For limits that tests wait for. Still longer than the pauses of a loaded machine.
const SHORT_TIMEOUT: Duration = Duration::from_millis(1500);

/// The running cluster. Stops when it is dropped.
pub struct Scripted {
    pub state: Arc<State>,
    pub client: Client,
    _stop: DropGuard,
}

impl Scripted {
    /// A cluster with `ranges`; in the map of the meta service node 1 leads all of them.
    pub async fn start(
        ranges: Vec<pb::Descriptor>,
        script: impl FnMut(usize, &Received) -> Reply + Send + 'static,
    ) -> Self {
        let state = Arc::new(State::new(ranges, Box::new(script)));
        let stop = CancellationToken::new();
        let start = |routes: Routes| {
            let listener = bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
            let address = listener.local_addr().unwrap().to_string();
            tokio::spawn(serve(listener, routes, 1000, stop.clone()));
            address
        };
        for node in 1..=2 {
            let service = RangeServiceServer::new(Node { id: node, state: state.clone() });
            state.addresses.lock().unwrap().push(start(Routes::new(service)));
        }
        let meta = start(Routes::new(MetaServiceServer::new(Meta(state.clone()))));
        *state.meta_address.lock().unwrap() = meta.clone();
        let options =
            ClientOptions { meta: vec![meta], timeout: TIMEOUT, attempt_timeout: SHORT_TIMEOUT };
        Self { state, client: Client::connect(options).unwrap(), _stop: stop.drop_guard() }
    }

    /// A cluster whose nodes pass every request to the test. Its client waits for their replies longer than the test
    /// waits for anything, so it repeats no request.
    pub async fn by_hand(ranges: Vec<pb::Descriptor>) -> (Self, Requests) {
        let (requests, script) = Requests::with_script();
        let mut cluster = Self::start(ranges, script).await;
        let meta = vec![cluster.state.meta_address.lock().unwrap().clone()];
        let timeout = 3 * PATIENCE;
        let options = ClientOptions { meta, timeout, attempt_timeout: timeout };
        cluster.client = Client::connect(options).unwrap();
        (cluster, requests)
    }

    /// For operations that only their time limit ends.
    pub fn shorten_timeout(&self) {
        self.client.spend(TIMEOUT - SHORT_TIMEOUT);
    }

    pub fn restore_timeout(&self) {
        self.client.spend(Duration::ZERO);
    }
}
