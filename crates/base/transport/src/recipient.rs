//! The headers by which a request names the process that it is for.
//!
//! An address can pass to another process at any time, and a host name follows late. Certificates do not tell, because one
//! may serve many hosts. So the server compares, and refuses a request for another process before it does any work. Older
//! processes neither send nor read the id.

use isotherm_types::{ClusterId, NodeId};
use std::fmt;
use tonic::Status;
use tonic::codegen::http::{HeaderMap, HeaderName, HeaderValue};
use tonic::metadata::MetadataValue;

pub(crate) const CLUSTER: &str = "isotherm-cluster";
static CLUSTER_HEADER: HeaderName = HeaderName::from_static(CLUSTER);
static NODE_HEADER: HeaderName = HeaderName::from_static("isotherm-node");
static MEMBER_HEADER: HeaderName = HeaderName::from_static("isotherm-member");
/// Marks the refusal, after which the sender looks the address up again.
const MISDIRECTED: &str = "isotherm-misdirected";

/// A process of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recipient {
    /// 0: not known yet.
    cluster: u64,
    process: Process,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Process {
    Node(NodeId),
    Member(NodeId),
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "node {id}"),
            Self::Member(id) => write!(f, "member {}", id.get()),
        }
    }
}

impl Recipient {
    /// A node. `cluster` is 0 if it is not known yet.
    pub fn node(cluster: u64, id: NodeId) -> Self {
        Self { cluster, process: Process::Node(id) }
    }

    /// A member of the meta service. `cluster` is 0 if it is not known yet.
    pub fn member(cluster: u64, id: NodeId) -> Self {
        Self { cluster, process: Process::Member(id) }
    }

    pub(crate) fn name_in(self, request: &mut HeaderMap) {
        if self.cluster != 0 {
            request.insert(&CLUSTER_HEADER, self.cluster.into());
        }
        match self.process {
            Process::Node(id) => request.insert(&NODE_HEADER, id.get().into()),
            Process::Member(id) => request.insert(&MEMBER_HEADER, id.get().into()),
        };
    }

    /// Refuses a request that names another process than `own`. To the sender that is a process which cannot be reached.
    pub(crate) fn check(request: &HeaderMap, own: impl FnOnce() -> Self) -> Result<(), Status> {
        let number = |value: &HeaderValue| value.to_str().ok()?.parse::<u64>().ok();
        let named = |header| request.get(header).map(|value| number(value).unwrap_or(0));
        let cluster = named(&CLUSTER_HEADER);
        let process = named(&NODE_HEADER)
            .map(|id| Process::Node(NodeId(id)))
            .or_else(|| named(&MEMBER_HEADER).map(|id| Process::Member(NodeId(id))));
        if cluster.is_none() && process.is_none() {
            return Ok(());
        }
        let own = own();
        let kind = if matches!(own.process, Process::Node(_)) { "node" } else { "member" };
        let why = match (cluster, process) {
            (Some(_), _) if own.cluster == 0 => format!("this {kind} belongs to no cluster yet"),
            (Some(named), _) if named != own.cluster => {
                format!("this {kind} belongs to another cluster, {}", ClusterId(own.cluster))
            }
            (_, Some(named)) if named != own.process => {
                format!("this address leads to {}, and not to {named}", own.process)
            }
            _ => return Ok(()),
        };
        let mut refusal = Status::unavailable(why);
        refusal.metadata_mut().insert(MISDIRECTED, MetadataValue::from_static("1"));
        Err(refusal)
    }
}

/// Whether a response may be from another process than the one that was meant. A server of other software does not refuse,
/// but lacks the method.
pub(crate) fn is_misdirected(response: &HeaderMap) -> bool {
    let code =
        response.get(Status::GRPC_STATUS).map(|code| tonic::Code::from_bytes(code.as_bytes()));
    code.is_some_and(|code| {
        code == tonic::Code::Unimplemented || response.contains_key(MISDIRECTED)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(named: Option<Recipient>, own: Recipient) -> Option<String> {
        let mut request = HeaderMap::new();
        named.inspect(|named| named.name_in(&mut request));
        let refusal = Recipient::check(&request, || own).err()?;
        let why = refusal.message().to_owned();
        assert!(is_misdirected(refusal.into_http::<()>().headers()));
        Some(why)
    }

    #[test]
    fn request_is_refused_by_every_other_process() {
        let own = Recipient::node(7, NodeId(2));
        for accepted in [None, Some(own), Some(Recipient::node(0, NodeId(2)))] {
            assert_eq!(refusal(accepted, own), None);
        }
        for (named, own, expected) in [
            (Recipient::node(7, NodeId(3)), own, "leads to node n2, and not to node n3"),
            (Recipient::member(7, NodeId(2)), own, "not to member 2"),
            (Recipient::node(8, NodeId(2)), own, "another cluster"),
            (Recipient::member(7, NodeId(2)), Recipient::member(0, NodeId(2)), "no cluster yet"),
        ] {
            let why = refusal(Some(named), own).unwrap_or_default();
            assert!(why.contains(expected), "{named:?}: {why}");
        }
    }
}
