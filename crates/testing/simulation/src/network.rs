//! The network between the simulated hosts.

use crate::pipe::{Pipe, Read};
use crate::system;
use isotherm_net::{Boxed, ByteStream, Network, NetworkListener};
use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::Sleep;
use xxhash_rust::xxh3::Xxh3;

/// Number of a host; also the last byte of its address.
pub type HostId = u8;

/// The host of a node that belongs to another cluster.
pub const STRAY_NODE: HostId = 150;

thread_local! {
    /// The host whose runtime is running.
    static CURRENT: Cell<HostId> = const { Cell::new(0) };
}

/// Sets the host whose runtime runs next.
pub fn set_current(host: HostId) {
    CURRENT.set(host);
}

/// The host whose runtime is running.
pub fn current() -> HostId {
    CURRENT.get()
}

/// Address of `port` of a host.
pub fn address(host: HostId, port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, host)), port)
}

/// The host with an address.
pub fn host_of(address: SocketAddr) -> HostId {
    match address.ip() {
        IpAddr::V4(ip) => ip.octets()[3],
        IpAddr::V6(_) => 0,
    }
}

/// Only the length of larger messages is hashed: RocksDB writes random ids into the files of snapshots.
const HASHED_MAX: usize = 512;

/// Number of connections to a port that may wait until they are accepted.
const BACKLOG: usize = 1024;
/// Longest additional delay of the messages of a slow host, in microseconds.
const SLOW_US: u64 = 400_000;

/// A message to a lossy host is lost with a chance of one in this number.
const LOST_ONE_IN: u8 = 12;
/// Longest time until its sender repeats it, in microseconds.
const LOST_US: u64 = 200_000;

/// Longest time after the repair of a way until a sender repeats what was lost, in microseconds.
const REPEATED_US: u64 = 400_000;

/// Most times that a message is lost on a way of bad [`Quality`].
const LOSSES_MAX: u32 = 5;

/// How bad the way from one host to another is.
#[derive(Debug, Clone, Copy)]
pub struct Quality {
    /// Is added to every message.
    pub delay: Duration,
    /// Share of the messages that are lost, also when they are repeated.
    pub lost_percent: u8,
}

impl Quality {
    /// The additional time of one message. As with TCP, its sender waits twice as long after each loss.
    fn draw(self) -> Duration {
        let losses = (0..LOSSES_MAX).take_while(|_| fastrand::u8(..100) < self.lost_percent);
        self.delay + Duration::from_micros(losses.map(|loss| LOST_US << loss).sum::<u64>())
    }
}

type Incoming = (Box<dyn ByteStream>, SocketAddr);

/// A network that can delay messages, and cut hosts off in one direction or both.
#[derive(Clone, Default)]
pub struct SimulatedNetwork(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    listeners: BTreeMap<SocketAddr, mpsc::Sender<Incoming>>,
    /// Pairs of sender and receiver between which nothing arrives.
    cuts: BTreeSet<(HostId, HostId)>,
    /// Pairs of sender and receiver between which connections fail at once.
    rejected: BTreeSet<(HostId, HostId)>,
    /// All connections' directions, with their sender and receiver.
    pipes: Vec<((HostId, HostId), Weak<Pipe>)>,
    /// Longest delay of a message, in microseconds.
    delay_max_us: u64,
    /// A host whose messages, in both directions, take up to [`SLOW_US`] longer.
    slow: Option<HostId>,
    /// A host to which some messages are lost, and repeated.
    lossy: Option<HostId>,
    /// Pairs of sender and receiver between which messages are late or lost.
    degraded: BTreeMap<(HostId, HostId), Quality>,
    bytes: u64,
    hash: Xxh3,
}

