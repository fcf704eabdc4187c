//! Tells a Redis client that has forgotten TLS what to do. It would show the alert of TLS as a protocol error.

use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;

/// The first byte that every TLS client sends (RFC 8446, section 5.1).
const HANDSHAKE_RECORD: u8 = 22;
const REPLY: &[u8] =
    b"-ERR this port needs TLS: use rediss:// with the ca.crt of the cluster, or redis-cli --tls --cacert ca.crt\r\n";
/// Time for the client to close the connection itself.
const LINGER: Duration = Duration::from_secs(1);
const DISCARDED_BYTES_MAX: u64 = 64 * 1024;

/// Fails if the client begins with anything but a handshake, of which it consumes nothing. The caller limits the time.
pub(crate) async fn refuse_redis(stream: &mut TcpStream) -> io::Result<()> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 || first == [HANDSHAKE_RECORD] {
        return Ok(());
    }
    stream.write_all(REPLY).await?;
    stream.shutdown().await?;
    // Closing a socket with unread bytes resets the connection, which can discard the reply.
    let _ = tokio::time::timeout(LINGER, copy(&mut stream.take(DISCARDED_BYTES_MAX), &mut sink()))
        .await;
    Err(io::Error::other("the client does not use TLS"))
}
