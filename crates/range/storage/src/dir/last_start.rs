//! The last start of a node, stored so that the node can start again while the meta service is unavailable:
//! its number, the cluster version, the addresses of the other nodes, and the place of the directory, to
//! detect a copy.
//!
//! The file is optional: if it is missing or unreadable, a node waits for the meta service.

use isotherm_types::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Format version that this software writes, and the newest that it reads.
const FORMAT: u32 = 1;

/// The last start of a node that the meta service has admitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastStart {
    /// Number of the start.
    pub incarnation: Incarnation,
    /// Cluster version at that start; 0: the cluster had none yet.
    pub cluster_version: u32,
    /// Place of the directory at that start.
    pub place: Place,
    /// The other nodes, as last known.
    pub peers: Vec<KnownPeer>,
}

/// Another node, as last known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownPeer {
    /// Id of the node.
    pub node: NodeId,
    /// Address of the node (`host:port`).
    pub address: String,
    /// Its latest known start; 0: unknown.
    pub incarnation: Incarnation,
}

/// Identifies the place of a directory; a copy has another place. If a machine's whole disk is copied, only
/// the machine id differs, which must be renewed on the copy, as for all software.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Machine id, or boot id if there is none.
    pub machine: String,
    /// Device of the file system.
    pub device: u64,
    /// The directory's inode.
    pub inode: u64,
}

impl Place {
    /// The current place of `dir`.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let metadata = fs::metadata(dir)?;
        Ok(Self { machine: machine()?, device: metadata.dev(), inode: metadata.ino() })
    }
}

fn machine() -> io::Result<String> {
    for path in ["/etc/machine-id", "/var/lib/dbus/machine-id"] {
        let id = fs::read_to_string(path).unwrap_or_default();
        // Machine images contain `uninitialized` until their first boot.
        if id.trim().len() >= 32 {
            return Ok(id.trim().to_owned());
        }
    }
    // Containers often have no machine id. Then a restart is recognised only within the same boot.
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    Ok(format!("boot {}", boot.trim()))
}

#[derive(Serialize, Deserialize)]
struct File<T> {
    format: u32,
    #[serde(flatten)]
    content: T,
}

#[derive(Deserialize)]
struct Nothing {}

pub(super) fn encode(start: &LastStart) -> Vec<u8> {
    let file = File { format: FORMAT, content: start };
    let mut text = serde_json::to_vec_pretty(&file).expect("ids and texts are JSON");
    text.push(b'\n');
    text
}

/// Decodes the file. The error explains why it cannot be used.
pub(super) fn decode(text: &[u8]) -> Result<LastStart, String> {
    let unreadable = |e: serde_json::Error| format!("it cannot be read: {e}");
    let File { format, content: Nothing {} } = serde_json::from_slice(text).map_err(unreadable)?;
    if format > FORMAT {
        return Err(format!("it has format {format}, this software knows {FORMAT} at most"));
    }
    let file: File<LastStart> = serde_json::from_slice(text).map_err(unreadable)?;
    Ok(file.content)
}
