//! What the node provides to the PostgreSQL port.

use futures::future::BoxFuture;
use isotherm_types::NodeId;
use std::time::Duration;

/// The lower bits of a process id number the sessions of a node, and the 15 above them are the lowest bits of the node's id.
const SERIAL_BITS: u32 = u16::BITS;
const NODE_MASK: u64 = (1 << 15) - 1;

/// The node that the port runs in.
pub trait Host: Send + Sync + 'static {
    /// This node.
    fn id(&self) -> NodeId;

    /// The time for which a client may leave a result unread.
    fn stream_idle(&self) -> Duration;

    /// Waits a moment if the node is starting. The error says why it cannot serve clients yet.
    fn started(&self) -> BoxFuture<'_, Result<(), &'static str>>;

    /// Sends `signal` to the other nodes that it [is for](Signal::is_for). Returns whether one has delivered it. The
    /// caller limits the time.
    fn forward(&self, signal: Signal) -> BoxFuture<'_, bool>;
}

/// Cancels the statement of a session, or ends the session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    /// The process id of the session.
    pub pid: i32,
    /// Why the sender may do this.
    pub proof: Proof,
    /// Whether the session ends.
    pub terminates: bool,
}

/// Why the sender of a [`Signal`] may disturb a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// The sender knows the secret that the session has told its client.
    Secret(i32),
    /// The sender has logged in as the same user.
    User(String),
}

impl Signal {
    /// Whether the session can be at `node`.
    pub fn is_for(&self, node: NodeId) -> bool {
        self.pid == pid_at(node, self.pid as u16)
    }
}

/// The process id of a session. It names the node, because a load balancer sends a cancel request to any of them.
pub(crate) fn pid_at(node: NodeId, serial: u16) -> i32 {
    (((node.get() & NODE_MASK) as i32) << SERIAL_BITS) | i32::from(serial)
}
