//! The writes and the watches of both systems.

use anyhow::{Context, ensure};
use etcd::watch_client::WatchClient;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use isotherm_client::{Bytes, Client, ClientOptions, Write};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_client::KvClient;
use tonic::transport::{Channel, Endpoint};

#[allow(missing_docs)]
mod etcd {
    tonic::include_proto!("etcdserverpb");
}

/// As in `compare`.
const CLIENTS_PER_CONNECTION: usize = 32;
const RESPONSE_BYTES_MAX: usize = 2 << 30;

/// The values of each message of a watch.
pub type Values = BoxStream<'static, anyhow::Result<Vec<Bytes>>>;

/// A writer, which has the usual client of its system.
#[derive(Clone)]
pub enum Writer {
    Isotherm(Client),
    Etcd(etcd::kv_client::KvClient<Channel>),
}

impl Writer {
    /// Returns the timestamp or the revision.
    pub async fn put(&mut self, key: String, value: String) -> anyhow::Result<u64> {
        match self {
            Self::Isotherm(client) => Ok(client.put(key, value).await?.get()),
            Self::Etcd(client) => {
                let put =
                    client.put(etcd::PutRequest { key: key.into(), value: value.into() }).await?;
                Ok(put.into_inner().header.context("no revision")?.revision.try_into()?)
            }
        }
    }

    pub async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        let rows = rows.into_iter();
        match self {
            Self::Isotherm(client) => {
                client.write_all(rows.map(|(key, value)| Write::put(key, value)).collect()).await?;
            }
            Self::Etcd(client) => {
                let put = |(key, value): (String, String)| {
                    let put = etcd::PutRequest { key: key.into(), value: value.into() };
                    etcd::RequestOp { request: Some(etcd::request_op::Request::RequestPut(put)) }
                };
                client
                    .txn(etcd::TxnRequest {
                        success: rows.map(put).collect(),
                        ..Default::default()
                    })
                    .await?;
            }
        }
        Ok(())
    }
}

/// A running cluster.
#[derive(clap::Args)]
pub struct Store {
    /// URLs of the nodes of Isotherm, or of the members of etcd. The first one serves the watch
    #[arg(long, required = true, value_delimiter = ',')]
    servers: Vec<String>,
    /// Addresses of the meta service; without them, the servers are etcd
    #[arg(long, value_delimiter = ',')]
    meta: Vec<String>,
}

impl Store {
    async fn channel(&self, number: usize) -> anyhow::Result<Channel> {
        Ok(Endpoint::from_shared(self.servers[number % self.servers.len()].clone())?
            .connect()
            .await?)
    }

    pub async fn writers(&self, count: usize) -> anyhow::Result<Vec<Writer>> {
        if !self.meta.is_empty() {
            let client =
                Client::connect(ClientOptions { meta: self.meta.clone(), ..Default::default() })?;
            return Ok(vec![Writer::Isotherm(client); count]);
        }
        let mut connections = Vec::new();
        for number in 0..count.div_ceil(CLIENTS_PER_CONNECTION) {
            connections
                .push(Writer::Etcd(etcd::kv_client::KvClient::new(self.channel(number).await?)));
        }
        Ok(connections.iter().cycle().take(count).cloned().collect())
    }

    /// Watches all keys over gRPC, after a result of [`Writer::put`] or from now on. Returns when the watch has begun.
    pub async fn watch(&self, after: Option<u64>) -> anyhow::Result<Values> {
        let channel = self.channel(0).await?;
        let mut values = match self.meta.is_empty() {
            true => watch_etcd(channel, after).await?,
            false => watch_isotherm(channel, after).await?,
        };
        if after.is_none() {
            values.try_next().await?;
        }
        Ok(values)
    }
}

async fn watch_isotherm(channel: Channel, after: Option<u64>) -> anyhow::Result<Values> {
    let responses =
        KvClient::new(channel).watch(pb::WatchRequest { after, ..Default::default() }).await?;
    let values = |response: pb::WatchResponse| {
        response.changes.into_iter().filter_map(|change| Some(change.row?.value)).collect()
    };
    Ok(responses.into_inner().map_ok(values).err_into().boxed())
}

async fn watch_etcd(channel: Channel, after: Option<u64>) -> anyhow::Result<Values> {
    // A zero byte as both bounds selects all keys.
    let (key, range_end) = (vec![0].into(), vec![0].into());
    let start_revision = after.map_or(0, |after| after + 1).try_into()?;
    let create_request = Some(etcd::WatchCreateRequest { key, range_end, start_revision });
    let requests = stream::iter([etcd::WatchRequest { create_request }]).chain(stream::pending());
    let mut client = WatchClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
    let values = |response: etcd::WatchResponse| async move {
        ensure!(!response.canceled, "etcd has cancelled the watch");
        Ok(response.events.into_iter().filter_map(|event| Some(event.kv?.value)).collect())
    };
    Ok(client.watch(requests).await?.into_inner().err_into().and_then(values).boxed())
}
