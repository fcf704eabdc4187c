//! A connection that never sends a command twice, and moves to the next node when it breaks.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use isotherm_testkit::redis::{RedisClient, Reply, encode};
use tokio::time::{sleep, timeout};

use crate::target::OpError;

/// Operations after which a client moves on. Otherwise all would gather on the node that has lived longest.
const OPERATIONS_PER_NODE: u32 = 100;
/// Keeps refused connections from filling the history.
const REFUSED_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Connection {
    addresses: Vec<SocketAddr>,
    node: usize,
    patience: Duration,
    open: Option<RedisClient>,
    operations: u32,
}

impl Connection {
    /// Connects at the first command. `node` is taken modulo the number of `addresses`.
    pub(super) fn new(addresses: Vec<SocketAddr>, node: usize, patience: Duration) -> Self {
        Self { addresses, node, patience, open: None, operations: 0 }
    }

    /// A working connection is closed only here, so `WATCH` and its `EXEC` use the same one.
    pub(super) fn begin_operation(&mut self) {
        self.operations += 1;
        if self.operations > OPERATIONS_PER_NODE {
            self.move_on();
        }
    }

    fn move_on(&mut self) {
        self.open = None;
        self.operations = 0;
        self.node += 1;
    }

    /// Sends `commands` in one write, and returns one result for each.
    pub(super) async fn exchange(&mut self, commands: &[Vec<&str>]) -> Vec<Result<Reply, OpError>> {
        let mut client = match self.take().await {
            Ok(client) => client,
            Err(error) => {
                self.move_on();
                sleep(REFUSED_PAUSE).await;
                return vec![Err(OpError::Definite(format!("not sent: {error}"))); commands.len()];
            }
        };
        let mut request = Vec::new();
        for command in commands {
            request.extend(encode(command.as_slice()));
        }
        let mut results = Vec::new();
        let work = async {
            client.write(&request).await?;
            while results.len() < commands.len() {
                let reply = client.read().await?;
                results.push(outcome(reply));
            }
            Ok::<(), io::Error>(())
        };
        let ended = timeout(self.patience, work).await.unwrap_or_else(|late| Err(late.into()));
        match ended {
            Ok(()) => self.open = Some(client),
            Err(error) => {
                self.move_on();
                results.resize(commands.len(), Err(OpError::Unknown(format!("no reply: {error}"))));
            }
        }
        results
    }

    async fn take(&mut self) -> io::Result<RedisClient> {
        if let Some(client) = self.open.take() {
            return Ok(client);
        }
        let address = self.addresses[self.node % self.addresses.len()];
        timeout(self.patience, RedisClient::connect(address)).await?
    }
}

/// Believes an error that says that nothing was applied, so that the checkers test this claim.
fn outcome(reply: Reply) -> Result<Reply, OpError> {
    const CLAIMS: [&str; 2] = ["not applied", "EXECABORT"];
    match reply {
        Reply::Error(text) if CLAIMS.iter().any(|claim| text.contains(*claim)) => {
            Err(OpError::Definite(text))
        }
        Reply::Error(text) if text.starts_with("ERR ") => Err(OpError::Unknown(text)),
        // No fault explains another code, so the caller reports it as a wrong reply.
        other => Ok(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_definite_only_if_it_says_so() {
        let of = |text: &str| outcome(Reply::Error(text.to_owned()));
        assert!(matches!(
            of("ERR the write was not applied: no leader"),
            Err(OpError::Definite(_))
        ));
        for text in
            ["ERR the write may have been applied", "ERR the write was applied", "ERR timeout"]
        {
            assert!(matches!(of(text), Err(OpError::Unknown(_))), "{text}");
        }
        assert!(matches!(of("TRYAGAIN later"), Ok(Reply::Error(_))));
    }
}
