//! The failure domains over which the replicas of a range are spread: the labels of the nodes, and then their hosts.

use isotherm_types::labels::RankedLabels;
use std::collections::{BTreeMap, BTreeSet};

/// The host of an address of the form HOST:PORT.
pub(crate) fn host_of(address: &str) -> String {
    address.rsplit_once(':').map_or(address, |(host, _)| host).to_ascii_lowercase()
}

/// The labels and the hosts of some nodes.
#[derive(Debug)]
pub struct FailureDomains {
    /// The labels as numbers.
    pub ranked: RankedLabels,
    /// Whether the last of them is the host.
    pub has_hosts: bool,
}

impl FailureDomains {
    /// Takes the labels and the advertised address of each node. The host is left out if it cannot decide anything, because
    /// all nodes have the same one, or each has its own.
    pub fn of(nodes: &[(&BTreeMap<String, String>, Option<&str>)]) -> Self {
        let labels: Vec<_> = nodes.iter().map(|(labels, _)| *labels).collect();
        let mut ranked = RankedLabels::of(&labels);
        let hosts: Vec<_> = nodes.iter().map(|(_, address)| address.map(host_of)).collect();
        let distinct = hosts.iter().flatten().collect::<BTreeSet<_>>().len();
        let has_hosts = 1 < distinct && distinct < hosts.iter().flatten().count();
        if has_hosts {
            let as_label = |host: Option<String>| host.map(|host| ("host".to_owned(), host));
            let hosts: Vec<BTreeMap<_, _>> =
                hosts.into_iter().map(|host| as_label(host).into_iter().collect()).collect();
            let last = RankedLabels::of(&hosts.iter().collect::<Vec<_>>());
            ranked.value_counts.extend(last.value_counts);
            for (labels, host) in ranked.nodes.iter_mut().zip(last.nodes) {
                labels.extend(host);
            }
        }
        Self { ranked, has_hosts }
    }
}
