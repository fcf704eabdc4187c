//! A network in which packets between two members can be lost or delayed, in each direction separately.
//!
//! Every member gets a network namespace with one address on a bridge; the test itself, with its clients,
//! uses the bridge's address. Rules of the bridge drop packets without an error, as a broken network does, and
//! apply to open connections too. Needs root, `ip`, `nft`, `iptables` and `nsenter`.

use crate::member::Member;
use crate::namespace::inside;
use crate::network_command::{NetworkError, run};
use crate::packet_loss::{Endpoint, Loss};
use crate::ports::PortBlock;
use crate::slow_links::SlowLinks;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

#[derive(Debug)]
struct Host {
    namespace: String,
    address: Ipv4Addr,
}

/// The network of one cluster. Dropping it removes its namespaces, its bridge and the rules of that.
#[derive(Debug)]
pub struct CutNetwork {
    number: u16,
    gateway: Ipv4Addr,
    hosts: BTreeMap<Member, Host>,
}

/// Names of the entries of a directory; none if it does not exist.
fn names_in(dir: &str) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Removes the network with this number, as far as it exists.
fn remove(number: u16) {
    // Errors are ignored: they mean that an item does not exist. The kernel removes a veth pair only some
    // time after its namespace, so the veth is deleted first.
    let owned = |names: Vec<String>, prefix: String| {
        names.into_iter().filter(move |name| name.starts_with(&prefix))
    };
    for veth in owned(names_in("/sys/class/net"), format!("iso{number}v")) {
        let _ = run(&format!("ip link del {veth}"));
    }
    for namespace in owned(names_in("/run/netns"), format!("iso{number}-")) {
        let _ = run(&format!("ip netns del {namespace}"));
    }
    let _ = run(&format!("ip link del iso{number}"));
    let _ = run(&format!("nft delete table bridge iso{number}"));
    let _ = run(&format!("nft delete table ip iso{number}"));
}

/// Whether a process runs in a namespace of this network.
fn is_inhabited(number: u16) -> bool {
    let prefix = format!("iso{number}-");
    let namespaces = names_in("/run/netns").into_iter().filter(|name| name.starts_with(&prefix));
    let processes = namespaces.map(|name| run(&format!("ip netns pids {name}")));
    processes.flatten().any(|list| !list.trim().is_empty())
}

/// Removes the networks of tests that were killed: those whose block of ports is not in use. Tests with
/// different directories for temporary files do not see each other's blocks, but each other's processes.
fn sweep() {
    let bridges = names_in("/sys/class/net");
    for number in bridges.iter().filter_map(|name| name.strip_prefix("iso")?.parse().ok()) {
        // The block is held meanwhile, so that no new network gets this number.
        if let Some(_unused) = PortBlock::take_number(number)
            && !is_inhabited(number)
        {
            remove(number);
        }
    }
}

impl CutNetwork {
    /// Creates a network for `members`. `number` is that of a [`PortBlock`] which the caller holds as long as
    /// the network exists. Networks of tests that were killed are removed.
    pub fn create(number: u16, members: &[Member]) -> Result<Self, NetworkError> {
        sweep();
        remove(number);
        let [high, low] = number.to_be_bytes();
        let address = |host: u8| Ipv4Addr::new(10, 224 + high % 16, low, host);
        let hosts = (11..).zip(members).map(|(host, member)| {
            let namespace = format!("iso{number}-{host}");
            (*member, Host { namespace, address: address(host) })
        });
        let network = Self { number, gateway: address(1), hosts: hosts.collect() };
        network.make()?;
        Ok(network)
    }

    fn make(&self) -> Result<(), NetworkError> {
        let bridge = format!("iso{}", self.number);
        run("iptables --version")?;
        run("nsenter --version")?;
        run(&format!("ip link add {bridge} type bridge"))?;
        run(&format!("ip address add {}/24 dev {bridge}", self.gateway))?;
        run(&format!("ip link set {bridge} up"))?;
        for (n, Host { namespace, address }) in self.hosts.values().enumerate() {
            let end = format!("{bridge}v{n}");
            run(&format!("ip netns add {namespace}"))?;
            run(&format!("ip link add {end} type veth peer name eth0 netns {namespace}"))?;
            run(&format!("ip link set {end} master {bridge} up"))?;
            let inside = inside(namespace);
            run(&format!("{inside} ip link set lo up"))?;
            run(&format!("{inside} ip address add {address}/24 dev eth0"))?;
            run(&format!("{inside} ip link set eth0 up"))?;
        }
        run(&format!("nft add table bridge {bridge}; add chain bridge {bridge} cut"))?;
        // Packets to the test, between members, and from the test.
        for hook in ["input", "forward", "output"] {
            run(&format!(
                "nft add chain bridge {bridge} {hook} {{ type filter hook {hook} priority 0; }}; \
                 add rule bridge {bridge} {hook} jump cut"
            ))?;
        }
        Ok(())
    }

