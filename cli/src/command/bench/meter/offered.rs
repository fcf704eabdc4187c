//! `--rates`: events that are offered whatever has been answered.

use super::report;
use super::tables::Tables;
use crate::args::{Global, Meter};
use crate::command::bench::environment::environment;
use crate::command::client;
use crate::command::signals::stop_signal;
use crate::failure::{Failure, INTERRUPTED};
use crate::output::{self, OutputFormat};
use isotherm_loadgen::{Interval, Links, Metering, Offer, Patience};
use isotherm_sample_events::Ledger;
use std::sync::Arc;

pub async fn run(global: &Global, args: Meter) -> Result<(), Failure> {
    let (client, stop, format) = (client(global)?, stop_signal()?, global.format());
    let tables = Tables::new(client.clone(), &args);
    let prepare = async {
        let links = match args.rust_client {
            true => Links::rust(&global.meta, args.clients, args.deadline).await?,
            false => Links::grpc(&client, args.clients, args.deadline).await?,
        };
        Ok::<_, Failure>((links, tables.open(&args).await?, environment(&client).await))
    };
    let Some(prepared) = stop.run_until_cancelled(prepare).await else {
        return Err(Failure::new(INTERRUPTED, "interrupted before the measurement"));
    };
    let (links, opening, environment) = prepared?;
    let events = Arc::new(Metering::new(
        tables.recipe.clone(),
        links,
        args.mix(),
        args.seed,
        Ledger::new(opening),
    ));
    let offer = Offer {
        steps: args.rates.clone(),
        patience: Patience { deadline: args.deadline, tries: args.tries },
        report_seconds: args.report_seconds.unwrap_or(1),
    };
    let seconds = offer.seconds();
    let mut print = |interval: &Interval| match format {
        OutputFormat::Json => output::stderr_line(&interval.to_json().to_string()),
        _ => output::stderr_line(&format!("until {} s: {interval}", interval.seconds.end)),
    };
    output::stderr_line(report::SENDING);
    let total = offer.run(events.clone(), &stop, &mut print).await;
    output::stderr_line(report::CHECKING);
    let (at, stored) = tables.usages().await?;
    let answers = events.settle(&client, at).await?.check(&stored).map_err(report::disagreement)?;
    report::print_offered(global, &args, &total, answers, &stored, environment)?;
    if stop.is_cancelled() {
        let why = format!("interrupted after {} of {seconds} s", total.seconds.end);
        return Err(Failure::new(INTERRUPTED, why));
    }
    match total.last_error.filter(|_| total.succeeded == 0) {
        Some(error) => {
            let why = format!("no operation succeeded; the last error: {error}");
            Err(Failure::new(Failure::from(error).code, why))
        }
        None => Ok(()),
    }
}
