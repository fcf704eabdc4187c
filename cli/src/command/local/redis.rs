//! The Redis ports of a local cluster.

use super::cluster::Cluster;
use crate::failure::{CONDITION, Failure};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

const FLAG: &str = "--redis-listen";

/// Gives every node a Redis port, if that `is_asked` for or another node has one. Saves and starts nothing.
pub fn assign_ports(cluster: &mut Cluster, is_asked: bool) -> Result<(), Failure> {
    if !is_asked && cluster.nodes.iter().all(|node| node.redis.is_none()) {
        return Ok(());
    }
    // Right after the gRPC ports, so that clusters with nearby base ports stay apart.
    let nodes = cluster.initial_value("--bootstrap-nodes").unwrap_or(0).max(cluster.nodes.len());
    let distance = nodes.next_multiple_of(10);
    for node in cluster.nodes.iter_mut().filter(|node| node.redis.is_none()) {
        if node.is_running() {
            let why = format!(
                "the node at {} runs without a Redis port: run `isotherm down`, which keeps the data, and then \
                 `isotherm up --redis`",
                node.address
            );
            return Err(Failure::new(CONDITION, why));
        }
        check_program(node.argv.first().map_or("", String::as_str))?;
        let address = above(&node.address, distance).ok_or_else(|| {
            Failure::usage(format!("there is no Redis port {distance} above {}", node.address))
        })?;
        let bound = if node.listens_everywhere() {
            address.replace("127.0.0.1", "0.0.0.0")
        } else {
            address.clone()
        };
        node.argv.extend([FLAG.to_owned(), bound]);
        node.redis = Some(address);
    }
    Ok(())
}

fn above(address: &str, distance: usize) -> Option<String> {
    let address: SocketAddr = address.parse().ok()?;
    let port = address.port().checked_add(u16::try_from(distance).ok()?)?;
    Some(SocketAddr::new(address.ip(), port).to_string())
}

/// A cluster keeps the program that created it. An older one could never start again with the flag.
fn check_program(program: &str) -> Result<(), Failure> {
    if std::env::current_exe()? == Path::new(program) {
        return Ok(());
    }
    let help = Command::new(program).args(["node", "--help"]).env_clear().output();
    if help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains(FLAG)) {
        return Ok(());
    }
    let why = format!(
        "this cluster runs {program}, which has no {FLAG}: replace that file by this version first"
    );
    Err(Failure::new(CONDITION, why))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::args::Up;
    use std::collections::BTreeSet;

    fn planned(nodes: usize) -> Cluster {
        let up = Up {
            nodes: Some(nodes),
            meta_nodes: Some(3),
            dir: "data".into(),
            base_port: None,
            ranges: None,
            replicas: None,
            secure: false,
            redis: true,
            listen_all: false,
            insecure: false,
            detach: false,
        };
        Cluster::plan(&up, &up.dir, "info").unwrap()
    }

    #[test]
    fn redis_ports_differ_from_all_others() {
        for nodes in [1, 10, 11, 64] {
            let mut cluster = planned(nodes);
            assign_ports(&mut cluster, true).unwrap();
            let all: BTreeSet<_> =
                cluster.processes().flat_map(|process| process.addresses()).collect();
            assert_eq!(all.len(), 3 * 2 + nodes * 3);
        }
    }

    #[test]
    fn added_node_gets_a_redis_port_if_the_others_have_one() {
        let mut cluster = planned(3);
        assign_ports(&mut cluster, true).unwrap();
        cluster.nodes.extend(planned(4).nodes.pop());
        assign_ports(&mut cluster, false).unwrap();
        assert_eq!(cluster.nodes[3].argument(FLAG), Some("127.0.0.1:7423"));
    }

    #[test]
    fn program_without_the_flag_does_not_get_it() {
        let mut cluster = planned(1);
        cluster.nodes[0].argv[0] = "true".to_owned();
        assign_ports(&mut cluster, false).unwrap();
        assert!(
            assign_ports(&mut cluster, true).unwrap_err().message.contains("replace that file")
        );
    }
}
