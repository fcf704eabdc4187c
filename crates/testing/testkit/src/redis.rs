//! A raw client for RESP2 and RESP3. It shares no code with the server, sends nothing by itself and never resends.
//!
//! Start the cluster with [`crate::ClusterOptions::redis`], and connect with [`crate::ProcessCluster::redis`].

use isotherm_net::{Boxed, Credentials, Protocol, Stream};
use std::io;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

/// Time limit of each step, so that a test fails instead of hanging.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A reply, with the type that it had on the wire.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reply {
    /// `+`
    Status(String),
    /// `-`, with its code.
    Error(String),
    /// `:`
    Integer(i64),
    /// `$`
    Bulk(Vec<u8>),
    /// `$-1`
    Null,
    /// `*-1`
    NullArray,
    /// `_`
    Resp3Null,
    /// `*`
    Array(Vec<Reply>),
    /// `~`
    Set(Vec<Reply>),
    /// `%`
    Map(Vec<(Reply, Reply)>),
    /// `,`, as it was written.
    Double(String),
    /// `#`
    Bool(bool),
    /// `=`, without its format.
    Text(Vec<u8>),
}

impl Reply {
    /// `+OK`
    pub fn ok() -> Self {
        Self::status("OK")
    }

    /// A status line.
    pub fn status(text: &str) -> Self {
        Self::Status(text.to_owned())
    }

    /// A bulk string.
    pub fn bulk(bytes: impl AsRef<[u8]>) -> Self {
        Self::Bulk(bytes.as_ref().to_vec())
    }

    /// Whether it is an error that contains `part`.
    pub fn is_error(&self, part: &str) -> bool {
        matches!(self, Self::Error(text) if text.contains(part))
    }

    /// A short form for comparisons: `OK`, `-ERR why`, `5`, `value`, `nil`, `[a, b]`, `{field: value}`.
    pub fn text(&self) -> String {
        match self {
            Self::Status(text) | Self::Double(text) => text.clone(),
            Self::Error(text) => format!("-{text}"),
            Self::Integer(number) => number.to_string(),
            Self::Bool(value) => value.to_string(),
            Self::Bulk(bytes) | Self::Text(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Self::Null | Self::NullArray | Self::Resp3Null => "nil".to_owned(),
            Self::Array(items) | Self::Set(items) => {
                format!("[{}]", items.iter().map(Self::text).collect::<Vec<_>>().join(", "))
            }
            Self::Map(pairs) => {
                let pairs =
                    pairs.iter().map(|(key, value)| format!("{}: {}", key.text(), value.text()));
                format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// A request as it is sent. Several in a row are a pipeline.
pub fn encode(args: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
    for arg in args {
        let arg = arg.as_ref();
        bytes.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
        bytes.extend_from_slice(arg);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

/// One connection.
#[derive(Debug)]
pub struct RedisClient(BufReader<Stream>);

impl RedisClient {
    /// Connects; as the administrator if this test has a secure cluster.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        Self::connect_as(address, &Credentials::process()).await
    }

    /// Connects with the TLS of `credentials`. Their token is not sent.
    pub async fn connect_as(address: SocketAddr, credentials: &Credentials) -> io::Result<Self> {
        let address = address.to_string();
        let connected = credentials.connect_within(&address, Protocol::Redis, TIMEOUT);
        Ok(Self(BufReader::new(timeout(TIMEOUT, connected).await??)))
    }

    /// Sends the words of `line` as a command, and returns the reply. Panics if there is none.
    pub async fn run(&mut self, line: &str) -> Reply {
        let words: Vec<_> = line.split_whitespace().collect();
        self.call(&words).await.unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Sends a command, and returns the reply.
    pub async fn call(&mut self, args: &[impl AsRef<[u8]>]) -> io::Result<Reply> {
        self.write(&encode(args)).await?;
        self.read().await
    }

    /// Sends any bytes.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        timeout(TIMEOUT, self.0.write_all(bytes)).await??;
        timeout(TIMEOUT, self.0.flush()).await?
    }

    /// Reads the next reply. Fails if the connection is closed, and with `TimedOut` after 30 seconds.
    pub async fn read(&mut self) -> io::Result<Reply> {
        timeout(TIMEOUT, self.reply()).await?
    }

    fn reply(&mut self) -> Boxed<'_, io::Result<Reply>> {
        Box::pin(async move {
            let kind = self.0.read_u8().await?;
            let mut line = Vec::new();
            self.0.read_until(b'\n', &mut line).await?;
            let line = line.strip_suffix(b"\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
            let line = String::from_utf8_lossy(line).into_owned();
            Ok(match kind {
                b'+' => Reply::Status(line),
                b'-' => Reply::Error(line),
                b':' => Reply::Integer(number(&line)?),
                b',' => Reply::Double(line),
                b'#' => Reply::Bool(line == "t"),
                b'_' => Reply::Resp3Null,
                b'$' if line == "-1" => Reply::Null,
                b'*' if line == "-1" => Reply::NullArray,
                b'$' => Reply::Bulk(self.string(number(&line)?).await?),
                b'=' => Reply::Text(self.string(number(&line)?).await?.split_off("txt:".len())),
                b'*' => Reply::Array(self.replies(number(&line)?).await?),
                b'~' => Reply::Set(self.replies(number(&line)?).await?),
                b'%' => {
                    let items = self.replies(2 * number::<usize>(&line)?).await?;
                    Reply::Map(
                        items.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect(),
                    )
                }
                _ => return Err(invalid(format!("not a reply: {}{line}", char::from(kind)))),
            })
        })
    }

    async fn replies(&mut self, count: usize) -> io::Result<Vec<Reply>> {
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(self.reply().await?);
        }
        Ok(items)
    }

    async fn string(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0_u8; length + 2];
        self.0.read_exact(&mut bytes).await?;
        if !bytes.ends_with(b"\r\n") {
            return Err(invalid(format!("a string does not end after its {length} bytes")));
        }
        bytes.truncate(length);
        Ok(bytes)
    }
}

fn number<T: FromStr>(line: &str) -> io::Result<T> {
    line.parse().map_err(|_| invalid(format!("not a number: {line}")))
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
