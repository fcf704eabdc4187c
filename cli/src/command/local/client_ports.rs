//! The Redis and PostgreSQL ports of a local cluster.

use super::certs::ADMIN;
use super::cluster::Cluster;
use super::process::Process;
use crate::failure::{CONDITION, Failure};
use crate::text::shell_word;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

/// A port that nodes have on request.
pub struct PortKind {
    name: &'static str,
    /// The flags of `up` and of `node`.
    switch: &'static str,
    flag: &'static str,
    /// Which block of ports after those for gRPC it takes.
    block: usize,
    address: fn(&mut Process) -> &mut Option<String>,
}

pub const REDIS: PortKind = PortKind {
    name: "Redis",
    switch: "--redis",
    flag: "--redis-listen",
    block: 1,
    address: |node| &mut node.redis,
};
pub const POSTGRES: PortKind = PortKind {
    name: "PostgreSQL",
    switch: "--postgres",
    flag: "--postgres-listen",
    block: 2,
    address: |node| &mut node.postgres,
};

/// Gives every node a port of this `kind`, if that `is_asked` for or another node has one. Saves and starts nothing.
pub fn assign(cluster: &mut Cluster, kind: &PortKind, is_asked: bool) -> Result<(), Failure> {
    let PortKind { name, switch, flag, block, address: address_of } = *kind;
    if !is_asked && cluster.nodes.iter_mut().all(|node| address_of(node).is_none()) {
        return Ok(());
    }
    // Right after the gRPC ports, so that clusters with nearby base ports stay apart.
    let nodes = cluster.initial_value("--bootstrap-nodes").unwrap_or(0).max(cluster.nodes.len());
    let distance = block * nodes.next_multiple_of(10);
    for node in &mut cluster.nodes {
        if address_of(node).is_some() {
            continue;
        }
        if node.is_running() {
            let why = format!(
                "the node at {} runs without a {name} port: run `isotherm down`, which keeps the data, and then \
                 `isotherm up {switch}`",
                node.address
            );
            return Err(Failure::new(CONDITION, why));
        }
        check_program(node.argv.first().map_or("", String::as_str), flag)?;
        let address = above(&node.address, distance).ok_or_else(|| {
            Failure::usage(format!("there is no {name} port {distance} above {}", node.address))
        })?;
        let bound = if node.listens_everywhere() {
            address.replace("127.0.0.1", "0.0.0.0")
        } else {
            address.clone()
        };
        node.argv.extend([flag.to_owned(), bound]);
        *address_of(node) = Some(address);
    }
    Ok(())
}

/// The shell command that connects psql to `address`, with the `certs` of the administrator if the cluster has any.
pub fn psql_command(address: &str, certs: Option<&Path>) -> String {
    let Some(certs) = certs else { return format!("psql postgresql://{ADMIN}@{address}/isotherm") };
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    // Before version 15, libpq does not look for an IP address among the names in a certificate.
    let mut words = format!(
        "host=localhost hostaddr={host} port={port} user={ADMIN} dbname=isotherm sslmode=verify-full"
    );
    for (name, file) in [("sslrootcert", "ca.crt"), ("sslcert", "tls.crt"), ("sslkey", "tls.key")] {
        words.push_str(&format!(" {name}="));
        for character in certs.join(file).to_string_lossy().chars() {
            if character == '\\' || character.is_whitespace() {
                words.push('\\');
            }
            words.push(character);
        }
    }
    format!("psql {}", shell_word(&words))
}

fn above(address: &str, distance: usize) -> Option<String> {
    let address: SocketAddr = address.parse().ok()?;
    let port = address.port().checked_add(u16::try_from(distance).ok()?)?;
    Some(SocketAddr::new(address.ip(), port).to_string())
}

/// Fails if `program` does not know `flag`. A cluster keeps the program that created it, and an older one could never start
/// again with the flag.
fn check_program(program: &str, flag: &str) -> Result<(), Failure> {
    if std::env::current_exe()? == Path::new(program) {
        return Ok(());
    }
    let help = Command::new(program).args(["node", "--help"]).env_clear().output();
    if help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains(flag)) {
        return Ok(());
    }
    let why = format!(
        "this cluster runs {program}, which has no {flag}: replace that file by this version first"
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
            postgres: true,
            listen_all: false,
            insecure: false,
            detach: false,
        };
        Cluster::plan(&up, &up.dir, "info").unwrap()
    }

    #[test]
    fn client_ports_differ_from_all_others() {
        for nodes in [1, 10, 11, 64] {
            let mut cluster = planned(nodes);
            assign(&mut cluster, &REDIS, true).unwrap();
            assign(&mut cluster, &POSTGRES, true).unwrap();
            let all: BTreeSet<_> =
                cluster.processes().flat_map(|process| process.addresses()).collect();
            assert_eq!(all.len(), 3 * 2 + nodes * 4);
        }
    }

    #[test]
    fn added_node_gets_a_redis_port_if_the_others_have_one() {
        let mut cluster = planned(3);
        assign(&mut cluster, &REDIS, true).unwrap();
        cluster.nodes.extend(planned(4).nodes.pop());
        assign(&mut cluster, &REDIS, false).unwrap();
        assert_eq!(cluster.nodes[3].argument(REDIS.flag), Some("127.0.0.1:7423"));
    }

    #[test]
    fn paths_are_quoted_for_libpq_and_for_the_shell() {
        let command = psql_command("127.0.0.1:7430", Some(Path::new("/ada's data")));
        let words = shlex::split(&command).unwrap();
        assert_eq!(words.len(), 2, "{command}");
        assert!(words[1].ends_with(r" sslkey=/ada's\ data/tls.key"), "{command}");
    }

    #[test]
    fn program_without_the_flag_does_not_get_it() {
        let mut cluster = planned(1);
        cluster.nodes[0].argv[0] = "true".to_owned();
        assign(&mut cluster, &REDIS, false).unwrap();
        assert!(
            assign(&mut cluster, &REDIS, true).unwrap_err().message.contains("replace that file")
        );
    }
}