impl SimulatedNetwork {
    /// Cuts the way from the first to the second host of each pair, and repairs all other ways. What was sent
    /// over a way that was cut arrives some time after its repair, on each connection at another one, as with
    /// TCP: a sender waits longer and longer before it repeats what was lost.
    pub fn set_cuts(&self, cuts: BTreeSet<(HostId, HostId)>) {
        let pipes = {
            let mut state = self.0.lock();
            let before = std::mem::replace(&mut state.cuts, cuts);
            state.pipes.retain(|(_, pipe)| pipe.strong_count() > 0);
            let is_repaired =
                |way: &(HostId, HostId)| before.contains(way) && !state.cuts.contains(way);
            let repaired = state.pipes.iter().filter(|(way, _)| is_repaired(way));
            repaired.filter_map(|(_, pipe)| pipe.upgrade()).collect::<Vec<_>>()
        };
        for pipe in pipes {
            pipe.repair(system::now() + Duration::from_micros(fastrand::u64(0..=REPEATED_US)));
        }
    }

    /// Resets the connections on `ways` and refuses new ones, as a firewall does, and admits all others. In contrast to
    /// a cut, the processes notice that at once.
    pub fn set_rejected(&self, ways: BTreeSet<(HostId, HostId)>) {
        let mut state = self.0.lock();
        let rejected = state.pipes.iter().filter(|(way, _)| ways.contains(way));
        let pipes: Vec<_> = rejected.filter_map(|(_, pipe)| pipe.upgrade()).collect();
        state.rejected = ways;
        drop(state);
        for pipe in pipes {
            pipe.break_off();
        }
    }

    /// Sets the longest delay of a message.
    pub fn set_delay_max(&self, delay: Duration) {
        self.0.lock().delay_max_us = delay.as_micros() as u64;
    }

    /// Makes the connection of one host slow, and that of all others fast.
    pub fn set_slow(&self, host: Option<HostId>) {
        self.0.lock().slow = host;
    }

    /// Lets some messages to one host be lost. Each holds up its connection until it is repeated, but no other one.
    pub fn set_lossy(&self, host: Option<HostId>) {
        self.0.lock().lossy = host;
    }

    /// Makes `ways` slow or lossy, and all others as usual.
    pub fn set_degraded(&self, ways: BTreeMap<(HostId, HostId), Quality>) {
        self.0.lock().degraded = ways;
    }

    /// Number of all bytes that were sent, and a hash of them with their times and hosts: equal for two runs
    /// with equal seeds.
    pub fn digest(&self) -> (u64, u64) {
        let state = self.0.lock();
        (state.bytes, state.hash.digest())
    }

    fn is_cut(&self, from: HostId, to: HostId) -> bool {
        self.0.lock().cuts.contains(&(from, to))
    }

    /// Draws no random number for a usual way, so that it changes no life without such faults.
    fn added_delay(&self, from: HostId, to: HostId) -> Duration {
        self.0.lock().degraded.get(&(from, to)).map_or(Duration::ZERO, |quality| quality.draw())
    }

    fn delay(&self, from: HostId, to: HostId) -> Duration {
        let added = self.added_delay(from, to);
        let state = self.0.lock();
        let is_slow = state.slow.is_some_and(|slow| slow == from || slow == to);
        let mut delay_max_us = state.delay_max_us + if is_slow { SLOW_US } else { 0 };
        if state.lossy == Some(to) && fastrand::u8(..LOST_ONE_IN) == 0 {
            delay_max_us += LOST_US;
        }
        added + Duration::from_micros(fastrand::u64(0..=delay_max_us))
    }

    fn note(&self, from: HostId, to: HostId, bytes: &[u8]) {
        let mut state = self.0.lock();
        state.bytes += bytes.len() as u64;
        state.hash.update(&[from, to]);
        state.hash.update(&system::now().as_nanos().to_le_bytes());
        state.hash.update(&bytes.len().to_le_bytes());
        if bytes.len() <= HASHED_MAX {
            state.hash.update(bytes);
        }
        // To compare two runs that should be equal.
        tracing::debug!(from, to, length = bytes.len(), hash = state.hash.digest(), "message");
    }

