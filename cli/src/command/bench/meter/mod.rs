//! `bench meter`: usage events as transactions by key, as programs without the Rust client send them.
//!
//! | module | contents |
//! |---|---|
//! | `tables` | the preparation of counters and events, and the queries of them |
//! | `clients` | the clients that send events, and the dashboard |
//! | `offered` | `--rates`: events that are offered whatever has been answered |
//! | `report` | the output |

mod clients;
mod offered;
mod report;
mod tables;

use super::environment::environment;
use super::result;
use super::unary::Unary;
use crate::args::{Global, Meter};
use crate::command::client;
use crate::command::signals::stop_signal;
use crate::failure::{Failure, INTERRUPTED};
use crate::output;
use clients::Clients;
use isotherm_loadgen::RequestIds;
use isotherm_sample_events::Ledger;
use tables::Tables;

pub async fn run(global: &Global, args: Meter) -> Result<(), Failure> {
    if !args.rates.is_empty() {
        return offered::run(global, args).await;
    }
    let (client, stop) = (client(global)?, stop_signal()?);
    let tables = Tables::new(client.clone(), &args);
    let prepare = async {
        let unary = Unary::connect(&client).await?;
        let ids = RequestIds::start(&client).await?;
        Ok::<_, Failure>((unary, ids, tables.open(&args).await?, environment(&client).await))
    };
    let Some(prepared) = stop.run_until_cancelled(prepare).await else {
        return Err(Failure::new(INTERRUPTED, "interrupted before the measurement"));
    };
    let (unary, ids, opening, environment) = prepared?;
    let clients = Clients::new(args, tables, unary, ids, Ledger::new(opening), stop.clone());
    let args = &clients.args;
    output::stderr_line(report::SENDING);
    let (measured, totals, sources) = clients.measure(global.format()).await;
    output::stderr_line(report::CHECKING);
    if !(stop.is_cancelled() && measured.recorder.responses.is_empty()) {
        result::check_success(&measured.recorder)?;
        clients.settle(sources, client.timeout()).await?;
        let (_, stored) = clients.tables.usages().await?;
        let answers = clients.ledger().check(&stored).map_err(report::disagreement)?;
        if !args.accept_delays {
            result::check_delays(&measured.recorder)?;
        }
        report::print(global, args, &measured, totals.as_ref(), answers, &stored, environment)?;
    }
    if stop.is_cancelled() {
        let (elapsed, seconds) = (measured.elapsed.as_secs_f64(), args.seconds);
        return Err(Failure::new(
            INTERRUPTED,
            format!("interrupted after {elapsed:.1} of {seconds} s"),
        ));
    }
    Ok(())
}
