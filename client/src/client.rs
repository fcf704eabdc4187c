//! The client. Its operations are in `request` and `admin`.

use crate::connection::Connection;
use crate::local_node::{EarlyTimestamp, LocalNode};
use crate::retry::{Attempts, Next};
use crate::tracer::{TracePart, Tracer};
use crate::{ClientError, ClientOptions, ErrorKind, Identity};
use futures::future::BoxFuture;
use isotherm_net::Credentials;
use isotherm_proto::internal::QueryTag;
use isotherm_types::limits::{QUERY_TAG_BYTES_MAX, cut_to};
use isotherm_types::{ClusterId, NodeId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A connection to a cluster. Cheap to clone; all clones share everything.
#[derive(Clone)]
pub struct Client {
    pub(crate) connection: Arc<Connection>,
    /// Records where the time of the operations goes; `None` unless the caller asked for it.
    pub(crate) tracer: Option<Arc<Tracer>>,
    /// For whom a process of the cluster runs queries.
    user: Option<Arc<str>>,
    /// See [`Self::with_tables`].
    pub(crate) tables: Option<u64>,
    /// See [`Self::for_reader_of`].
    pub(crate) readable: Option<Arc<[Vec<u8>]>>,
}

impl Client {
    /// A client of the cluster whose meta service is at `options.meta`. Connects when it is first used.
    /// It has the certificates that [`crate::secure`] has set for the process, if any.
    pub fn connect(options: ClientOptions) -> Result<Self, ClientError> {
        Self::with_credentials(options, Credentials::process())
    }

    /// As [`Self::connect`], but all connections of the client have this `identity`, and nothing of the process.
    pub fn connect_as(options: ClientOptions, identity: Identity) -> Result<Self, ClientError> {
        Self::with_credentials(options, identity.credentials)
    }

    fn with_credentials(
        options: ClientOptions,
        credentials: Credentials,
    ) -> Result<Self, ClientError> {
        if options.meta.is_empty() {
            let message = "no address of the meta service is given";
            return Err(ClientError::new(ErrorKind::Invalid, message));
        }
        Ok(Self {
            connection: Arc::new(Connection::new(options, credentials)),
            tracer: None,
            user: None,
            tables: None,
            readable: None,
        })
    }

    /// A client with the same connections, and the tracer that records where the time of its operations goes:
    /// of reads of one key, of writes other than batches, and of aggregates. The nodes measure their part
    /// only for such a client.
    pub fn traced(&self) -> (Self, Arc<Tracer>) {
        let tracer = Arc::new(Tracer::start());
        (Self { tracer: Some(tracer.clone()), ..self.clone() }, tracer)
    }

    /// A client with the same connections, whose queries belong to `user`. Nodes believe only processes of the cluster.
    #[doc(hidden)]
    pub fn for_user(&self, user: Option<Arc<str>>) -> Self {
        Self { user, ..self.clone() }
    }

    /// A client with the same connections, whose statements run only while the declared tables have this `digest`.
    #[doc(hidden)]
    pub fn with_tables(&self, digest: u64) -> Self {
        Self { tables: Some(digest), ..self.clone() }
    }

    /// A client with the same connections, whose statements tell nothing about keys without one of these `prefixes`.
    #[doc(hidden)]
    pub fn for_reader_of(&self, prefixes: Option<Arc<[Vec<u8>]>>) -> Self {
        Self { readable: prefixes, ..self.clone() }
    }

    /// The tag of a new query.
    pub(crate) fn query_tag(&self, mut text: String) -> QueryTag {
        cut_to(&mut text, QUERY_TAG_BYTES_MAX);
        let user = self.user.as_deref().unwrap_or_default().to_owned();
        QueryTag { id: rand::random(), user, text, age_ms: 0 }
    }

    /// Adds the time since the last mark to `part`, if the operation is traced.
    pub(crate) fn mark(&self, part: TracePart) {
        if let Some(tracer) = &self.tracer {
            tracer.mark(part);
        }
    }

    /// The attempts of one operation.
    pub(crate) fn attempts(&self) -> Attempts<'_> {
        self.connection.attempts().traced_by(self.tracer.as_deref())
    }

    /// Restricts the client to this cluster. Without it the client uses the cluster of the first response.
    pub fn pin(&self, cluster: ClusterId) {
        // The first cluster id that the router sees becomes the cluster of the client.
        let _ = self.connection.router.is_our_cluster(cluster.get());
    }

    /// Reduces the timeout of all following operations by `time`, for callers whose time limit includes other
    /// work. At least a quarter of the timeout remains.
    pub fn spend(&self, time: Duration) {
        self.connection.spend(time);
    }

    /// Adds the last known address of a node, to be used while the meta service is unavailable.
    pub fn learn_node(&self, node: NodeId, address: &str) {
        let (id, address) = (node.get(), address.to_owned());
        let node = isotherm_proto::internal::NodeAddress { id, address, incarnation: 0 };
        self.connection.router.note_addresses(&[node], true);
    }

    /// Sends the reads and writes for `node` to it without a socket. Call it once, before the first operation.
    #[doc(hidden)]
    pub fn embed_in(&self, node: Arc<dyn LocalNode>) {
        let _ = self.connection.local.set(node);
    }

    /// The requests and queries that this client and its clones have sent to nodes, without the steps of transactions and without
    /// watches. For the client inside of a node; not a stable API.
    #[doc(hidden)]
    pub fn requests_sent(&self) -> u64 {
        self.connection.requests_sent.load(Ordering::Relaxed)
    }

    /// Tells the nodes that all requests of this client and its clones belong to an import or a restore, whose writes would
    /// otherwise yield to its own reads. Call it before the first operation. Not a stable API.
    #[doc(hidden)]
    pub fn dedicate_to_bulk_work(&self) {
        self.connection.for_bulk_work.store(true, Ordering::Relaxed);
    }

    /// Time limit of each operation, including retries.
    pub fn timeout(&self) -> Duration {
        self.connection.timeout()
    }

    /// The cluster that has responded to this client; 0 before the first response. Not a stable API.
    #[doc(hidden)]
    pub fn cluster_id(&self) -> ClusterId {
        ClusterId(self.connection.meta.cluster())
    }

    /// Number of meta members that this client has learned of. Sends nothing, so that tests can wait for it.
    #[doc(hidden)]
    pub fn known_member_count(&self) -> usize {
        self.connection.meta.members().members.len()
    }

    /// One sentence for the meta service and one for the nodes, if their last requests got no response.
    /// Explains why an operation timed out. That for the meta service is followed by one that says what to do.
    pub fn troubles(&self) -> Vec<String> {
        self.connection.troubles()
    }

    /// A current timestamp of the cluster.
    pub async fn timestamp(&self) -> Result<Timestamp, ClientError> {
        self.timestamp_with_retries().await
    }

    /// A timestamp for a read that holds its results back until the timestamp is confirmed. Not a stable API.
    #[doc(hidden)]
    pub async fn early_timestamp(&self) -> Result<EarlyTimestamp, ClientError> {
        if let Some(early) = self.connection.early_timestamp().await {
            return Ok(early);
        }
        self.timestamp_with_retries().await.map(EarlyTimestamp::confirmed)
    }

    fn timestamp_with_retries(&self) -> BoxFuture<'_, Result<Timestamp, ClientError>> {
        Box::pin(async move {
            let mut attempts = self.connection.attempts();
            loop {
                match attempts.within(self.connection.fetch_timestamp()).await {
                    Ok(ts) => return Ok(ts),
                    Err(error)
                        if error.kind == ErrorKind::Condition || error.is_other_cluster() =>
                    {
                        return Err(error);
                    }
                    Err(error) if !attempts.again(Next::PAUSE).await => {
                        return Err(self.connection.with_advice(error));
                    }
                    Err(_) => {}
                }
            }
        })
    }
}
