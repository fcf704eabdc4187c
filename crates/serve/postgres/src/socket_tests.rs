//! The login and the limits of a connection, without a session.
#![allow(clippy::unwrap_used)]

use crate::frames::tests::framed;
use crate::frames::{MESSAGE_BYTES_MAX, Opening};
use crate::login::{Login, too_many};
use crate::socket::{End, Socket};
use isotherm_memory::{BufferBudget, ByteBudget};
use isotherm_net::{Connections, Listener, Protocol, Stream, connect};
use pgwire::messages::PgWireFrontendMessage;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const LOGIN: &[u8] = b"\0\x03\0\0user\0ada\0\0";

/// A port for one connection.
struct Port(Connections, ByteBudget);

impl Port {
    fn new() -> Self {
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self(Connections::new(listener, 1, Protocol::Postgres), ByteBudget::new(1 << 20))
    }

    async fn connect(&mut self) -> (Stream, Socket) {
        let address = self.0.local_addr().unwrap().to_string();
        let client = connect(&address, Protocol::Postgres).await.unwrap();
        let memory = BufferBudget::new(&self.1).account();
        (client, Socket::new(self.0.next().await.0, memory, Duration::from_millis(100)))
    }

    /// Also returns what the client receives.
    async fn log_in(&mut self, packet: &[u8]) -> (Result<Login, End>, Vec<u8>) {
        let (mut client, mut socket) = self.connect().await;
        client.write_all(&framed("", packet)).await.unwrap();
        let Ok(Opening::Startup(startup)) = socket.receive_opening().await else { panic!() };
        let login = Login::accept(&mut socket, startup).await;
        (login, rest(client, socket, End::Closed).await)
    }
}

async fn rest(mut client: Stream, mut socket: Socket, end: End) -> Vec<u8> {
    client.shutdown().await.unwrap();
    socket.close(end).await;
    let mut received = Vec::new();
    client.read_to_end(&mut received).await.unwrap();
    received
}

#[tokio::test]
async fn newer_client_is_told_to_use_protocol_3_0() {
    let (mut port, accepted) = (Port::new(), framed("R", &[0; 4]));
    assert_eq!(port.log_in(LOGIN).await.1, accepted);
    let (login, received) = port.log_in(b"\0\x03\0\x02user\0ada\0_pq_.x\0y\0\0").await;
    assert_eq!(received, [framed("v", b"\0\x03\0\0\0\0\0\x01_pq_.x\0"), accepted].concat());
    assert!(login.unwrap().parameters.is_empty());
}

#[tokio::test]
async fn database_is_a_whole_prefix_or_stands_for_all_keys() {
    let mut port = Port::new();
    for (name, namespace) in [
        ("", Some("")),
        ("postgres", Some("")),
        ("a/0/", Some("a/0/")),
        ("a/0", None),
        ("a%2F", None),
    ] {
        let packet = format!("\0\x03\0\0user\0ada\0database\0{name}\0\0");
        let login = port.log_in(packet.as_bytes()).await.0;
        assert_eq!(login.ok().map(|login| login.namespace), namespace.map(Into::into), "{name}");
    }
}

#[tokio::test]
async fn full_port_refuses_a_login_but_reads_a_cancel_request() {
    let mut port = Port::new();
    let first = port.connect().await;
    assert_eq!(port.log_in(LOGIN).await.0.err(), Some(too_many()));
    let (mut client, mut socket) = port.connect().await;
    client.write_all(&framed("", b"\x04\xd2\x16\x2e\0\0\0\x07\xff\xff\xff\xff")).await.unwrap();
    assert_eq!(socket.receive_opening().await, Ok(Opening::Cancel { pid: 7, secret: -1 }));
    drop(first);
    assert!(port.log_in(LOGIN).await.0.is_ok());
}

#[tokio::test]
async fn message_above_the_limit_is_skipped_and_the_next_one_is_read() {
    let mut port = Port::new();
    let (mut client, mut socket) = port.connect().await;
    let query = |size: usize| framed("Q", &[vec![b' '; size - 6], vec![0]].concat());
    let sent = [query(MESSAGE_BYTES_MAX), query(MESSAGE_BYTES_MAX + 1), framed("S", b"")].concat();
    tokio::spawn(async move { client.write_all(&sent).await });
    assert!(matches!(socket.receive(true).await, Ok(Ok(PgWireFrontendMessage::Query(_)))));
    assert!(port.1.used() >= MESSAGE_BYTES_MAX);
    assert!(
        matches!(socket.receive(true).await, Ok(Err((b'Q', error))) if error.state.0 == "54000")
    );
    assert!(matches!(socket.receive(true).await, Ok(Ok(PgWireFrontendMessage::Sync(_)))));
    assert_eq!(socket.broken().await, End::Closed);
    assert_eq!((socket.receive(true).await.err(), port.1.used()), (Some(End::Closed), 0));
}

#[tokio::test]
async fn half_sent_message_soon_ends_its_connection_while_memory_is_scarce() {
    let mut port = Port::new();
    let _others = port.1.take(1 << 20);
    let (mut client, mut socket) = port.connect().await;
    client.write_all(&framed("Q", &[b' '; 40_000])[..20_000]).await.unwrap();
    let received = tokio::time::timeout(Duration::from_secs(20), socket.receive(true)).await;
    assert_eq!(received.unwrap().err(), Some(End::Incomplete));
    let told = rest(client, socket, End::Incomplete).await;
    assert!(String::from_utf8_lossy(&told).contains("FATAL\0C08P01"));
}

#[tokio::test]
async fn client_that_does_not_read_is_dropped_and_holds_little_memory() {
    let mut port = Port::new();
    let (_client, mut socket) = port.connect().await;
    let mut outcome = Ok(());
    while outcome.is_ok() {
        socket.send_raw(&[0; 8192]);
        assert!((8192..=128 << 10).contains(&port.1.used()));
        outcome = socket.flush_if_full().await;
    }
    assert_eq!(outcome, Err(End::Unread));
}
