//! PostgreSQL: a primary with two standbys.

use crate::load;
use crate::load::Workload;
use crate::servers::Servers;
use crate::system::System;
use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_postgres::{NoTls, Statement};

/// One process of the server for each client, and some for replication.
const CONNECTIONS_MAX: usize = 1100;
const STANDBYS: [&str; 2] = ["s1", "s2"];
const USER: &str = "postgres";
const SCHEMA: &str =
    "create table if not exists rows (key bytea primary key, value bytea not null);
    create table if not exists numbers (key bytea primary key, value numeric not null)";

pub struct Postgres {
    servers: Servers,
    port: u16,
}

/// A command that runs as the user of the server, because the server refuses to run as root.
fn command(program: &str) -> anyhow::Result<Command> {
    let program = find(program)?;
    if !rustix::process::getuid().is_root() {
        return Ok(Command::new(program));
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid", USER, "--regid", USER, "--init-groups"]).arg(program);
    Ok(command)
}

/// Finds a program of the newest version: Debian does not install them in a folder of `PATH`.
fn find(program: &str) -> anyhow::Result<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut found: Vec<_> =
        versions.map(|version| version.path().join("bin").join(program)).collect();
    found.retain(|path| path.exists());
    found.sort();
    found.pop().with_context(|| format!("{program} is not installed"))
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

impl Postgres {
    pub fn start(dir: &Path, port: u16) -> anyhow::Result<Self> {
        if rustix::process::getuid().is_root() {
            run(Command::new("chown").arg(USER).arg(dir))?;
        }
        let servers = Servers::new(dir);
        let primary = dir.join("primary");
        run(command("initdb")?.args(["--auth=trust", "--username", USER, "-D"]).arg(&primary))?;
        let serve = |data: &Path, port: u16| {
            let mut server = command("postgres")?;
            server.arg("-D").arg(data).args(["-p", &port.to_string(), "-k", ""]);
            for setting in [
                &format!("max_connections={CONNECTIONS_MAX}"),
                "shared_buffers=1GB",
                "max_wal_size=4GB",
                &format!("synchronous_standby_names=ANY 1 ({})", STANDBYS.join(",")),
            ] {
                server.args(["-c", setting]);
            }
            servers.start(&mut server)
        };
        serve(&primary, port)?;
        for (name, number) in STANDBYS.iter().zip(1..) {
            let data = dir.join(name);
            let source = format!("host=127.0.0.1 port={port} user={USER} application_name={name}");
            let copy = || {
                // It may have failed because the primary had not started yet.
                let _absent = std::fs::remove_dir_all(&data);
                run(command("pg_basebackup")?
                    .args(["-R", "-c", "fast", "-d", &source, "-D"])
                    .arg(&data))
            };
            let mut copied = copy();
            for _ in 0..50 {
                if copied.is_ok() {
                    break;
                }
                std::thread::sleep(Duration::from_millis(200));
                copied = copy();
            }
            copied?;
            serve(&data, port + number)?;
        }
        Ok(Self { servers, port })
    }
}

/// A connection with its prepared statements.
#[derive(Clone)]
pub struct Client {
    connection: Arc<tokio_postgres::Client>,
    /// The task that exchanges messages with the server. It ends with the last clone.
    _exchange: Arc<JoinSet<Result<(), tokio_postgres::Error>>>,
    put: Statement,
    get: Statement,
}

impl System for Postgres {
    type Client = Client;
    const NAME: &'static str = "PostgreSQL";
    const PROMISE: &'static str = "a primary and two standbys; a write is synced by the primary and one of them; reads by the primary; \
         no failover";

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, count: usize, _round: usize) -> anyhow::Result<Vec<Client>> {
        let mut clients = Vec::new();
        for _ in 0..count {
            let address = format!("host=127.0.0.1 port={} user={USER}", self.port);
            let (client, connection) = tokio_postgres::connect(&address, NoTls).await?;
            let mut exchange = JoinSet::new();
            exchange.spawn(connection);
            client.batch_execute(SCHEMA).await?;
            let put = "insert into rows values ($1, $2) on conflict (key) do update set value = excluded.value";
            clients.push(Client {
                put: client.prepare(put).await?,
                get: client.prepare("select value from rows where key = $1").await?,
                connection: Arc::new(client),
                _exchange: Arc::new(exchange),
            });
        }
        Ok(clients)
    }

    fn supports(&self, _: Workload) -> bool {
        true
    }
}

impl load::Client for Client {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        self.connection.execute(&self.put, &[&key.as_bytes(), &value]).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        Ok(self.connection.query_opt(&self.get, &[&key.as_bytes()]).await?.is_some())
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        let (keys, values): (Vec<_>, Vec<_>) =
            rows.into_iter().map(|(key, value)| (key.into_bytes(), value)).unzip();
        for insert in [
            "insert into rows select key, convert_to(value, 'UTF8') from unnest($1::bytea[], $2::text[]) as r (key, value)
             on conflict do nothing",
            "insert into numbers select key, value::numeric from unnest($1::bytea[], $2::text[]) as r (key, value)",
        ] {
            self.connection.execute(insert, &[&keys, &values]).await?;
        }
        Ok(())
    }

    async fn sum(&mut self) -> anyhow::Result<f64> {
        let row = self.connection.query_one("select sum(value)::float8 from numbers", &[]).await?;
        Ok(row.try_get(0)?)
    }
}
