//! A raw client, which sends nothing by itself and shows each message of the server as a short text.

use bytes::{Buf, Bytes, BytesMut};
use isotherm_net::{Credentials, Protocol, Stream};
use pgwire::messages::Message;
use pgwire::messages::extendedquery::{Bind, Close, Describe, Execute, Flush, Parse, Sync};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::{Password, Startup};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

pub fn encoded(message: impl Message) -> Vec<u8> {
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes).unwrap();
    bytes.into()
}

/// A message with any content.
pub fn framed(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

pub fn startup(user: &str, database: &str) -> Vec<u8> {
    let mut startup = Startup::new();
    startup.parameters =
        [("user".into(), user.into()), ("database".into(), database.into())].into();
    encoded(startup)
}

pub fn password(token: &str) -> Vec<u8> {
    encoded(Password::new(token.into()))
}

/// `key` is the process id and the secret.
pub fn cancel_request(key: [i32; 2]) -> Vec<u8> {
    [16, 80_877_102, key[0], key[1]].map(i32::to_be_bytes).concat()
}

pub fn query(sql: &str) -> Vec<u8> {
    encoded(Query::new(sql.into()))
}

pub fn parse(name: &str, sql: &str) -> Vec<u8> {
    encoded(Parse::new(Some(name.into()), sql.into(), Vec::new()))
}

pub fn bind(portal: &str, statement: &str, values: &[&str]) -> Vec<u8> {
    let values = values.iter().map(|value| Some(value.to_string().into())).collect();
    encoded(Bind::new(Some(portal.into()), Some(statement.into()), vec![0], values, vec![0]))
}

pub fn describe(kind: u8, name: &str) -> Vec<u8> {
    encoded(Describe::new(kind, Some(name.into())))
}

pub fn execute(portal: &str, rows: i32) -> Vec<u8> {
    encoded(Execute::new(Some(portal.into()), rows))
}

pub fn close(kind: u8, name: &str) -> Vec<u8> {
    encoded(Close::new(kind, Some(name.into())))
}

pub fn flush() -> Vec<u8> {
    encoded(Flush::new())
}

pub fn sync() -> Vec<u8> {
    encoded(Sync::new())
}

pub fn text(body: &mut Bytes) -> String {
    let length = body.iter().position(|byte| *byte == 0).unwrap();
    String::from_utf8(body.split_to(length + 1)[..length].to_vec()).unwrap()
}

pub fn list(body: &mut Bytes, item: fn(&mut Bytes) -> String) -> String {
    Vec::from_iter((0..body.get_u16()).map(|_| item(body))).join(" ")
}

fn column(body: &mut Bytes) -> String {
    format!("{}:{}", text(body), body.split_to(18).slice(6..).get_u32())
}

fn value(body: &mut Bytes) -> String {
    match usize::try_from(body.get_i32()) {
        Ok(length) => String::from_utf8_lossy(&body.split_to(length)).into(),
        Err(_) => "null".into(),
    }
}

#[derive(Debug)]
pub struct Wire {
    stream: BufReader<Stream>,
    /// The process id and the secret.
    pub key: [i32; 2],
    /// The message of the last error.
    pub error: String,
}

impl Wire {
    /// Connects with the TLS of `credentials`, without a login.
    pub async fn open(address: SocketAddr, credentials: &Credentials) -> Self {
        let stream =
            credentials.connect_within(&address.to_string(), Protocol::Postgres, TIMEOUT).await;
        Self { stream: BufReader::new(stream.unwrap()), key: [0; 2], error: String::new() }
    }

    pub async fn log_in(mut self, user: &str, database: &str, token: &str) -> Result<Self, String> {
        self.send(&[startup(user, database)]).await;
        loop {
            match self.next().await.as_str() {
                "authentication 3" => self.send(&[password(token)]).await,
                "authentication 0" => {}
                "ready I" => return Ok(self),
                other => return Err(format!("{other}: {}", self.error)),
            }
        }
    }

    /// If the server has closed the connection, the next read shows that and its reason.
    pub async fn send(&mut self, messages: &[Vec<u8>]) {
        let sent = async {
            self.stream.write_all(&messages.concat()).await?;
            self.stream.flush().await
        };
        let _ = timeout(TIMEOUT, sent).await.expect("the server reads");
    }

    /// Ends the input of the server, and waits until it closes the connection.
    pub async fn finish(mut self) {
        let _ = self.stream.shutdown().await;
        let _ = timeout(TIMEOUT, self.stream.read_to_end(&mut Vec::new())).await.expect("an end");
    }

    /// The tag and the body of the next message.
    pub async fn frame(&mut self) -> io::Result<(u8, Bytes)> {
        let tag = self.stream.read_u8().await?;
        let mut body = vec![0; self.stream.read_u32().await? as usize - 4];
        self.stream.read_exact(&mut body).await?;
        Ok((tag, body.into()))
    }

    /// The next message apart from notices and settings, or `disconnected`.
    pub async fn next(&mut self) -> String {
        while let Ok((tag, mut body)) = timeout(TIMEOUT, self.frame()).await.expect("a message") {
            let body = &mut body;
            return match tag {
                b'S' | b'N' => continue,
                b'K' => {
                    self.key = [body.get_i32(), body.get_i32()];
                    continue;
                }
                b'E' => {
                    let field = |kind| {
                        let mut fields = str::from_utf8(body).unwrap().split('\0');
                        fields.find_map(|field| field.strip_prefix(kind)).unwrap().to_owned()
                    };
                    self.error = field('M');
                    format!("error {}", field('C'))
                }
                b'R' => format!("authentication {}", body.get_u32()),
                b'Z' => format!("ready {}", char::from(body[0])),
                b't' => format!("parameters({})", list(body, |body| body.get_u32().to_string())),
                b'T' => format!("columns({})", list(body, column)),
                b'D' => format!("row {}", list(body, value)),
                b'C' => text(body),
                b'1' => "parsed".into(),
                b'2' => "bound".into(),
                b'3' => "closed".into(),
                b'n' => "no data".into(),
                b's' => "suspended".into(),
                b'I' => "empty".into(),
                b'G' | b'H' | b'd' | b'c' => "copy".into(),
                _ => panic!("message {tag}: {body:?}"),
            };
        }
        "disconnected".into()
    }

    /// The messages until the server is ready or has gone.
    pub async fn rest(&mut self) -> Vec<String> {
        let mut all = Vec::<String>::new();
        while !all.last().is_some_and(|last| last.starts_with("ready") || last == "disconnected") {
            all.push(self.next().await);
        }
        all
    }

    /// Sends `messages`, and asserts the next ones of the server, which `expected` separates by commas.
    pub async fn check(&mut self, messages: &[Vec<u8>], expected: &str) {
        self.send(messages).await;
        for wanted in expected.split(", ") {
            assert_eq!(self.next().await, wanted, "in {expected:.300}; last error: {}", self.error);
        }
    }

    /// The rows of a simple query, or its error with the message.
    pub async fn try_rows(&mut self, sql: &str) -> Result<String, String> {
        self.send(&[query(sql)]).await;
        let all = self.rest().await;
        match all.iter().find(|seen| seen.starts_with("error") || *seen == "disconnected") {
            Some(error) => Err(format!("{error}: {}", self.error)),
            None => {
                Ok(Vec::from_iter(all.iter().filter_map(|seen| seen.strip_prefix("row ")))
                    .join(", "))
            }
        }
    }

    pub async fn rows(&mut self, sql: &str) -> String {
        self.try_rows(sql).await.expect(sql)
    }

    pub async fn refuses(&mut self, sql: &str, code: &str) {
        let error = self.try_rows(sql).await.expect_err(sql);
        assert!(error.starts_with(&format!("error {code}")), "{sql:.200}: {error}");
    }
}
