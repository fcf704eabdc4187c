//! Isotherm through unary calls of `isotherm.v1`, as programs in other languages use it.

use crate::isotherm::{Isotherm, Layout};
use crate::load::Workload;
use crate::servers::Servers;
use crate::system::System;
use crate::{grpc, load};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{GetRequest, PutRequest};
use std::sync::Arc;
use tonic::transport::Channel;

/// A second way into a running cluster.
pub struct Unary {
    layout: Layout,
    name: &'static str,
    servers: Arc<Servers>,
    addresses: Vec<String>,
}

impl Unary {
    pub fn new(name: &'static str, cluster: &Isotherm) -> Self {
        let servers = Arc::clone(&cluster.servers);
        Self { layout: cluster.layout, name, servers, addresses: cluster.node_urls() }
    }
}

impl System for Unary {
    type Client = KvClient<Channel>;
    const NAME: &'static str = "Isotherm, unary";
    const PROMISE: &'static str = "the same cluster through unary calls of isotherm.v1, spread over all nodes with the same \
         connections as for etcd; a node serves the ranges that it leads, and forwards other calls in batches";
    const HAS_OWN_SERVERS: bool = false;

    fn label(&self) -> &'static str {
        self.name
    }

    fn servers(&self) -> &Servers {
        &self.servers
    }

    fn supports(&self, workload: Workload) -> bool {
        match self.layout {
            Layout::Default => workload != Workload::Sum,
            Layout::Spread => workload == Workload::Put,
        }
    }

    async fn connect(&self, count: usize, round: usize) -> anyhow::Result<Vec<Self::Client>> {
        let channels = grpc::channels(&self.addresses, count, round).await?;
        Ok(channels.into_iter().map(KvClient::new).collect())
    }
}

impl load::Client for KvClient<Channel> {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        let row = PutRequest {
            key: key.to_owned().into(),
            value: value.to_vec().into(),
            ..PutRequest::default()
        };
        Self::put(self, row).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        let request = GetRequest { key: key.to_owned().into(), ..GetRequest::default() };
        Ok(Self::get(self, request).await?.into_inner().found)
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        for (key, value) in rows {
            let row = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
            Self::put(self, row).await?;
        }
        Ok(())
    }
}