    /// Address of `member` on the bridge.
    pub fn address(&self, member: Member) -> Ipv4Addr {
        self.hosts[&member].address
    }

    /// Command prefix that runs a program in the namespace of `member`.
    pub(crate) fn prefix(&self, member: Member) -> Vec<OsString> {
        inside(&self.hosts[&member].namespace).split(' ').map(OsString::from).collect()
    }

    /// Drops every packet from `from` to `to` until [`CutNetwork::heal`].
    pub fn cut(&self, from: Member, to: Member) -> Result<(), NetworkError> {
        self.lose(&[(from.into(), to.into())], Loss::All)
    }

    /// Loses packets on all `links`, each from the first to the second endpoint, until [`CutNetwork::heal`].
    /// All links change at the same moment.
    pub fn lose(&self, links: &[(Endpoint, Endpoint)], loss: Loss) -> Result<(), NetworkError> {
        let address = |endpoint: Endpoint| match endpoint {
            Endpoint::Member(member) => self.address(member),
            Endpoint::Clients => self.gateway,
        };
        let rule = |&(from, to): &(Endpoint, Endpoint)| {
            let (from, to, which) = (address(from), address(to), loss.condition());
            let chain = format!("bridge iso{} cut", self.number);
            format!("add rule {chain} ip saddr {from} ip daddr {to} {which} counter drop")
        };
        run(&format!("nft {}", links.iter().map(rule).collect::<Vec<_>>().join("; ")))?;
        Ok(())
    }

    /// Number of packets that were dropped since the last [`CutNetwork::heal`].
    pub fn dropped(&self) -> Result<u64, NetworkError> {
        let rules = run(&format!("nft list chain bridge iso{} cut", self.number))?;
        let counted = rules.split("counter packets ").skip(1);
        Ok(counted.filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok()).sum())
    }

    /// Delays every packet on `links`, each from the first to the second member, until the result is dropped.
    pub fn slow(
        &self,
        links: &[(Member, Member)],
        delay: Duration,
    ) -> Result<SlowLinks, NetworkError> {
        let mut senders: BTreeMap<&str, Vec<Ipv4Addr>> = BTreeMap::new();
        for (from, to) in links {
            senders.entry(&self.hosts[to].namespace).or_default().push(self.address(*from));
        }
        SlowLinks::start(&senders, delay)
    }

    /// Delays every packet from the clients to `members`, until this or another [`SlowLinks`] to them is dropped. Only a
    /// member's namespace delays packets, so `delay` stands for the whole round trip.
    pub fn slow_from_clients(
        &self,
        members: &[Member],
        delay: Duration,
    ) -> Result<SlowLinks, NetworkError> {
        let mut senders = BTreeMap::new();
        for member in members {
            senders.insert(self.hosts[member].namespace.as_str(), vec![self.gateway]);
        }
        SlowLinks::start(&senders, delay)
    }

    /// Lets new connections to each of two addresses reach the other one, as if their processes had exchanged addresses, and their
    /// names had not followed yet. Such a connection keeps its wrong end after [`CutNetwork::end_swap`].
    pub fn swap(&self, one: SocketAddr, other: SocketAddr) -> Result<(), NetworkError> {
        let table = format!("ip iso{}", self.number);
        let rule = |from: SocketAddr, to: SocketAddr| {
            format!(
                "add rule {table} swap ip daddr {} tcp dport {} dnat to {to}",
                from.ip(),
                from.port()
            )
        };
        // The kernel forgets the translations unless some rule tracks connections.
        self.run_everywhere(&format!(
            "nft add table {table}; add chain {table} swap {{ type nat hook output priority 0; }}; \
             add chain {table} track; add rule {table} track ct state new counter; {}; {}",
            rule(one, other),
            rule(other, one)
        ))
    }

    /// Lets new connections reach the right processes again.
    pub fn end_swap(&self) -> Result<(), NetworkError> {
        self.run_everywhere(&format!("nft flush chain ip iso{} swap", self.number))
    }

    /// Runs a command for the clients, and in the namespace of each member.
    fn run_everywhere(&self, line: &str) -> Result<(), NetworkError> {
        let members = self.hosts.values().map(|host| inside(&host.namespace));
        members
            .chain([String::new()])
            .try_for_each(|prefix| run(&format!("{prefix} {line}")).map(drop))
    }

    /// Ends every loss of packets.
    pub fn heal(&self) -> Result<(), NetworkError> {
        run(&format!("nft flush chain bridge iso{} cut", self.number))?;
        Ok(())
    }
}

impl Drop for CutNetwork {
    fn drop(&mut self) {
        remove(self.number);
    }
}

#[cfg(test)]
mod tests;
