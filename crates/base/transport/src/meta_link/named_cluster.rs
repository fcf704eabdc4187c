//! The header by which a request to the meta service names its cluster.

use crate::generation::{Generation, NameGeneration};
use isotherm_types::ClusterId;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::service::Interceptor;
use tonic::{Request, Status};

const HEADER: &str = "isotherm-cluster";

/// Adds the id of the cluster to requests, as soon as it is known, and the generation of its meta service.
#[derive(Debug, Clone, Default)]
pub struct NameCluster(pub(super) Arc<AtomicU64>, pub(super) Generation);

impl Interceptor for NameCluster {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let cluster = self.0.load(Ordering::Acquire);
        if cluster != 0 {
            request.metadata_mut().insert(HEADER, cluster.into());
        }
        NameGeneration(self.1.number()).call(request)
    }
}

/// Refuses a request that names another cluster than `own`. To the sender that is a member which cannot be reached,
/// so it looks for the other members of its cluster.
pub fn check_named_cluster(request: &Request<()>, own: Option<ClusterId>) -> Result<(), Status> {
    let Some(named) = request.metadata().get(HEADER) else { return Ok(()) };
    let named = named.to_str().ok().and_then(|id| id.parse().ok()).map(ClusterId);
    match own {
        Some(_) if own == named => Ok(()),
        Some(own) => {
            Err(Status::unavailable(format!("this member belongs to another cluster, {own}")))
        }
        None => Err(Status::unavailable("this member belongs to no cluster yet")),
    }
}
