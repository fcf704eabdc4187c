//! Requests and replies in the text protocol of NATS.

use anyhow::{Context, bail, ensure};
use std::collections::HashMap;
use std::io::Write;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// How long a reply may take. A server can drop a request without notice.
const REPLY_MAX: Duration = Duration::from_secs(60);
/// Number of requests that are sent together at most.
const BATCH_MAX: usize = 1024;
const READ_BYTES: usize = 64 << 10;

/// A connection that many clients share. It closes when its last clone is dropped.
#[derive(Clone)]
pub struct Connection {
    requests: mpsc::UnboundedSender<Request>,
}

struct Request {
    subject: String,
    payload: Vec<u8>,
    reply: oneshot::Sender<Vec<u8>>,
}

impl Connection {
    pub async fn open(port: u16) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(("127.0.0.1", port)).await?;
        socket.set_nodelay(true)?;
        let (requests, queue) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            if let Err(error) = exchange(socket, queue).await {
                eprintln!("a connection to NATS failed: {error:#}");
            }
        });
        Ok(Self { requests })
    }

    /// Publishes a message and returns the payload of the reply.
    pub async fn request(&self, subject: &str, payload: &[u8]) -> anyhow::Result<Vec<u8>> {
        let (reply, replied) = oneshot::channel();
        let request = Request { subject: subject.to_owned(), payload: payload.to_vec(), reply };
        ensure!(self.requests.send(request).is_ok(), "the connection has ended");
        let reply = timeout(REPLY_MAX, replied).await;
        reply.with_context(|| format!("no reply to {subject}"))?.context("the connection has ended")
    }
}

/// Sends requests and delivers replies. The subject of a reply ends with the number of its request.
async fn exchange(
    mut socket: TcpStream,
    mut queue: mpsc::UnboundedReceiver<Request>,
) -> anyhow::Result<()> {
    let inbox = format!("_INBOX.{:x}", rand::random::<u64>());
    let mut output = format!("CONNECT {{\"verbose\":false}}\r\nSUB {inbox}.* 1\r\n").into_bytes();
    let mut input: Vec<u8> = Vec::with_capacity(READ_BYTES);
    let mut batch: Vec<Request> = Vec::new();
    let mut waiting: HashMap<u64, oneshot::Sender<Vec<u8>>> = HashMap::new();
    let mut sent = 0_u64;
    loop {
        socket.write_all(&output).await?;
        output.clear();
        tokio::select! {
            count = queue.recv_many(&mut batch, BATCH_MAX) => {
                if count == 0 {
                    return Ok(());
                }
            }
            read = socket.read_buf(&mut input) => {
                let bytes = read?;
                ensure!(bytes > 0, "the server closed it");
            }
        }
        for Request { subject, payload, reply } in batch.drain(..) {
            sent += 1;
            waiting.insert(sent, reply);
            write!(output, "PUB {subject} {inbox}.{sent} {}\r\n", payload.len())?;
            output.extend_from_slice(&payload);
            output.extend_from_slice(b"\r\n");
        }
        let mut used = 0;
        while let Some((frame, bytes)) = parse(&input[used..])? {
            used += bytes;
            match frame {
                Frame::Reply(number, payload) => {
                    if let Some(reply) = waiting.remove(&number) {
                        let _gave_up = reply.send(payload);
                    }
                }
                Frame::Ping => output.extend_from_slice(b"PONG\r\n"),
                Frame::Info => {}
            }
        }
        input.drain(..used);
    }
}

/// What a server sends.
enum Frame {
    Reply(u64, Vec<u8>),
    Ping,
    Info,
}

/// The first frame of `input` and its length, if it is complete.
fn parse(input: &[u8]) -> anyhow::Result<Option<(Frame, usize)>> {
    let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
    let (line, start) = (std::str::from_utf8(&input[..end])?, end + 1);
    let mut words = line.split_ascii_whitespace();
    match (words.next(), words.next(), words.next_back()) {
        (Some("MSG"), Some(subject), Some(length)) => {
            let (_, number) = subject.rsplit_once('.').context("a reply without a number")?;
            let (number, end) = (number.parse::<u64>()?, start + length.parse::<usize>()?);
            // A line end follows the payload.
            if input.len() < end + 2 {
                return Ok(None);
            }
            Ok(Some((Frame::Reply(number, input[start..end].to_vec()), end + 2)))
        }
        (Some("PING"), ..) => Ok(Some((Frame::Ping, start))),
        (Some("INFO"), ..) => Ok(Some((Frame::Info, start))),
        _ => bail!("the server sent {line:?}"),
    }
}
