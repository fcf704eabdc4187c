//! The header by which a request to the meta service names its cluster.

use crate::generation::{Generation, NameGeneration};
use crate::recipient::CLUSTER;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::service::Interceptor;
use tonic::{Request, Status};

/// Adds the id of the cluster to requests, as soon as it is known, and the generation of its meta service.
#[derive(Debug, Clone, Default)]
pub struct NameCluster(pub(super) Arc<AtomicU64>, pub(super) Generation);

impl Interceptor for NameCluster {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let cluster = self.0.load(Ordering::Acquire);
        if cluster != 0 {
            request.metadata_mut().insert(CLUSTER, cluster.into());
        }
        NameGeneration(self.1.number()).call(request)
    }
}
