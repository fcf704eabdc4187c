//! Registration: the meta service assigns the identity of a node and the incarnation of each start.
//!
//! While the meta service is unavailable, a node starts with the identity and the incarnation of its last
//! start, from a record in its directory (`last-start.json`). It serves reads and votes, as it would have
//! done without the restart. A copy of the directory cannot start this way, because the record has the
//! location of the original. The node keeps trying to register meanwhile, and ends when it is refused.

use crate::high_water::HighWaterRecord;
use crate::log_check::LogPosition;
use crate::meta_backup::MetaBackup;
use crate::{NodeConfig, NodeError};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{LogCheck, RegisterNodeRequest, RegisterNodeResponse};
use isotherm_storage::{DataDir, Identity, KnownPeer, LastStart, NodeFormat, Place};
use isotherm_telemetry::build_info;
use isotherm_transport::MetaLink;
use isotherm_types::{Backoff, ClusterId, ClusterVersion, Incarnation, NodeId, RaftTiming};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Short, so that a node that serves already registers soon after the meta service is available again.
const PAUSE_MAX_WHILE_SERVING: Duration = Duration::from_millis(200);
/// Time to wait for the meta service before the node starts without it.
const META_TIMEOUT: Duration = Duration::from_secs(3);

/// Identity of the node and incarnation of the start, both assigned by the meta service.
#[derive(Debug, Clone, Copy)]
pub struct Registration {
    pub identity: Identity,
    pub incarnation: Incarnation,
}

/// The result of the registration at startup.
pub struct NodeStart {
    /// Has the incarnation of the last start if the meta service was unavailable.
    pub registration: Registration,
    /// Whether the meta service has registered this start.
    pub is_registered: bool,
    /// The last known addresses and incarnations of the other nodes.
    pub peers: Vec<KnownPeer>,
}

/// Whether a refusal is final: a retry cannot succeed, and the node must not continue.
pub fn is_final(error: &WireError) -> bool {
    matches!(error.code(), Code::Incompatible | Code::Condition | Code::NotFound)
}

/// Registers this process at the meta service.
pub struct Registrar {
    pub config: NodeConfig,
    pub dir: Arc<DataDir>,
    pub meta: Arc<MetaLink>,
    /// The advertised gRPC address.
    pub address: String,
    pub http_address: String,
    pub start_record: Arc<StartRecord>,
    /// Position of the log when it was opened, without the entries written since.
    pub log: LogPosition,
    pub high_water: HighWaterRecord,
    pub meta_backup: Arc<MetaBackup>,
    /// The log is behind, and the meta service is still checking whether the node may join.
    pub is_pending: AtomicBool,
}

impl Registrar {
    /// Registers. If the meta service is unavailable and the directory was not copied or moved, returns the
    /// registration of the last start instead.
    pub async fn start(&self) -> Result<NodeStart, NodeError> {
        let last = self.dir.last_start()?;
        let peers = last.as_ref().map_or_else(Vec::new, |last| last.peers.clone());
        let registering = self.register(PAUSE_MAX);
        tokio::pin!(registering);
        if let Ok(registered) = tokio::time::timeout(META_TIMEOUT, &mut registering).await {
            return Ok(NodeStart { registration: registered?, is_registered: true, peers });
        }
        if self.is_pending.load(Ordering::Acquire) {
            tracing::warn!(
                "the log of this node lacks writes that the node had synced: the meta service checks whether \
                 the node runs elsewhere, and whether it is needed"
            );
            return Ok(NodeStart { registration: registering.await?, is_registered: true, peers });
        }
        let last = check_last_start(last, || Place::of(self.dir.path()));
        let identity = || self.dir.identity().ok_or("the node has no identity yet");
        match last.and_then(|last| Ok((last, identity()?))) {
            Ok((last, identity)) => {
                tracing::warn!(
                    incarnation = %last.incarnation,
                    "the meta service does not respond: starting with the incarnation of the last \
                     start. Reads are served, writes wait for the meta service"
                );
                let registration = Registration { identity, incarnation: last.incarnation };
                Ok(NodeStart { registration, is_registered: false, peers })
            }
            Err(why) => {
                tracing::warn!(
                    why,
                    "this node cannot start without the meta service: waiting for it"
                );
                Ok(NodeStart { registration: registering.await?, is_registered: true, peers })
            }
        }
    }

    /// Registers after a start without the meta service.
    pub async fn register_late(&self) -> Result<Registration, NodeError> {
        self.register(PAUSE_MAX_WHILE_SERVING).await
    }

    /// The request for a registration, without the ids of node and cluster.
    pub fn request(&self) -> RegisterNodeRequest {
        RegisterNodeRequest {
            node_id: 0,
            cluster_id: 0,
            address: self.address.clone(),
            http_address: self.http_address.clone(),
            labels: self.config.labels.clone().into_iter().collect(),
            version: build_info().version.to_owned(),
            supports_version: ClusterVersion::newest().to_wire(),
            supports_from: ClusterVersion::OLDEST.to_wire(),
            log_start: self.log.start.get(),
            log_synced: self.log.synced,
            high_water: Some(self.high_water.get().into()),
        }
    }

