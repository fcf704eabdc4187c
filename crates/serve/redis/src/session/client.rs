//! The settings of a connection, and the commands for them.

use super::info;
use super::login::{Login, NOT_AUTHENTICATED};
use super::shared::Shared;
use crate::command::SessionCommand;
use crate::data::{Database, error_reply};
use crate::resp::{Reply, Version};
use bytes::Bytes;
use isotherm_net::Caller;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

const HELLO_NEEDS_AUTH: &str = "NOAUTH HELLO must be called with the client already authenticated, otherwise the \
                                HELLO AUTH <user> <pass> option can be used to authenticate the client and select \
                                the RESP protocol version at the same time";

pub(super) struct Client {
    pub shared: Arc<Shared>,
    pub login: Login,
    pub version: Version,
    /// The number of its database.
    pub selected: u8,
    pub is_closed: bool,
    id: i64,
    connected: Instant,
    name: Bytes,
    library: Bytes,
    library_version: Bytes,
}

impl Client {
    pub fn new(shared: Arc<Shared>, caller: Caller) -> Self {
        shared.open.fetch_add(1, Relaxed);
        Self {
            id: shared.opened.fetch_add(1, Relaxed) + 1,
            shared,
            login: Login::new(caller),
            version: Version::Resp2,
            selected: 0,
            is_closed: false,
            connected: Instant::now(),
            name: Bytes::new(),
            library: Bytes::new(),
            library_version: Bytes::new(),
        }
    }

    /// The only way to data.
    pub fn database(&self, number: u8) -> Result<Database, Reply> {
        let sender = self.login.sender().cloned().ok_or_else(|| Reply::error(NOT_AUTHENTICATED))?;
        let prefix = self.shared.host.settings().prefix(number);
        let (gateway, host) = (self.shared.gateway.clone(), self.shared.host.clone());
        Ok(Database {
            gateway,
            host,
            snapshots: self.shared.snapshots.clone(),
            sender,
            number,
            prefix,
        })
    }

    /// Runs a command, apart from its effect on `MULTI` and `WATCH`.
    pub async fn run(&mut self, command: SessionCommand) -> Result<Reply, Reply> {
        match command {
            SessionCommand::Hello { version, auth, name } => {
                if let Some((user, password)) = auth {
                    self.login.authenticate(Some(&user[..]), &password)?;
                }
                self.login.require(HELLO_NEEDS_AUTH)?;
                if let Some(name) = name {
                    self.name = name;
                }
                self.version = version.unwrap_or(self.version);
                return Ok(info::hello(self.protocol(), self.id));
            }
            SessionCommand::Auth { user, password } => {
                self.login.authenticate(user.as_deref(), &password)?
            }
            SessionCommand::Select(number) => self.selected = number,
            SessionCommand::Quit => self.is_closed = true,
            SessionCommand::Reset => {
                self.login.reset();
                (self.version, self.selected, self.name) = (Version::Resp2, 0, Bytes::new());
                return Ok(Reply::status("RESET"));
            }
            SessionCommand::ClientId => return Ok(Reply::Integer(self.id)),
            SessionCommand::ClientInfo => return Ok(self.describe()),
            SessionCommand::GetName if self.name.is_empty() => return Ok(Reply::Null),
            SessionCommand::GetName => return Ok(Reply::Bulk(self.name.clone())),
            SessionCommand::SetName(name) => self.name = name,
            SessionCommand::SetInfo { name, value } if name == "lib-name" => self.library = value,
            SessionCommand::SetInfo { value, .. } => self.library_version = value,
            SessionCommand::Info(wanted) => {
                return Ok(info::sections(&self.shared, self.login.sender(), &wanted).await);
            }
            SessionCommand::Time => return self.time().await,
            SessionCommand::Multi
            | SessionCommand::Exec
            | SessionCommand::Discard
            | SessionCommand::Watch(_)
            | SessionCommand::Unwatch => {}
        }
        Ok(Reply::ok())
    }

    /// By the clock of the cluster, because keys expire by that.
    async fn time(&self) -> Result<Reply, Reply> {
        let database = self.database(self.selected)?;
        let ms = database.now().await.map_err(|error| error_reply(error, false))?.physical_ms();
        let parts = [ms / 1000, ms % 1000 * 1000];
        Ok(Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).into()))
    }

    fn protocol(&self) -> i64 {
        if self.version == Version::Resp3 { 3 } else { 2 }
    }

    /// The constant fields are there because parsers of clients require them.
    fn describe(&self) -> Reply {
        let line = format!(
            "id={} addr={} name={} age={} idle=0 flags=N db={} sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 \
             argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0 cmd=client|info user={} resp={} lib-name={} lib-ver={}\n",
            self.id,
            self.login.address(),
            String::from_utf8_lossy(&self.name),
            self.connected.elapsed().as_secs(),
            self.selected,
            self.login.user(),
            self.protocol(),
            String::from_utf8_lossy(&self.library),
            String::from_utf8_lossy(&self.library_version),
        );
        Reply::Text(line.into())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.shared.open.fetch_sub(1, Relaxed);
    }
}
