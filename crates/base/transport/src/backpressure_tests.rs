//! Links with more to send than they can carry.
#![allow(clippy::unwrap_used)]

use crate::session::Sessions;
use crate::tests::{SECOND, peers, server, server_that_hangs};
use crate::{Header, TransportError};
use bytes::Bytes;
use futures::future::join_all;
use futures::{SinkExt, StreamExt};
use isotherm_proto::internal::frame::Kind;
use isotherm_proto::internal::{Frame, Frames};
use isotherm_types::NodeId;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

const TO: NodeId = NodeId(2);
const FRAME_BYTES: usize = 256 << 10;

/// A proxy to `server` that forwards 16 KiB at a time, with a pause before each chunk.
async fn slow_proxy(server: SocketAddr, pause: Duration) -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(16).unwrap();
    let address = listener.local_addr().unwrap();
    isotherm_task::spawn(async move {
        while let Ok((there, _)) = listener.accept().await {
            let here = TcpStream::connect(server).await.unwrap();
            here.set_nodelay(true).unwrap();
            let ((mut sent, mut back), (mut responses, mut on)) =
                (there.into_split(), here.into_split());
            isotherm_task::spawn(async move { tokio::io::copy(&mut responses, &mut back).await });
            isotherm_task::spawn(async move {
                let mut chunk = vec![0; 16 << 10];
                while let Ok(n @ 1..) = sent.read(&mut chunk).await {
                    tokio::time::sleep(pause).await;
                    if on.write_all(&chunk[..n]).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
}

fn discarded() -> Header {
    Header { method: 7, ..Header::default() }
}

/// A node that restarts gets the missing entries of many groups at once. That must not delay votes,
/// heartbeats and pings.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_do_not_wait_behind_stream_frames() {
    let (address, _stop) = server("127.0.0.1:0").await;
    let peers = peers(7, slow_proxy(address, Duration::from_millis(1)).await);
    // Takes at least 5 seconds.
    let sending = (0..16).map(|_| {
        let peers = peers.clone();
        async move {
            let (mut sender, _receiver) = peers.open_stream(TO, discarded()).await.unwrap();
            for _ in 0..24 {
                sender.send(Bytes::from(vec![1; FRAME_BYTES])).await.unwrap();
            }
        }
    });
    let sending = isotherm_task::spawn(join_all(sending));
    tokio::time::sleep(SECOND / 2).await;
    for _ in 0..5 {
        let started = Instant::now();
        let ping = Bytes::from_static(b"ping");
        let response = peers.call(TO, Header::default(), ping, 2 * SECOND).await;
        assert_eq!(response.unwrap(), "ping", "after {:?}", started.elapsed());
    }
    sending.abort();
}

/// The send queue for a peer that reads nothing is limited in bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_queue_of_a_link_is_limited_in_bytes() {
    let (address, _stop) = server("127.0.0.1:0").await;
    // The proxy forwards just enough to open the stream.
    let peers = peers(7, slow_proxy(address, SECOND).await);
    let sent = Arc::<AtomicU64>::default();
    let (counted, sender) = (sent.clone(), peers.clone());
    isotherm_task::spawn(async move {
        let (mut sender, _receiver) = loop {
            match sender.open_stream(TO, discarded()).await {
                Ok(opened) => break opened,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        };
        let payload = Bytes::from(vec![1; FRAME_BYTES]);
        for _ in 0..1024 {
            if sender.send(payload.clone()).await.is_err() {
                // The keep-alive has closed the connection.
                return;
            }
            counted.fetch_add(FRAME_BYTES as u64, Ordering::SeqCst);
        }
    });
    let deadline = Instant::now() + 20 * SECOND;
    let (mut before, mut unchanged) = (0, 0);
    while unchanged < 10 {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(SECOND / 10).await;
        let now = sent.load(Ordering::SeqCst);
        unchanged = if now > 0 && now == before { unchanged + 1 } else { 0 };
        before = now;
    }
    assert!(before <= 40 << 20, "{} MiB are queued", before >> 20);
}

#[tokio::test]
async fn call_is_cancelled_on_the_server_after_its_timeout() {
    let (address, _stop, hanging) = server_that_hangs("127.0.0.1:0").await;
    let peers = peers(7, address);
    let hang = Header { method: 8, ..Header::default() };
    let response = peers.call(TO, hang, Bytes::new(), SECOND / 2).await;
    assert_eq!(response, Err(TransportError::TimedOut));
    let deadline = Instant::now() + 2 * SECOND;
    while hanging.load(Ordering::SeqCst) > 0 {
        assert!(Instant::now() < deadline, "the call still runs after its timeout");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn number_of_running_calls_on_a_link_is_limited() {
    let (address, _stop, hanging) = server_that_hangs("127.0.0.1:0").await;
    let peers = peers(7, address);
    let hang = Header { method: 8, ..Header::default() };
    let call = || peers.call(TO, hang, Bytes::new(), 5 * SECOND);
    let calls = join_all((0..6000).map(|_| call())).await;
    let is_refused = |response: &&Result<Bytes, TransportError>| {
        matches!(response, Err(TransportError::Refused(_)))
    };
    let refused = calls.iter().filter(is_refused).count();
    assert!((1000..6000).contains(&refused), "{refused}");
    let deadline = Instant::now() + 2 * SECOND;
    while hanging.load(Ordering::SeqCst) > 0 {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(call().await, Err(TransportError::TimedOut), "the call is accepted again");
}

fn stream_frames(numbers: impl Iterator<Item = u64>, payload: &Bytes) -> Frames {
    let frame = |number| Frame {
        kind: Kind::Stream.into(),
        session: 1,
        number,
        payload: payload.clone(),
        ..Frame::default()
    };
    Frames { frames: numbers.map(frame).collect() }
}

#[tokio::test]
async fn stream_ends_if_its_receiver_lags_by_too_many_bytes() {
    let sessions = Sessions::default();
    let mut receiver = sessions.open_stream(1);
    let payload = Bytes::from(vec![1; FRAME_BYTES]);
    for number in 1..=500 {
        sessions.take_in(stream_frames(number..=number, &payload), |_| Ok(())).await.unwrap();
    }
    let mut frames = 0;
    loop {
        let received = tokio::time::timeout(SECOND, receiver.next()).await;
        match received.expect("its stream ends").unwrap() {
            Ok(_) => frames += 1,
            Err(error) => {
                assert!(matches!(error, TransportError::Broken(_)), "{error}");
                break;
            }
        }
    }
    assert_eq!(frames * FRAME_BYTES, 16 << 20, "exactly the maximum of waiting bytes");
}

/// The payload of a small frame shares the memory of its message.
#[tokio::test]
async fn waiting_frame_does_not_keep_its_message_allocated() {
    let sessions = Sessions::default();
    let mut receiver = sessions.open_stream(1);
    let message = Bytes::from(vec![1; FRAME_BYTES]);
    let frames = stream_frames(1..=16, &message.slice(..100));
    sessions.take_in(frames, |_| Ok(())).await.unwrap();
    assert!(message.is_unique(), "the message is released");
    assert_eq!(receiver.next().await.unwrap().unwrap().len(), 100);
}
