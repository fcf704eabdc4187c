//! `SET` over shared connections to the Redis port.
//!
//! The protocol has no deadlines, and a client can withdraw commands only by closing their connection. So a connection takes no
//! more commands after one has got no reply, and closes when the last of them is given up.

use crate::keys::{VALUE, random_key};
use isotherm_client::{BoxFuture, ClientError, ErrorKind};
use isotherm_loadgen::{CallError, Tries, Work};
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, Cmd, IntoConnectionInfo, RedisResult};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

struct Port {
    client: redis::Client,
    /// The token is cancelled when the connection is given up.
    current: Mutex<Option<(MultiplexedConnection, CancellationToken)>>,
}

impl Port {
    async fn connection(&self) -> RedisResult<(MultiplexedConnection, CancellationToken)> {
        let mut current = self.current.lock().await;
        if let Some(usable) = current.as_ref().filter(|(_, given_up)| !given_up.is_cancelled()) {
            return Ok(usable.clone());
        }
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
        let opened =
            Box::pin(self.client.get_multiplexed_async_connection_with_config(&config)).await?;
        Ok(current.insert((opened, CancellationToken::new())).clone())
    }

    async fn send(&self, command: &Cmd) -> RedisResult<()> {
        let (mut connection, given_up) = self.connection().await?;
        let without_reply = given_up.drop_guard();
        let reply = connection.send_packed_command(command).await?;
        without_reply.disarm();
        reply.extract_error().map(drop)
    }

    async fn call(&self, command: &Cmd) -> Result<(), CallError> {
        self.send(command)
            .await
            .map_err(|error| ClientError::new(ErrorKind::Indeterminate, error.to_string()).into())
    }
}

pub struct Sets(Vec<Port>);

impl Sets {
    pub fn new(servers: &[String], connections: usize) -> RedisResult<Self> {
        let port = |server| {
            let info = format!("redis://{server}").into_connection_info()?;
            let client = redis::Client::open(
                info.set_tcp_settings(TcpSettings::default().set_nodelay(true)),
            )?;
            Ok(Port { client, current: Mutex::default() })
        };
        servers.iter().cycle().take(connections).map(port).collect::<RedisResult<_>>().map(Self)
    }
}

impl Work for Sets {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        Box::pin(async move {
            let command = Cmd::set(&random_key()[..], VALUE);
            tries.run(|turn| Box::pin(self.0[turn as usize % self.0.len()].call(&command))).await
        })
    }
}
