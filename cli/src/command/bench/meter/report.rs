//! The output of `bench meter`.

use crate::args::{Global, Meter};
use crate::command::bench::generator::Measurement;
use crate::command::bench::recorder::Recorder;
use crate::command::bench::result;
use crate::failure::Failure;
use crate::output::{self, Format};
use isotherm_metering::{Answers, Usages};
use serde_json::{Value, json};

const NAME: &str = "meter";

/// The deliveries that have ended between two seconds of the measurement.
pub fn print_interval(format: Format, from: u64, until: u64, recorder: &Recorder) {
    let rate = recorder.responses.len() as f64 / (until - from) as f64;
    let errors: u64 = recorder.errors.values().sum();
    let line = if format == Format::Json {
        let latency = result::quantiles(&recorder.responses);
        json!({"until_s": until, "ops_per_s": rate, "errors": errors, "latency_us": latency})
            .to_string()
    } else {
        let [p50, p99] =
            [0.5, 0.99].map(|at| recorder.responses.value_at_quantile(at) as f64 / 1000.0);
        format!(
            "until {until} s: {rate:.0} ops/s, {errors} errors, latency ms: p50 {p50:.2}  p99 {p99:.2}"
        )
    };
    output::stderr_line(&line);
}

pub fn print(
    global: &Global,
    args: &Meter,
    measured: &Measurement,
    totals: Option<&Recorder>,
    Answers { counted, refused, duplicates }: Answers,
    stored: &Usages,
    environment: Value,
) -> Result<(), Failure> {
    let events: i64 = stored.values().map(|usage| usage.counted + usage.refused).sum();
    let units: i64 = stored.values().map(|usage| usage.units).sum();
    if global.format() == Format::Json {
        let mut numbers = result::numbers_of(NAME, args.clients, args.rate, measured);
        numbers["environment"] = environment;
        numbers["customers"] = json!(args.customers);
        numbers["counted"] = json!(counted);
        numbers["refused"] = json!(refused);
        numbers["duplicates"] = json!(duplicates);
        numbers["verified"] = json!({"events": events, "units": units});
        if let Some(totals) = totals {
            numbers["dashboard"] = json!({
                "ops": totals.responses.len(),
                "errors": totals.errors.values().sum::<u64>(),
                "errors_by_kind": totals.errors,
                "latency_us": result::quantiles(&totals.services),
            });
        }
        return output::json(&numbers);
    }
    result::print_text(NAME, args.clients, args.rate, measured)?;
    output::line(&format!(
        "events: {counted} counted, {refused} refused, {duplicates} duplicates"
    ))?;
    if let Some(totals) = totals {
        let what = format!("dashboard: {} totals, latency", totals.services.len());
        result::print_latencies(&what, &totals.services)?;
        for (kind, count) in &totals.errors {
            output::line(&format!("errors of the dashboard: {count} {kind}"))?;
        }
    }
    output::line(&format!(
        "verified: {events} stored events agree with the counters and the acknowledgements"
    ))
}
