//! The connections of gRPC clients, which are the same for etcd and for `isotherm.v1`.

use tonic::transport::{Channel, Endpoint};

/// As in etcd's own benchmark.
const CLIENTS_PER_CONNECTION: usize = 32;

/// A channel for each of `count` clients, spread over all `addresses`.
///
/// Each round begins at another address. Otherwise the figure of a single client would depend on whether the first
/// server happens to be a leader.
pub async fn channels(
    addresses: &[String],
    count: usize,
    round: usize,
) -> anyhow::Result<Vec<Channel>> {
    let mut connections = Vec::new();
    for address in targets(addresses, count, round) {
        connections.push(Endpoint::from_shared(address)?.connect().await?);
    }
    Ok(connections.iter().cycle().take(count).cloned().collect())
}

/// The address of each connection.
fn targets(addresses: &[String], count: usize, round: usize) -> Vec<String> {
    let connections = count.div_ceil(CLIENTS_PER_CONNECTION).max(addresses.len());
    addresses.iter().cycle().skip(round).take(connections).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_reach_all_servers_and_begin_elsewhere_in_each_round() {
        let addresses = ["a", "b", "c"].map(String::from);
        assert_eq!(targets(&addresses, 64, 0).concat(), "abc");
        assert_eq!(targets(&addresses, 256, 0).concat(), "abcabcab");
        assert_eq!(targets(&addresses, 1, 4).concat(), "bca");
    }
}
