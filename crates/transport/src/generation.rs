//! The generation of the meta service, which every recovery of it raises (ADR 0035).
//!
//! Two generations would issue the same ids, and timestamps without a common order. So a process that knows of one has
//! nothing to do with older ones. Every such decision is made by [`is_superseded`].

use crate::channel::{channel, check_reachable};
use isotherm_proto::internal::MetaGeneration;
use isotherm_proto::internal::witness_service_client::WitnessServiceClient;
use isotherm_types::limits::{ADDRESS_BYTES_MAX, MEMBERS_MAX};
use isotherm_types::{ClusterId, fault};
use std::time::Duration;
use tokio::sync::watch;
use tonic::service::Interceptor;
use tonic::{Request, Status};

const HEADER: &str = "isotherm-generation";
const COMPARE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a process that knows of the generation `newest` refuses `generation`.
pub fn is_superseded(generation: u64, newest: u64) -> bool {
    generation < newest && !fault!(AdmitOlderGenerations)
}

/// The newest known generation, with addresses of its members. Clones share them. As an interceptor it names the generation
/// in requests.
#[derive(Debug, Clone, Default)]
pub struct Generation(watch::Sender<MetaGeneration>);

impl Generation {
    /// 0: the meta service is not known to have been recovered.
    pub fn number(&self) -> u64 {
        self.0.borrow().number
    }

    /// Number and addresses, without a cluster.
    pub fn get(&self) -> MetaGeneration {
        self.0.borrow().clone()
    }

    /// Reports every change.
    pub fn subscribe(&self) -> watch::Receiver<MetaGeneration> {
        self.0.subscribe()
    }

    /// Learns of a generation, or of more addresses of the known one. Ignores older ones, and addresses that are not valid.
    pub fn learn(&self, number: u64, addresses: &[String]) {
        self.0.send_if_modified(|known| {
            if number == 0 || number < known.number {
                return false;
            }
            let before = known.clone();
            if number > known.number {
                *known = MetaGeneration { number, ..MetaGeneration::default() };
            }
            for address in addresses.iter().take(MEMBERS_MAX) {
                let is_valid = address.len() <= ADDRESS_BYTES_MAX && check_reachable(address).is_ok();
                if is_valid && !known.addresses.contains(address) {
                    known.addresses.insert(0, address.clone());
                }
            }
            known.addresses.truncate(MEMBERS_MAX);
            *known != before
        });
    }

    /// Refuses what comes from `generation` if a newer one is known.
    pub fn admit(&self, generation: u64) -> Result<(), String> {
        check(generation, self.number())
    }

    /// For a node: refuses an order of a superseded meta service. Other senders name no generation.
    pub fn check_order(&self, request: &Request<()>) -> Result<(), Status> {
        named(request).map_or(Ok(()), |named| self.admit(named)).map_err(Status::unavailable)
    }

    /// Tells this generation to the node at `address`, and learns that of the node, if it responds and belongs to `cluster`.
    pub async fn compare_with(&self, cluster: ClusterId, address: &str) {
        let Ok(channel) = channel(address) else { return };
        let mut node = WitnessServiceClient::new(channel);
        let own = MetaGeneration { cluster_id: cluster.get(), ..self.get() };
        if let Ok(Ok(other)) = tokio::time::timeout(COMPARE_TIMEOUT, node.compare_generation(own)).await {
            self.learn(other.get_ref().number, &other.get_ref().addresses);
        }
    }
}

impl Interceptor for Generation {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert(HEADER, self.number().into());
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
        return Err(format!("generation {generation} of the meta service was replaced by {newest} in a recovery"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn older_generation_is_refused_in_both_directions() {
        let (mut old, mut new) = (Generation::default(), Generation::default());
        new.learn(1, &[]);
        let from_old = old.call(Request::new(())).unwrap();
        let from_new = new.call(Request::new(())).unwrap();
        assert!(new.check_order(&from_old).is_err());
        assert!(check_named_generation(&from_new, 0).is_err());
        assert!(new.check_order(&from_new).is_ok() && old.check_order(&from_new).is_ok());
        assert!(new.check_order(&Request::new(())).is_ok(), "a client");
        assert!(check_named_generation(&from_old, 1).is_ok(), "a new client");
    }

    #[test]
    fn only_valid_addresses_of_the_newest_generation_are_kept() {
        let known = Generation::default();
        for (number, address) in [(1, "a:1"), (2, "b:1"), (1, "c:1"), (2, "d:1"), (2, "b:1"), (2, "e")] {
            known.learn(number, &[address.to_owned()]);
        }
        assert_eq!(known.number(), 2);
        assert_eq!(known.get().addresses, ["d:1", "b:1"]);
    }
}
