//! The nodes that recoveries have excluded. They are stored, so that a start without the meta service refuses them, too.

use isotherm_storage::{LogEngine, RocksLog, StorageError};
use isotherm_transport::Incarnations;
use isotherm_types::NodeId;
use parking_lot::Mutex;
use std::sync::Arc;

/// Key of the log record with their ids, eight bytes each. Another layout needs another key.
const RECORD: &str = "excluded-nodes";

/// Has the links of this node refuse excluded nodes.
pub struct Exclusions {
    /// Locked while the record is replaced, so that it only grows.
    log: Mutex<Arc<RocksLog>>,
    incarnations: Incarnations,
}

impl Exclusions {
    /// Reads the record. To be called before the first link is opened.
    pub fn load(
        log: &Arc<RocksLog>,
        incarnations: &Incarnations,
    ) -> Result<Arc<Self>, StorageError> {
        let record = log.node_state(RECORD)?.unwrap_or_default();
        let (ids, rest) = record.as_chunks::<8>();
        if !rest.is_empty() {
            return Err(StorageError::corrupt(RECORD, "the record is cut off"));
        }
        for id in ids {
            incarnations.exclude(NodeId(u64::from_be_bytes(*id)));
        }
        Ok(Arc::new(Self { log: Mutex::new(log.clone()), incarnations: incarnations.clone() }))
    }

    /// Excludes `nodes` durably. Blocking.
    pub fn add(&self, nodes: &[NodeId]) -> Result<(), StorageError> {
        let log = self.log.lock();
        for node in nodes {
            self.incarnations.exclude(*node);
        }
        let all = self.incarnations.excluded();
        log.put_node_state(RECORD, all.iter().flat_map(|node| node.get().to_be_bytes()).collect())
    }
}
