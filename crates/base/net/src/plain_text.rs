//! What clients send to a secured port before TLS, or instead of it. One that has forgotten TLS is told what to do in its
//! own protocol, because it would show the alert of TLS as a protocol error. The caller limits the time.

use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;

/// The first byte that every TLS client sends (RFC 8446, section 5.1).
const HANDSHAKE_RECORD: u8 = 22;
const WITHOUT_TLS: &str = "the client does not use TLS";
const REDIS_REPLY: &[u8] =
    b"-ERR this port needs TLS: use rediss:// with the ca.crt of the cluster, or redis-cli --tls --cacert ca.crt\r\n";
const POSTGRES_ADVICE: &str = "this port needs TLS: connect with sslmode=verify-full, and with the ca.crt of the cluster as sslrootcert";
/// Time for the client to close the connection itself.
const LINGER: Duration = Duration::from_secs(1);
const DISCARDED_BYTES_MAX: u64 = 64 * 1024;

/// What a PostgreSQL client can send in place of its startup message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PostgresRequest {
    /// It asks for TLS.
    Tls,
    /// It asks for encryption by GSSAPI.
    Gss,
    /// It cancels the statement of another connection, whose process id and secret follow.
    Cancel,
}

impl PostgresRequest {
    /// The request that `packet` begins with: its length, and a code in place of the version of the protocol.
    pub fn of(packet: &[u8]) -> Option<Self> {
        match packet {
            [0, 0, 0, 16, 0x04, 0xd2, 0x16, 0x2e, ..] => Some(Self::Cancel),
            [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f, ..] => Some(Self::Tls),
            [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x30, ..] => Some(Self::Gss),
            _ => None,
        }
    }
}

/// Fails if the client begins with anything but a handshake, of which it consumes nothing.
pub(crate) async fn refuse_redis(stream: &mut TcpStream) -> io::Result<()> {
    if !is_plain(stream).await? {
        return Ok(());
    }
    refuse(stream, REDIS_REPLY, WITHOUT_TLS).await
}

/// Answers a PostgreSQL client until its handshake follows. Returns its request instead if that is one to cancel, which
/// most clients never encrypt.
pub(crate) async fn negotiate_postgres(stream: &mut TcpStream) -> io::Result<Option<[u8; 16]>> {
    if !is_plain(stream).await? {
        return Ok(None);
    }
    let (mut packet, mut has_asked_for_gss) = ([0; 16], false);
    loop {
        stream.read_exact(&mut packet[..8]).await?;
        match PostgresRequest::of(&packet) {
            Some(PostgresRequest::Cancel) => {
                stream.read_exact(&mut packet[8..]).await?;
                return Ok(Some(packet));
            }
            Some(PostgresRequest::Gss) if !has_asked_for_gss => {
                has_asked_for_gss = true;
                stream.write_all(b"N").await?;
            }
            // Nothing is buffered here, so bytes that arrive later than this look fail the handshake.
            Some(PostgresRequest::Tls) if matches!(stream.try_read(&mut [0]), Ok(1)) => {
                let why = "the client has sent unencrypted data after its request for TLS";
                return refuse(stream, &postgres_error("08P01", why), why).await;
            }
            Some(PostgresRequest::Tls) => return stream.write_all(b"S").await.map(|()| None),
            _ => {
                return refuse(stream, &postgres_error("28000", POSTGRES_ADVICE), WITHOUT_TLS)
                    .await;
            }
        }
    }
}

async fn is_plain(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    Ok(stream.peek(&mut first).await? > 0 && first != [HANDSHAKE_RECORD])
}

fn postgres_error(state: &str, message: &str) -> Vec<u8> {
    let fields = format!("SFATAL\0VFATAL\0C{state}\0M{message}\0\0");
    [b"E", &(fields.len() as u32 + 4).to_be_bytes()[..], fields.as_bytes()].concat()
}

async fn refuse<T>(stream: &mut TcpStream, reply: &[u8], why: &str) -> io::Result<T> {
    stream.write_all(reply).await?;
    stream.shutdown().await?;
    // Closing a socket with unread bytes resets the connection, which can discard the reply.
    let _ = tokio::time::timeout(LINGER, copy(&mut stream.take(DISCARDED_BYTES_MAX), &mut sink()))
        .await;
    Err(io::Error::other(why))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn postgres_client_can_only_cancel_without_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (tls, gss) = ([8, 80_877_103], [8, 80_877_104]);
        let cases: [(&[u32], Option<bool>, &str); 7] = [
            (&tls, Some(false), "S"),
            (&[gss, tls].concat(), Some(false), "NS"),
            (&[0x1603_0100], Some(false), ""),
            (&[16, 80_877_102, 1, 2], Some(true), ""),
            (&[12, 3 << 16, 0], None, "sslmode=verify-full"),
            (&[gss, gss].concat(), None, "C28000"),
            (&[tls, [12, 3 << 16]].concat(), None, "C08P01"),
        ];
        for (words, is_cancel, expected) in cases {
            let sent: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(&sent).await.unwrap();
            client.shutdown().await.unwrap();
            let outcome = negotiate_postgres(&mut listener.accept().await.unwrap().0).await;
            assert_eq!(outcome.ok().map(|packet| packet.is_some_and(|p| p == *sent)), is_cancel);
            let mut reply = Vec::new();
            let _ = client.read_to_end(&mut reply).await;
            let reply = String::from_utf8_lossy(&reply);
            assert!(
                reply == expected || (is_cancel.is_none() && reply.contains(expected)),
                "{reply}"
            );
        }
    }
}
