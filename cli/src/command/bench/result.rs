//! The results of a load.

use super::generator::{Load, Measurement};
use super::recorder::Recorder;
use crate::args::{Global, Workload};
use crate::failure::{CONDITION, Failure, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat};
use clap::ValueEnum;
use hdrhistogram::Histogram;
use serde_json::{Value, json};

/// Percentiles in a result, for charts.
const PERCENTILES: [f64; 13] =
    [0.0, 25.0, 50.0, 75.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.9, 99.95, 99.99, 100.0];
/// Largest part of the latency p99 that delays of the load generator may be.
const DELAYS_PART: f64 = 0.25;
/// Delays up to this many microseconds are always accepted: timers are no more precise.
const DELAYS_MIN_US: u64 = 5000;

/// The name of a workload on the command line.
pub fn name(workload: Workload) -> String {
    workload.to_possible_value().map_or_else(String::new, |v| v.get_name().to_owned())
}

/// Fails if no operation succeeded, or if every read was a miss.
pub fn check_success(recorder: &Recorder) -> Result<(), Failure> {
    let ops = recorder.responses.len();
    if ops == 0 {
        let why = recorder.errors.iter().map(|(kind, count)| format!("{count} {kind}"));
        let why = why.collect::<Vec<_>>().join(", ");
        let most = recorder.codes.iter().max_by_key(|(_, count)| **count);
        let code = most.map_or(UNEXPECTED, |(code, _)| *code);
        return Err(Failure::new(code, format!("no operation succeeded; errors: {why}")));
    }
    if recorder.misses == ops {
        let why = "none of the keys that were read exists: omit --no-load, or give the --prefix and --keys \
                   that the keys were written with";
        return Err(Failure::new(NOT_FOUND, why));
    }
    Ok(())
}

/// Fails if a large part of the latencies are delays of the load generator itself.
pub fn check_delays(recorder: &Recorder) -> Result<(), Failure> {
    let [delay, response] =
        [&recorder.delays, &recorder.responses].map(|all| all.value_at_quantile(0.99));
    if delay <= DELAYS_MIN_US || (delay as f64) <= response as f64 * DELAYS_PART {
        return Ok(());
    }
    let [delay, response] = [delay, response].map(|us| us as f64 / 1000.0);
    let why = format!(
        "this machine is too slow for the load: it began operations up to {delay:.1} ms late (p99), and their latency \
         is {response:.1} ms (p99). Use a lower --rate, or another machine; --accept-delays prints the results anyway"
    );
    Err(Failure::new(CONDITION, why))
}

pub fn quantiles(latencies: &Histogram<u64>) -> Value {
    let at = |quantile| latencies.value_at_quantile(quantile);
    json!({
        "p50": at(0.5), "p90": at(0.9), "p99": at(0.99), "p999": at(0.999),
        "mean": latencies.mean().round() as u64, "max": latencies.max(),
    })
}

/// The numbers of a measurement.
pub fn numbers(load: &Load, measured: &Measurement) -> Value {
    numbers_of(&name(load.workload), load.options.clients, load.rate, measured)
}

/// Like [`numbers`] for a load of any name.
pub fn numbers_of(name: &str, clients: usize, rate: Option<f64>, measured: &Measurement) -> Value {
    let Measurement { recorder, elapsed, timeline } = measured;
    let percentiles = PERCENTILES.map(|p| json!([p, recorder.responses.value_at_percentile(p)]));
    let mut numbers = json!({
        "workload": name,
        "clients": clients,
        "rate": rate,
        "seconds": elapsed.as_secs_f64(),
        "ops": recorder.responses.len(),
        "ops_per_s": measured.rate(),
        "errors": recorder.errors.values().sum::<u64>(),
        "errors_by_kind": recorder.errors,
        "misses": recorder.misses,
        "never_begun": recorder.never_begun,
        "latency_us": quantiles(&recorder.responses),
        "percentiles_us": percentiles,
        "timeline": timeline,
    });
    if rate.is_some() {
        numbers["service_us"] = quantiles(&recorder.services);
        numbers["generator_delay_us"] = quantiles(&recorder.delays);
    }
    numbers
}

/// Prints the results. Fails if there are none.
pub fn print(
    global: &Global,
    load: &Load,
    measured: &Measurement,
    environment: &Value,
) -> Result<(), Failure> {
    check_success(&measured.recorder)?;
    if global.format() == OutputFormat::Json {
        let mut numbers = numbers(load, measured);
        numbers["environment"] = environment.clone();
        return output::json(&numbers);
    }
    print_text(&name(load.workload), load.options.clients, load.rate, measured)
}

pub fn print_latencies(what: &str, latencies: &Histogram<u64>) -> Result<(), Failure> {
    let ms = |quantile| latencies.value_at_quantile(quantile) as f64 / 1000.0;
    let max = latencies.max() as f64 / 1000.0;
    output::line(&format!(
        "{what} ms: p50 {:.2}  p90 {:.2}  p99 {:.2}  p99.9 {:.2}  max {max:.2}",
        ms(0.5),
        ms(0.9),
        ms(0.99),
        ms(0.999)
    ))
}

/// Prints the rate, the latencies and the errors as text.
pub fn print_text(
    name: &str,
    clients: usize,
    rate: Option<f64>,
    measured: &Measurement,
) -> Result<(), Failure> {
    let recorder = &measured.recorder;
    output::line(&format!("{name}: {:.0} ops/s with {clients} clients", measured.rate()))?;
    print_latencies("latency", &recorder.responses)?;
    if rate.is_some() {
        print_latencies("without waiting for a free client", &recorder.services)?;
    }
    if recorder.misses > 0 {
        output::line(&format!("misses: {} reads of keys that do not exist", recorder.misses))?;
    }
    if recorder.never_begun > 0 {
        output::line(&format!(
            "never started: {} operations; the cluster is too slow for this rate",
            recorder.never_begun
        ))?;
    }
    for (kind, count) in &recorder.errors {
        output::line(&format!("errors: {count} {kind}"))?;
    }
    Ok(())
}
