//! `node can-stop` and `healthcheck --can-stop`: the gate of rolling restarts.

use super::healthcheck;
use super::wait::Wait;
use crate::args::Global;
use crate::failure::{Failure, UNHEALTHY, UNREACHABLE};
use crate::output::{self, OutputFormat};
use isotherm_client::Client;
use isotherm_types::NodeId;
use serde_json::json;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(300);
/// Longer than a process waits for the meta service.
const HTTP_TIMEOUT: Duration = Duration::from_secs(8);

/// Asks the meta service about a node.
pub async fn node(
    global: &Global,
    client: &Client,
    id: NodeId,
    wait: bool,
    reserves: bool,
) -> Result<(), Failure> {
    let ask = async || match reserves {
        true => Ok(client.admin().reserve_stop(id).await?),
        false => Ok(client.admin().stop_obstacle(id).await?),
    };
    let obstacle = last_obstacle(global, wait, ask).await?;
    match global.format() {
        OutputFormat::Json => output::json(
            &json!({"node": id.get(), "can_stop": obstacle.is_none(), "reason": obstacle}),
        )?,
        OutputFormat::Table if obstacle.is_none() => output::line(&format!("node {id} can stop"))?,
        OutputFormat::Table => {}
    }
    obstacle.map_or(Ok(()), |why| Err(Failure::new(UNHEALTHY, why)))
}

/// Asks the node or member whose HTTP server listens at `address`.
pub async fn process(global: &Global, address: &str, wait: bool) -> Result<(), Failure> {
    let limit = HTTP_TIMEOUT.min(global.timeout());
    let ask = async || match healthcheck::check(address, "/can-stop?reserve=true", limit).await {
        Ok((true, _)) => Ok(None),
        Ok((false, why)) if why.trim().is_empty() => {
            Err(Failure::new(UNHEALTHY, format!("{address} has no such check: upgrade it first")))
        }
        Ok((false, why)) if why == healthcheck::NOT_HTTP => Err(Failure::new(UNREACHABLE, why)),
        Ok((false, why)) => Ok(Some(why.trim().to_owned())),
        Err(error) => Err(Failure::new(UNREACHABLE, format!("{address}: {error}"))),
    };
    match last_obstacle(global, wait, ask).await? {
        None => output::line("ok"),
        Some(why) => Err(Failure::new(UNHEALTHY, why)),
    }
}

/// Asks once, or with `waits` until there is no obstacle or `--timeout` has passed.
async fn last_obstacle(
    global: &Global,
    waits: bool,
    ask: impl AsyncFn() -> Result<Option<String>, Failure>,
) -> Result<Option<String>, Failure> {
    let mut wait = Wait::new(global);
    let mut obstacle = ask().await?;
    while let Some(why) = obstacle.clone().filter(|_| waits) {
        wait.report(why);
        let next = async {
            tokio::time::sleep(POLL).await;
            Ok::<_, Failure>(ask().await)
        };
        // At the end of the time the last answer stands.
        let Ok(answer) = wait.step(next).await else { break };
        obstacle = answer?;
    }
    Ok(obstacle)
}
