//! Test support: clusters of real processes, and disks with simulated power loss.
//!
//! Each member of a cluster is a process of the release binary on loopback, so a test sees what an
//! operator would see, and a `kill -9` is real. Dropping a [`ProcessCluster`] kills and reaps its
//! processes and unmounts its disks. If the test itself is killed, the kernel kills the processes,
//! and the next test unmounts the disks with [`sweep_stale_disks`].

mod ballast;
mod binary;
mod certificates;
mod cluster;
mod cut_network;
mod disk_fault;
mod fake_clock;
pub mod http;
mod logs;
mod member;
mod namespace;
mod network_command;
mod packet_loss;
mod ports;
mod power_loss_disk;
mod process;
pub mod redis;
mod skip;
mod slow_links;
mod spawner;
mod unsupported;

pub use ballast::Ballast;
pub use binary::{BINARY_ENV, faults_binary, isotherm_binary};
pub use certificates::{are_clusters_secure, isotherm_command};
pub use cluster::{ClusterOptions, ProcessCluster};
pub use cut_network::CutNetwork;
pub use disk_fault::{ActiveDiskFault, DiskFault};
pub use fake_clock::{ClockError, FakeClock};
pub use logs::{LogAlarm, LogAlarmKind, alarms_in, tail};
pub use member::Member;
pub use network_command::NetworkError;
pub use packet_loss::{Endpoint, Loss};
pub use ports::{PORTS_PER_BLOCK, PortBlock};
pub use power_loss_disk::{DiskError, PowerLossDisk, sweep_stale_disks};
pub use process::{Process, ProcessSpec};
pub use skip::{are_api_pages_required, are_skips_allowed, skip};
pub use slow_links::SlowLinks;
pub use spawner::Spawner;
pub use unsupported::unsupported;
