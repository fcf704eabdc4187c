//! `up` and `down`.

use crate::numbers::number;
use clap::Args as ClapArgs;
use isotherm_types::limits;
use std::path::PathBuf;

/// Three members tolerate the failure of one. Two would tolerate none, like one, and fail more often.
fn meta_nodes(text: &str) -> Result<usize, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        _ => Err("not 1 or 3".to_owned()),
    }
}

// `up`. The flags describe a new cluster. An existing one keeps the values it was created with: flags that
// differ from them are refused.
#[derive(Debug, ClapArgs)]
pub struct Up {
    /// Number of data nodes, from 1 to 64 [default: 3]
    #[arg(long, value_parser = number(1..=64_usize))]
    pub nodes: Option<usize>,
    /// Number of members of the meta service: 1 or 3 [default: 1]
    #[arg(long, value_parser = meta_nodes)]
    pub meta_nodes: Option<usize>,
    /// Directory for the data, the logs and cluster.json
    #[arg(long, env = "ISOTHERM_DIR", default_value = "isotherm-data")]
    pub dir: PathBuf,
    /// First port, from 1 to 64400, of the meta service; nodes use the ports from 10 above it, and HTTP is
    /// 1000 above each of them [default: 7400]
    #[arg(long, value_parser = number(1..=64_400_u16))]
    pub base_port: Option<u16>,
    /// Initial number of ranges, from 1 to 10000 [default: 8]
    #[arg(long, value_parser = number(1..=limits::BOOTSTRAP_RANGES_MAX))]
    pub ranges: Option<usize>,
    /// Replicas of each range, from 1 to 15; at most one per node [default: 3]
    #[arg(long, value_parser = number(1..=15_usize))]
    pub replicas: Option<usize>,
    /// Create certificates in DIR/certs, and encrypt and authenticate all connections. Commands then need --certs
    /// DIR/certs/admin
    #[arg(long)]
    pub secure: bool,
    /// Give each node a port for Redis clients; with up to ten nodes they begin 20 above --base-port. A stopped cluster
    /// can get them later, and keeps them
    #[arg(long)]
    pub redis: bool,
    /// Give each node a port for PostgreSQL clients, and print a command for psql; with up to ten nodes they
    /// begin 30 above --base-port. A stopped cluster can get them later, and keeps them
    #[arg(long)]
    pub postgres: bool,
    /// Listen on all addresses of the machine, as a cluster in a container must. Needs --secure or --insecure
    #[arg(long)]
    pub listen_all: bool,
    /// With --listen-all: accept that every machine that reaches a port can read and change all data
    #[arg(long, requires = "listen_all", conflicts_with = "secure")]
    pub insecure: bool,
    /// Return when the cluster is ready, and leave it running
    #[arg(long)]
    pub detach: bool,
}

#[derive(Debug, ClapArgs)]
pub struct Down {
    /// Directory of the cluster, which contains cluster.json
    #[arg(long, env = "ISOTHERM_DIR", default_value = "isotherm-data")]
    pub dir: PathBuf,
}
