#![allow(clippy::unwrap_used)]
use super::*;
use crate::namespace::in_namespace;
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

const A: Member = Member::Node(0);
const B: Member = Member::Node(1);
const PORT: u16 = 9000;
/// Time after which data counts as lost.
const LOST: Duration = Duration::from_millis(500);
/// Limit for the retransmission of lost data. TCP doubles its interval, which begins at 0.2 s.
const RESENT: Duration = Duration::from_secs(10);

struct Pair {
    // Dropped in this order: the network needs its number to the end.
    network: CutNetwork,
    _ports: PortBlock,
}

/// A network with the members A and B. `None` on machines without such networks.
fn pair() -> Option<Pair> {
    let ports = PortBlock::take().unwrap();
    match CutNetwork::create(ports.number(), &[A, B]) {
        Ok(network) => Some(Pair { network, _ports: ports }),
        Err(NetworkError::Unsupported(why)) => {
            crate::skip(&why);
            None
        }
    }
}

impl Pair {
    fn listen(&self, member: Member) -> TcpListener {
        let host = &self.network.hosts[&member];
        in_namespace(&host.namespace, || TcpListener::bind((host.address, PORT))).unwrap()
    }

    fn connect(&self, from: Member, to: Member) -> std::io::Result<TcpStream> {
        let to = (self.network.address(to), PORT);
        in_namespace(&self.network.hosts[&from].namespace, || {
            TcpStream::connect_timeout(&to.into(), LOST)
        })
    }

    /// A connection from B to A: the end of the client and that of the server.
    fn connected(&self) -> (TcpStream, TcpStream) {
        let listener = self.listen(A);
        let client = self.connect(B, A).unwrap();
        let server = listener.accept().unwrap().0;
        client.set_nodelay(true).unwrap();
        server.set_nodelay(true).unwrap();
        (client, server)
    }
}

/// Writes a message, and returns whether it arrives in time.
fn arrives(from: &mut TcpStream, to: &mut TcpStream, within: Duration) -> bool {
    from.write_all(b"0123456789").unwrap();
    received(to, within)
}

fn received(to: &mut TcpStream, within: Duration) -> bool {
    to.set_read_timeout(Some(within)).unwrap();
    match to.read_exact(&mut [0; 10]) {
        Ok(()) => true,
        Err(error) if error.kind() == ErrorKind::WouldBlock => false,
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn a_cut_stops_one_direction_of_an_open_connection_until_it_is_healed() {
    let Some(pair) = pair() else { return };
    let (mut client, mut server) = pair.connected();
    assert!(arrives(&mut client, &mut server, RESENT));
    pair.network.cut(B, A).unwrap();
    assert!(!arrives(&mut client, &mut server, LOST), "the cut direction still works");
    assert!(arrives(&mut server, &mut client, RESENT), "the other direction was cut too");
    assert!(pair.network.dropped().unwrap() > 0);
    pair.network.heal().unwrap();
    assert!(received(&mut server, RESENT), "the message is not resent after healing");
    assert_eq!(pair.network.dropped().unwrap(), 0);
}

#[test]
fn a_member_can_be_cut_off_from_the_clients_alone() {
    let Some(pair) = pair() else { return };
    let _listener = pair.listen(A);
    let as_client =
        || TcpStream::connect_timeout(&(pair.network.address(A), PORT).into(), LOST).is_ok();
    assert!(as_client());
    for link in [(Endpoint::Clients, A.into()), (A.into(), Endpoint::Clients)] {
        pair.network.lose(&[link], Loss::All).unwrap();
        assert!(!as_client(), "{link:?}");
        assert!(pair.connect(B, A).is_ok(), "{link:?}");
        pair.network.heal().unwrap();
    }
    assert!(as_client());
}

#[test]
fn without_responses_connections_are_accepted_and_requests_arrive() {
    let Some(pair) = pair() else { return };
    pair.network.lose(&[(A.into(), B.into())], Loss::Responses).unwrap();
    let (mut client, mut server) = pair.connected();
    assert!(arrives(&mut client, &mut server, RESENT));
    assert!(!arrives(&mut server, &mut client, LOST), "the response was not lost");
    // More than fits into a window: the server's kernel acknowledges it.
    client.set_write_timeout(Some(RESENT)).unwrap();
    let reader = std::thread::spawn(move || server.read_exact(&mut vec![0; 1 << 20]).unwrap());
    client.write_all(&vec![0; 1 << 20]).unwrap();
    reader.join().unwrap();
}

#[test]
fn a_lossy_link_loses_the_given_percentage_of_packets() {
    const SENT: u64 = 200;
    let Some(pair) = pair() else { return };
    let socket = |member: Member| {
        let host = &pair.network.hosts[&member];
        in_namespace(&host.namespace, || UdpSocket::bind((host.address, PORT))).unwrap()
    };
    let (sender, receiver) = (socket(B), socket(A));
    pair.network.lose(&[(B.into(), A.into())], Loss::Percent(30)).unwrap();
    for _ in 0..SENT {
        sender.send_to(b"x", (pair.network.address(A), PORT)).unwrap();
    }
    receiver.set_read_timeout(Some(LOST)).unwrap();
    let received = (0..SENT).take_while(|_| receiver.recv(&mut [0; 8]).is_ok()).count() as u64;
    assert_eq!(received + pair.network.dropped().unwrap(), SENT);
    // Seven standard deviations around the mean.
    assert!((95..=185).contains(&received), "{received}");
}

#[test]
fn a_slow_link_delays_packets_until_it_ends() {
    let Some(pair) = pair() else { return };
    let (mut client, mut server) = pair.connected();
    let delay = Duration::from_millis(150);
    let slow = match pair.network.slow(&[(B, A)], delay) {
        Ok(slow) => slow,
        Err(error) => return crate::skip(&error.to_string()),
    };
    let sent = Instant::now();
    assert!(arrives(&mut client, &mut server, RESENT));
    assert!(sent.elapsed() >= delay, "{:?}", sent.elapsed());
    assert!(slow.delayed() > 0);
    client.write_all(b"0123456789").unwrap();
    drop(slow);
    assert!(received(&mut server, RESENT), "a delayed packet was lost");
    let queues = run(&format!("{} iptables -S", inside(&pair.network.hosts[&A].namespace)));
    assert!(!queues.unwrap().contains("NFQUEUE"));
}

/// The process inherits the socket of the first link.
#[test]
fn links_can_be_slowed_again_after_a_process_was_started() {
    let Some(pair) = pair() else { return };
    let slow = || pair.network.slow(&[(B, A)], Duration::from_millis(1));
    let Ok(first) = slow() else { return crate::skip("links cannot be slowed") };
    let mut process = Command::new("sleep").arg("60").spawn().unwrap();
    drop(first);
    let second = slow();
    process.kill().unwrap();
    process.wait().unwrap();
    assert!(second.is_ok(), "{second:?}");
}

#[test]
fn the_network_of_a_killed_test_is_removed_by_the_next_one() {
    let Some(Pair { network, _ports: ports }) = pair() else { return };
    let number = ports.number();
    let bridge = format!("/sys/class/net/iso{number}");
    let namespace = format!("/run/netns/{}", network.hosts[&A].namespace);
    assert!(Path::new(&bridge).exists() && Path::new(&namespace).exists());
    std::mem::forget(network);
    drop(ports);
    let _next = pair();
    // If another test got the number, it has removed the old network itself.
    if let Some(_unused) = PortBlock::take_number(number) {
        assert!(!Path::new(&bridge).exists() && !Path::new(&namespace).exists());
    }
}
