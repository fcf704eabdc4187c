//! etcd: three members.

use crate::load::Workload;
use crate::servers::Servers;
use crate::system::System;
use crate::{grpc, load};
use api::kv_client::KvClient;
use api::lease_client::LeaseClient;
use api::{LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tonic::transport::Channel;

#[allow(missing_docs)]
mod api {
    tonic::include_proto!("etcdserverpb");
}

/// Longer than the 100 ms between two commits of etcd's database.
const COMMIT_WAIT: Duration = Duration::from_millis(200);
/// Longer than a comparison, so that no lease expires during it.
const LEASE_SECONDS: i64 = 86_400;
const MEMBERS: u16 = 3;
const RESPONSE_BYTES_MAX: usize = 2 << 30;

pub struct Etcd {
    servers: Servers,
    addresses: Vec<String>,
}

impl Etcd {
    pub fn start(dir: &Path, port: u16) -> anyhow::Result<Self> {
        let address = |port| format!("http://127.0.0.1:{port}");
        let peer = |member| address(port + MEMBERS + member);
        let members: Vec<_> = (0..MEMBERS).map(|m| format!("m{m}={}", peer(m))).collect();
        let servers = Servers::new(dir);
        for member in 0..MEMBERS {
            let (clients, peers) = (address(port + member), peer(member));
            let mut etcd = Command::new("etcd");
            etcd.arg("--data-dir").arg(dir.join(member.to_string()));
            etcd.args(["--name", &format!("m{member}"), "--quota-backend-bytes", "8589934592"]);
            etcd.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
            etcd.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
            servers.start(etcd.args(["--initial-cluster", &members.join(",")]))?;
        }
        let addresses = (0..MEMBERS).map(|member| address(port + member)).collect();
        Ok(Self { servers, addresses })
    }
}

impl System for Etcd {
    type Client = KvClient<Channel>;
    const NAME: &'static str = "etcd";
    const PROMISE: &'static str = "three members; a write is synced by a majority; reads are linearizable, confirmed by \
         a quorum; for a sum the client reads all rows and adds them up";

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, count: usize, round: usize) -> anyhow::Result<Vec<Self::Client>> {
        let channels = grpc::channels(&self.addresses, count, round).await?;
        let clients = channels.into_iter().map(KvClient::new);
        Ok(clients.map(|client| client.max_decoding_message_size(RESPONSE_BYTES_MAX)).collect())
    }

    /// Makes every member drop its buffer of uncommitted rows.
    ///
    /// etcd 3.4 copies that buffer for each read, with its unused slots (`ConcurrentReadTx`), and the buffer keeps the
    /// size of the largest burst of writes: about half a megabyte after the rows were written. It is dropped only by a
    /// commit without a row, such as that of a new lease.
    async fn prepare(&self) -> anyhow::Result<()> {
        let mut leases = LeaseClient::connect(self.addresses[0].clone()).await?;
        tokio::time::sleep(COMMIT_WAIT).await;
        leases.lease_grant(LeaseGrantRequest { ttl: LEASE_SECONDS }).await?;
        tokio::time::sleep(COMMIT_WAIT).await;
        Ok(())
    }

    fn supports(&self, _: Workload) -> bool {
        true
    }
}

impl load::Client for KvClient<Channel> {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        let row = PutRequest { key: key.to_owned().into(), value: value.to_vec().into() };
        Self::put(self, row).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        let key = key.to_owned().into();
        let found = self.range(RangeRequest { key, ..RangeRequest::default() }).await?;
        Ok(!found.into_inner().kvs.is_empty())
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        let put = |(key, value): (String, String)| {
            let put = PutRequest { key: key.into(), value: value.into() };
            RequestOp { request: Some(request_op::Request::RequestPut(put)) }
        };
        let success = rows.into_iter().map(put).collect();
        self.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
        Ok(())
    }

    /// Reads all rows in one response: pages would be far slower, because etcd counts the whole rest of the span for
    /// each page.
    async fn sum(&mut self) -> anyhow::Result<f64> {
        // A zero byte as both bounds selects all keys.
        let all = RangeRequest { key: vec![0].into(), range_end: vec![0].into() };
        let mut hundredths = 0;
        for row in self.range(all).await?.into_inner().kvs {
            let number = std::str::from_utf8(&row.value)?.parse::<f64>()?;
            hundredths += (number * 100.0).round() as i64;
        }
        Ok(hundredths as f64 / 100.0)
    }
}