    /// Tries to register until it succeeds or the meta service refuses for good.
    async fn register(&self, pause_max: Duration) -> Result<Registration, NodeError> {
        let mut backoff = Backoff::new(PAUSE, pause_max);
        let mut known = self.dir.identity();
        // At the first start the meta service may assign the id before it knows the timing of the cluster.
        let mut node_id = known.map_or(0, |i| i.node.get());
        let mut logged = None;
        loop {
            let request = RegisterNodeRequest {
                node_id,
                cluster_id: known.map_or(0, |i| i.cluster.get()),
                ..self.request()
            };
            match self.register_once(request).await {
                Ok(response) if response.log_check() == LogCheck::Pending => {
                    self.is_pending.store(true, Ordering::Release);
                }
                Ok(response) => {
                    node_id = response.node_id;
                    if let Some(timing) = response.timing {
                        let timing = RaftTiming::from(timing);
                        let identity = *known.get_or_insert(Identity {
                            cluster: ClusterId(response.cluster_id),
                            node: NodeId(response.node_id),
                            timing,
                        });
                        self.meta.pin(identity.cluster.get());
                        if self.dir.identity().is_none() {
                            self.dir.set_identity(identity)?;
                        }
                        let incarnation = Incarnation(response.incarnation);
                        // Recorded before it is used, so that the record is not older than the
                        // incarnation in use.
                        let version = ClusterVersion::from_wire(response.cluster_version);
                        self.start_record.set_incarnation(incarnation, version).await;
                        return Ok(Registration { identity, incarnation });
                    }
                }
                // Only a leader of an earlier release says this, because it does not raise the cluster by itself.
                Err(error) if is_final(&error) && error.0.message.contains("is too new") => {
                    let (why, release) = (&error.0.message, ClusterVersion::OLDEST_RELEASE);
                    return Err(NodeError::Refused(format!(
                        "{why}. Finalize with {release} before you start this software"
                    )));
                }
                Err(error) if is_final(&error) || error.code() == Code::Invalid => {
                    return Err(NodeError::Refused(error.0.message.clone()));
                }
                Err(error) => {
                    self.meta.forget_leader();
                    if logged.as_ref() != Some(&error) {
                        tracing::warn!(error = %error, "registration at the meta service failed, retrying");
                        logged = Some(error);
                    }
                }
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    async fn register_once(
        &self,
        request: RegisterNodeRequest,
    ) -> Result<RegisterNodeResponse, WireError> {
        let unavailable = |why: String| WireError::new(Code::Unavailable, why);
        let mut leader = self.meta.leader().await?;
        let response = tokio::time::timeout(TIMEOUT, leader.register_node(request)).await;
        let response = response
            .map_err(|_| unavailable("no response in time".to_owned()))?
            .map_err(|status| unavailable(status.message().to_owned()))?
            .into_inner();
        self.meta.check(response.error.clone())?;
        Ok(response)
    }
}

/// Checks whether a node may start from the record of its last start; the error is the reason why not.
fn check_last_start(
    last: Option<LastStart>,
    place: impl FnOnce() -> std::io::Result<Place>,
) -> Result<LastStart, String> {
    let last = last.ok_or("its directory has no record of an earlier start")?;
    let place = place().map_err(|e| format!("the location of its directory is unknown: {e}"))?;
    if last.place != place {
        return Err("its directory was copied, restored or moved since its last start".to_owned());
    }
    let version = ClusterVersion::from_wire(last.cluster_version);
    if !version.is_supported() {
        let (from, to) = (ClusterVersion::OLDEST, ClusterVersion::newest());
        return Err(format!(
            "the cluster runs at version {version}, this software at {from} to {to}"
        ));
    }
    Ok(last)
}

/// Keeps `last-start.json` up to date. A failed write leaves an outdated record, which is harmless: other
/// nodes refuse a start from it, or the start waits for the meta service.
pub struct StartRecord {
    dir: Arc<DataDir>,
    written: Mutex<Option<LastStart>>,
    /// The newest cluster version for which the directory is known to have the format.
    prepared: Mutex<ClusterVersion>,
}

impl StartRecord {
    /// The record in `dir`.
    pub fn new(dir: Arc<DataDir>) -> Result<Arc<Self>, NodeError> {
        let written = Mutex::new(dir.last_start()?);
        let prepared = Mutex::new(ClusterVersion(ClusterVersion::STORED_COLUMNS.0 - 1));
        Ok(Arc::new(Self { dir, written, prepared }))
    }

    /// Prepares the directory for `version`, and returns the version that the store may use.
    ///
    /// The record alone does not keep older software away from what it cannot handle: a meta service that continues from an older
    /// copy would admit it.
    pub async fn prepare(&self, version: ClusterVersion) -> ClusterVersion {
        let prepared = *self.prepared.lock();
        if version <= prepared {
            return version;
        }
        let (dir, format) = (self.dir.clone(), NodeFormat::needed_at(version));
        match isotherm_task::blocking(move || dir.raise_format(format)).await {
            Ok(Ok(())) => {
                *self.prepared.lock() = version;
                return version;
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot raise the format of the data directory, retrying");
            }
            // The runtime is shutting down.
            Err(_) => {}
        }
        prepared
    }

    /// Records the incarnation that the meta service assigned to this start.
    async fn set_incarnation(&self, incarnation: Incarnation, version: ClusterVersion) {
        let peers = self.written.lock().as_ref().map_or_else(Vec::new, |last| last.peers.clone());
        self.write(incarnation, version, peers).await;
    }

    /// Records the cluster version and the addresses of the other nodes, if they changed.
    pub async fn update(
        &self,
        incarnation: Incarnation,
        version: ClusterVersion,
        peers: Vec<KnownPeer>,
    ) {
        let is_current =
            |last: &LastStart| last.peers == peers && last.cluster_version == version.to_wire();
        let has_changed = !self.written.lock().as_ref().is_some_and(is_current);
        if has_changed {
            self.write(incarnation, version, peers).await;
        }
    }

    async fn write(
        &self,
        incarnation: Incarnation,
        version: ClusterVersion,
        peers: Vec<KnownPeer>,
    ) {
        let dir = self.dir.clone();
        let write = move || {
            let place = Place::of(dir.path()).map_err(|e| e.to_string())?;
            let last = LastStart { incarnation, cluster_version: version.to_wire(), place, peers };
            dir.set_last_start(&last).map_err(|e| e.to_string())?;
            Ok::<_, String>(last)
        };
        match isotherm_task::blocking(write).await {
            Ok(Ok(last)) => *self.written.lock() = Some(last),
            Ok(Err(error)) => {
                tracing::warn!(error, "writing last-start.json failed");
            }
            // The runtime is shutting down.
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn place(inode: u64) -> Place {
        Place { machine: "m".to_owned(), device: 1, inode }
    }

    fn last(cluster_version: u32) -> Option<LastStart> {
        let (incarnation, peers) = (Incarnation(7), Vec::new());
        Some(LastStart { incarnation, cluster_version, place: place(2), peers })
    }

    #[tokio::test]
    async fn versions_wait_until_the_format_keeps_older_software_out() {
        let (released, next) = (ClusterVersion(10), ClusterVersion::STORED_COLUMNS);
        let tmp = tempfile::tempdir().unwrap();
        let open =
            || StartRecord::new(Arc::new(DataDir::open(tmp.path(), "node").unwrap())).unwrap();
        let format = || std::fs::read_to_string(tmp.path().join("FORMAT")).unwrap();
        let (record, obstacle) = (open(), tmp.path().join("FORMAT.tmp"));
        assert_eq!(record.prepare(released).await, released);
        std::fs::create_dir(&obstacle).unwrap();
        assert_eq!(record.prepare(next).await, released);
        assert_eq!(format(), "isotherm node format 1\n");

        std::fs::remove_dir(&obstacle).unwrap();
        assert_eq!(record.prepare(next).await, next);
        drop(record);
        // A later start writes nothing, so it works on a full disk.
        std::fs::create_dir(&obstacle).unwrap();
        assert_eq!(open().prepare(next).await, next);
        assert_eq!(format(), "isotherm node format 2\n");

        let (record, newest) = (open(), ClusterVersion::ZSTANDARD);
        assert_eq!(record.prepare(next).await, next);
        assert_eq!(record.prepare(newest).await, next);
        std::fs::remove_dir(&obstacle).unwrap();
        assert_eq!(record.prepare(newest).await, newest);
        drop(record);
        // A meta service that continues from an older copy lowers no format.
        assert_eq!(open().prepare(next).await, next);
        assert_eq!(format(), "isotherm node format 3\n");
    }

    #[test]
    fn start_record_is_valid_only_in_its_place_and_at_supported_versions() {
        let oldest = ClusterVersion::OLDEST.to_wire();
        assert!(check_last_start(last(oldest), || Ok(place(2))).is_ok());
        assert!(check_last_start(last(oldest - 1), || Ok(place(2))).is_err());
        assert!(check_last_start(None, || Ok(place(2))).is_err());
        let copy = check_last_start(last(oldest), || Ok(place(3))).unwrap_err();
        assert!(copy.contains("copied"), "{copy}");
        let other = Place { machine: "other".to_owned(), ..place(2) };
        assert!(check_last_start(last(oldest), || Ok(other)).is_err());
        assert!(check_last_start(last(oldest), || Err(std::io::Error::other("gone"))).is_err());
        let newer = ClusterVersion::CURRENT.to_wire() + 1;
        let refused = check_last_start(last(newer), || Ok(place(2))).unwrap_err();
        assert!(refused.contains(&format!("version {newer}")), "{refused}");
    }
}
