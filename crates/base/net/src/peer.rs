//! Who is at the other end of a connection.

use crate::Grant;
use rustls::pki_types::CertificateDer;
use std::fmt;
use std::sync::Arc;

/// The scheme of the names in certificates, as a URI among the alternative names of the subject: `isotherm:node`,
/// `isotherm:admin/NAME`, `isotherm:client/NAME`, or `isotherm:limited/NAME?read=PREFIX&write=PREFIX` for a client with
/// rights for parts of the data. Older software refuses the last one instead of ignoring its limits. With `//CLUSTER/`
/// after the scheme, as in `isotherm://staging/admin/NAME`, the certificate is for one cluster only.
const SCHEME: &str = "isotherm:";
const LIMITED: &str = "limited";

/// What the holder of a certificate may do. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Reads and writes data.
    Client,
    /// Administers the cluster.
    Admin,
    /// A process of the cluster: a node, or a member of the meta service.
    Node,
}

/// The process at the other end of a connection, as its certificate names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// What it may do.
    pub role: Role,
    /// Its name.
    pub name: Arc<str>,
    /// The parts of the data that it may use; `None`: all data.
    pub grants: Option<Arc<[Grant]>>,
}

impl Peer {
    /// The holder of a certificate. `None`: the certificate is not for Isotherm.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
        certificate.valid_uri_names().find_map(Self::parse)
    }

    /// The cluster that a certificate is for. `None`: every cluster that trusts its authority.
    pub(crate) fn cluster_of(certificate: &CertificateDer<'_>) -> Option<String> {
        let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
        let uri = certificate.valid_uri_names().find(|uri| Self::parse(uri).is_some())?;
        split_cluster(uri)?.0.map(str::to_owned)
    }

    /// The URI of a certificate for this holder in one `cluster` only.
    pub fn uri_in(&self, cluster: &str) -> String {
        format!("{SCHEME}//{cluster}/{}", &self.uri()[SCHEME.len()..])
    }

    /// The holder that a URI names. `None`: it is not for Isotherm, or this version does not know the rights in it.
    pub(crate) fn parse(uri: &str) -> Option<Self> {
        let (_, path) = split_cluster(uri)?;
        let (path, query) = path.split_once('?').map_or((path, None), |(p, q)| (p, Some(q)));
        let (role, name) = path.split_once('/').unwrap_or((path, path));
        let (role, is_limited) = match role {
            "client" => (Role::Client, false),
            LIMITED => (Role::Client, true),
            "admin" => (Role::Admin, false),
            "node" => (Role::Node, false),
            _ => return None,
        };
        let grants = match (is_limited, query) {
            (true, query) => Some(Grant::parse_all(query.unwrap_or_default())?),
            (false, None) => None,
            (false, Some(_)) => return None,
        };
        Some(Self { role, name: name.into(), grants })
    }

    /// The URI that a certificate must have to name this holder.
    pub fn uri(&self) -> String {
        match &self.grants {
            None => format!("{SCHEME}{}/{}", self.role, self.name),
            Some(grants) => {
                format!("{SCHEME}{LIMITED}/{}?{}", self.name, Grant::format_all(grants))
            }
        }
    }
}

/// The cluster that a URI names, if any, and the rest of it.
fn split_cluster(uri: &str) -> Option<(Option<&str>, &str)> {
    let rest = uri.strip_prefix(SCHEME)?;
    match rest.strip_prefix("//") {
        Some(rest) => rest.split_once('/').map(|(cluster, path)| (Some(cluster), path)),
        None => Some((None, rest)),
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Admin => "admin",
            Self::Node => "node",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_in_a_certificate_is_read_as_it_was_written() {
        for role in [Role::Client, Role::Admin, Role::Node] {
            let peer = Peer { role, name: "shop".into(), grants: None };
            assert_eq!(Peer::parse(&peer.uri_in("staging")).as_ref(), Some(&peer));
            assert_eq!(Peer::parse(&peer.uri()), Some(peer));
        }
        let grant = |prefix: &[u8], may_write| Grant { prefix: prefix.to_vec(), may_write };
        for grants in [vec![], vec![grant(b"a&b=c%/ ?", false), grant(b"\xff\0", true)]] {
            let (role, name) = (Role::Client, "shop".into());
            let peer = Peer { role, name, grants: Some(grants.into()) };
            assert_eq!(Peer::parse(&peer.uri()), Some(peer));
        }
        for other in [
            "isotherm:root/x",
            "https://node",
            "node/x",
            "isotherm:",
            "isotherm:client/x?read=a",
            "isotherm:limited/x?all=a",
            "isotherm:limited/x?read",
        ] {
            assert_eq!(Peer::parse(other), None, "{other}");
        }
        assert!(Role::Client < Role::Admin && Role::Admin < Role::Node);
    }
}
