//! Pipelines that set new keys in several ranges, while other clients read those keys. The value of a key is the key.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use serde_json::{Value, json};

use super::client::{Completion, WorkloadClient};
use super::keys::spread;
use crate::history::Function;
use crate::target::{OpError, Target};

/// The key of all events of this workload.
pub(crate) const PIPELINES: &str = "pipelines";
/// Keys of a pipeline.
const KEYS: u64 = 4;
/// Reads in a row, so that some meet a pipeline in progress even at a low rate.
const READS: usize = 3;
/// Keys of one final read: those of whole pipelines.
const FINAL_KEYS: usize = 25 * KEYS as usize;

#[derive(Debug, Default)]
pub(super) struct Pipelines {
    next: AtomicU64,
}

impl Pipelines {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        if !client.is_reader() {
            return write(client, &keys_of(self.next.fetch_add(1, Ordering::Relaxed))).await;
        }
        for _ in 0..READS {
            let recent = self.next.load(Ordering::Relaxed).saturating_sub(client.rng.u64(1..=3));
            let mut keys = keys_of(recent);
            // A pipeline of reads is no snapshot, but one that begins with the last write must see the earlier ones.
            keys.reverse();
            let is_pipelined = client.rng.bool();
            if !read(client, &keys, is_pipelined).await {
                break;
            }
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        let all: Vec<String> = (0..self.next.load(Ordering::Relaxed)).flat_map(keys_of).collect();
        for keys in all.chunks(FINAL_KEYS) {
            while !read(client, keys, false).await {
                if Instant::now() >= deadline {
                    return Err("the final read of the pipelines does not succeed".to_owned());
                }
                client.pause_before_retry().await;
            }
        }
        Ok(())
    }
}

fn keys_of(pipeline: u64) -> Vec<String> {
    (0..KEYS).map(|n| spread("pipeline", pipeline * KEYS + n)).collect()
}

async fn write<T: Target>(client: &mut WorkloadClient<T>, keys: &[String]) {
    let (mut steps, mut input) = (Vec::new(), Vec::new());
    for key in keys {
        steps.push((key.clone(), Some(key.clone())));
        input.push(json!(["set", key]));
        // Without reads between them, a node would commit all writes together.
        if client.rng.bool() {
            let other = &keys[client.rng.usize(..keys.len())];
            steps.push((other.clone(), None));
            input.push(json!(["get", other]));
        }
    }
    let target = client.target.clone();
    let work = async {
        let results = target.pipeline(&steps).await;
        completion(&steps, &results)
    };
    client.perform(Function::Pipeline, PIPELINES, Value::Array(input), work).await;
}

/// A pipeline is `ok` if any of its writes is, and `fail` if all of them are.
fn completion(
    steps: &[(String, Option<String>)],
    results: &[Result<Option<String>, OpError>],
) -> Result<Completion, OpError> {
    let writes = steps.iter().zip(results).filter(|(step, _)| step.1.is_some());
    let best = writes.map(|(_, result)| result).min_by_key(|result| match result {
        Ok(_) => 0,
        Err(OpError::Unknown(_)) => 1,
        Err(_) => 2,
    });
    if let Some(Err(error)) = best {
        return Err(error.clone());
    }
    let ends = results.iter().map(|result| match result {
        Ok(value) => json!(["ok", value]),
        Err(OpError::Unknown(why)) => json!(["info", why]),
        Err(error) => json!(["fail", error.to_string()]),
    });
    Ok(Completion { result: Some(Value::Array(ends.collect())), ..Completion::default() })
}

async fn read<T: Target>(
    client: &mut WorkloadClient<T>,
    keys: &[String],
    is_pipelined: bool,
) -> bool {
    let target = client.target.clone();
    let steps: Vec<(String, Option<String>)> = keys.iter().map(|key| (key.clone(), None)).collect();
    let work = async {
        let values: Result<Vec<Option<String>>, OpError> = if is_pipelined {
            target.pipeline(&steps).await.into_iter().collect()
        } else {
            target.get_all(keys).await
        };
        values.map(|values| Completion::value(json!(values)))
    };
    client.perform(Function::Scan, PIPELINES, json!(keys), work).await.is_some()
}