    /// Both ends of a new connection.
    fn connection(&self, from: HostId, to: HostId) -> (Socket, Socket) {
        let (there, back) = (Arc::new(Pipe::default()), Arc::new(Pipe::default()));
        let ways = [((from, to), Arc::downgrade(&there)), ((to, from), Arc::downgrade(&back))];
        self.0.lock().pipes.extend(ways);
        let socket = |mine, peer, incoming: &Arc<Pipe>, outgoing: &Arc<Pipe>| Socket {
            network: self.clone(),
            hosts: (mine, peer),
            incoming: incoming.clone(),
            outgoing: outgoing.clone(),
            arrival: None,
        };
        (socket(from, to, &back, &there), socket(to, from, &there, &back))
    }
}

impl Network for SimulatedNetwork {
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn NetworkListener>> {
        let (sender, incoming) = mpsc::channel(BACKLOG);
        let mut state = self.0.lock();
        if state.listeners.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        state.listeners.insert(address, sender);
        drop(state);
        Ok(Box::new(Port { network: self.clone(), address, incoming }))
    }

    fn connect(&self, address: &str) -> Boxed<'static, io::Result<Box<dyn ByteStream>>> {
        let (network, from, to) = (self.clone(), current(), address.parse::<SocketAddr>());
        Box::pin(async move {
            let to = to.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
            let host = host_of(to);
            tokio::time::sleep(network.delay(from, host) + network.added_delay(host, from)).await;
            if network.is_cut(from, host) || network.is_cut(host, from) {
                // No response: the timeout of the caller ends this.
                return std::future::pending().await;
            }
            let listener = network.0.lock().listeners.get(&to).cloned();
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let is_rejected = network.0.lock().rejected.contains(&(from, host));
            let listener = listener.filter(|_| !is_rejected).ok_or_else(refused)?;
            let (here, there) = network.connection(from, host);
            let client = crate::network::address(from, 0);
            listener.try_send((Box::new(there), client)).map_err(|_| refused())?;
            Ok(Box::new(here) as Box<dyn ByteStream>)
        })
    }
}

/// A bound port. It is free again when it is dropped.
struct Port {
    network: SimulatedNetwork,
    address: SocketAddr,
    incoming: mpsc::Receiver<Incoming>,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Port({})", self.address)
    }
}

impl NetworkListener for Port {
    fn accept(&mut self) -> Boxed<'_, io::Result<Incoming>> {
        Box::pin(async {
            self.incoming.recv().await.ok_or_else(|| io::ErrorKind::NotConnected.into())
        })
    }

    fn local_addr(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.network.0.lock().listeners.remove(&self.address);
    }
}

/// One end of a connection.
struct Socket {
    network: SimulatedNetwork,
    /// This host, and the other one.
    hosts: (HostId, HostId),
    incoming: Arc<Pipe>,
    outgoing: Arc<Pipe>,
    /// Ends when the next bytes arrive.
    arrival: Option<Pin<Box<Sleep>>>,
}

impl std::fmt::Debug for Socket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Socket({} to {})", self.hosts.0, self.hosts.1)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (me, peer) = self.hosts;
        loop {
            let is_cut = self.network.is_cut(peer, me);
            match self.incoming.read(buffer, system::now(), is_cut, cx) {
                Read::Ready => return Poll::Ready(Ok(())),
                Read::Reset => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
                Read::Waits => return Poll::Pending,
                Read::Later(arrival) => {
                    let wait = arrival.saturating_sub(system::now());
                    let mut sleep = Box::pin(tokio::time::sleep(wait));
                    let arrived = sleep.as_mut().poll(cx);
                    self.arrival = Some(sleep);
                    ready!(arrived);
                }
            }
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let arrival = system::now() + self.network.delay(self.hosts.0, self.hosts.1);
        let written = ready!(self.outgoing.write(bytes, arrival, cx))?;
        self.network.note(self.hosts.0, self.hosts.1, &bytes[..written]);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.finish();
        Poll::Ready(Ok(()))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // What was written still arrives, then the stream ends. Nothing more can be sent to this end.
        self.outgoing.finish();
        self.incoming.break_off();
    }
}
