//! The generation of the meta service, which every recovery of it raises (ADR 0035).
//!
//! Two generations would issue the same ids, and timestamps without a common order. So a process that knows of one has
//! nothing to do with older ones. Every such decision is made by [`is_superseded`].

use isotherm_proto::internal::MemberTable;
use isotherm_types::fault;
use tokio::sync::watch;
use tonic::service::Interceptor;
use tonic::{Request, Status};

const HEADER: &str = "isotherm-generation";

/// Whether a process that knows of the generation `newest` refuses `generation`.
pub fn is_superseded(generation: u64, newest: u64) -> bool {
    generation < newest && !fault!(AdmitOlderGenerations)
}

/// The newest generation that a [`MetaLink`](crate::MetaLink) knows, at any time.
#[derive(Debug, Clone, Default)]
pub struct Generation(pub(crate) watch::Sender<MemberTable>);

impl Generation {
    /// 0: the meta service is not known to have been recovered.
    pub fn number(&self) -> u64 {
        self.0.borrow().generation
    }

    /// Refuses what comes from `generation` if a newer one is known.
    pub fn admit(&self, generation: u64) -> Result<(), String> {
        check(generation, self.number())
    }

    /// For a node: refuses an order of a superseded meta service. Other senders name no generation.
    pub fn check_order(&self, request: &Request<()>) -> Result<(), Status> {
        named(request).map_or(Ok(()), |named| self.admit(named)).map_err(Status::unavailable)
    }
}

/// Adds a generation to requests.
#[derive(Debug, Clone, Copy)]
pub struct NameGeneration(pub u64);

impl Interceptor for NameGeneration {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert(HEADER, self.0.into());
        Ok(request)
    }
}

/// For a member of the generation `own`: refuses a request whose sender knows a newer one. To the sender that is a member
/// which cannot be reached, so it looks for others.
pub fn check_named_generation(request: &Request<()>, own: u64) -> Result<(), Status> {
    check(own, named(request).unwrap_or(0)).map_err(Status::unavailable)
}

fn named(request: &Request<()>) -> Option<u64> {
    request.metadata().get(HEADER)?.to_str().ok()?.parse().ok()
}

fn check(generation: u64, newest: u64) -> Result<(), String> {
    if is_superseded(generation, newest) {
        return Err(format!(
            "generation {generation} of the meta service was replaced by {newest} in a recovery"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn older_generation_is_refused_in_both_directions() {
        let (old, new) = (Generation::default(), Generation::default());
        new.0.send_modify(|table| table.generation = 1);
        let [from_old, from_new] =
            [0, 1].map(|n| NameGeneration(n).call(Request::new(())).unwrap());
        assert!(new.check_order(&from_old).is_err());
        assert!(check_named_generation(&from_new, 0).is_err());
        assert!(new.check_order(&from_new).is_ok() && old.check_order(&from_new).is_ok());
        assert!(new.check_order(&Request::new(())).is_ok(), "a client");
        assert!(check_named_generation(&from_old, 1).is_ok(), "a new client");
    }
}
