//! All workloads of the Redis port on the same connections, each with keys of its own.

use std::time::Instant;

use super::client::WorkloadClient;
use super::counter::Counter;
use super::pipeline::Pipelines;
use super::register::Register;
use super::spread_bank::SpreadBank;
use crate::target::Target;

#[derive(Debug, Default)]
pub(super) struct Redis {
    register: Register,
    counter: Counter,
    bank: SpreadBank,
    pipelines: Pipelines,
}

impl Redis {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        match client.rng.u8(0..7) {
            0..2 => self.register.step(client).await,
            2..4 => self.counter.step(client).await,
            4..6 => self.bank.step(client).await,
            _ => self.pipelines.step(client).await,
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        self.register.finish(client, deadline).await?;
        self.counter.finish(client, deadline).await?;
        self.bank.finish(client, deadline).await?;
        self.pipelines.finish(client, deadline).await
    }
}
