//! A real Redis on loopback, which ends with the test.

use crate::common::eventually;
use crate::common::operated::PATIENCE;
use isotherm_net::Credentials;
use isotherm_testkit::redis::RedisClient;
use isotherm_testkit::{PortBlock, Spawner, skip};
use isotherm_types::limits::VALUE_BYTES_MAX;
use std::fs;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

pub struct Reference {
    pub address: SocketAddr,
    process: Child,
    _held: (Spawner, PortBlock, TempDir),
}

impl Reference {
    /// Skips the test without Redis 7.0: other versions have other error texts.
    pub async fn start() -> Option<Self> {
        Self::start_with("").await
    }

    /// As [`Self::start`], with the words of `flags` as further arguments.
    pub async fn start_with(flags: &str) -> Option<Self> {
        let version = match Command::new("redis-server").arg("--version").output() {
            Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
            Err(error) => error.to_string(),
        };
        if !version.contains(" v=7.0.") {
            skip(&format!(
                "it needs redis-server 7.0, which `make test` installs on Debian 12: {version}"
            ));
            return None;
        }
        let (mut ports, dir) = (PortBlock::take().unwrap(), tempfile::tempdir().unwrap());
        let (address, log) = (ports.next_address().unwrap(), dir.path().join("log"));
        let mut command = Command::new("redis-server");
        command.current_dir(dir.path()).stdin(Stdio::null());
        command.args(["--bind", "127.0.0.1", "--save", "", "--logfile", "log"]);
        command.arg("--port").arg(address.port().to_string()).args(flags.split_whitespace());
        // Strings get the limit of Isotherm, and hashes keep the encoding that HSCAN returns as one page.
        for limit in ["--proto-max-bulk-len", "--hash-max-listpack-value"] {
            command.arg(limit).arg(VALUE_BYTES_MAX.to_string());
        }
        let spawner = Spawner::start().unwrap();
        let process = spawner.spawn(command).unwrap();
        let reference = Self { address, process, _held: (spawner, ports, dir) };
        // The test flushes the server, so its own log must show that it has the port.
        eventually(PATIENCE, || {
            let text = fs::read_to_string(&log).unwrap_or_default();
            std::future::ready(if text.contains("Ready to accept") { Ok(()) } else { Err(text) })
        })
        .await;
        Some(reference)
    }

    pub async fn connect(&self) -> RedisClient {
        RedisClient::connect_as(self.address, &Credentials::plain()).await.unwrap()
    }
}

impl Drop for Reference {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
