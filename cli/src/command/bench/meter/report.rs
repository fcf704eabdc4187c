//! The output of `bench meter`.

use crate::args::{Global, Meter};
use crate::command::bench::generator::Measurement;
use crate::command::bench::recorder::Recorder;
use crate::command::bench::result;
use crate::failure::{Failure, UNEXPECTED};
use crate::output::{self, OutputFormat};
use isotherm_loadgen::Interval;
use isotherm_sample_events::{Answers, Usages};
use serde_json::{Value, json};

const NAME: &str = "meter";
/// The benchmark harness counts CPU time and packets between these two lines.
pub const SENDING: &str = "sending events";
pub const CHECKING: &str = "checking the counters and events";

pub fn disagreement(wrong: String) -> Failure {
    let why = format!("{wrong}; unless another client wrote to the prefix, this is a bug");
    Failure::new(UNEXPECTED, why)
}

/// The deliveries that have ended between two seconds of the measurement.
pub fn print_interval(format: OutputFormat, from: u64, until: u64, recorder: &Recorder) {
    let rate = recorder.responses.len() as f64 / (until - from) as f64;
    let errors: u64 = recorder.errors.values().sum();
    let line = if format == OutputFormat::Json {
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
    answers: Answers,
    stored: &Usages,
    environment: Value,
) -> Result<(), Failure> {
    if global.format() == OutputFormat::Json {
        let mut numbers = result::numbers_of(NAME, args.clients, args.rate, measured);
        numbers["environment"] = environment;
        add_events(&mut numbers, args, answers, stored);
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
    print_answers(answers)?;
    if let Some(totals) = totals {
        let what = format!("dashboard: {} totals, latency", totals.services.len());
        result::print_latencies(&what, &totals.services)?;
        for (kind, count) in &totals.errors {
            output::line(&format!("errors of the dashboard: {count} {kind}"))?;
        }
    }
    print_verified(stored)
}

/// The result of `--rates`.
pub fn print_offered(
    global: &Global,
    args: &Meter,
    total: &Interval,
    answers: Answers,
    stored: &Usages,
    environment: Value,
) -> Result<(), Failure> {
    if global.format() == OutputFormat::Json {
        let mut numbers = total.to_json();
        numbers["workload"] = json!(NAME);
        numbers["clients"] = json!(args.clients);
        numbers["environment"] = environment;
        add_events(&mut numbers, args, answers, stored);
        return output::json(&numbers);
    }
    output::line(&format!("{NAME}: {total}"))?;
    if let Some(error) = &total.last_error {
        output::line(&format!("last error: {error}"))?;
    }
    print_answers(answers)?;
    print_verified(stored)
}

fn count_events(stored: &Usages) -> i64 {
    stored.values().map(|usage| usage.counted + usage.refused).sum()
}

fn add_events(numbers: &mut Value, args: &Meter, answers: Answers, stored: &Usages) {
    let units: i64 = stored.values().map(|usage| usage.units).sum();
    numbers["customers"] = json!(args.customers);
    numbers["counted"] = json!(answers.counted);
    numbers["refused"] = json!(answers.refused);
    numbers["duplicates"] = json!(answers.duplicates);
    numbers["verified"] = json!({"events": count_events(stored), "units": units});
}

fn print_answers(Answers { counted, refused, duplicates }: Answers) -> Result<(), Failure> {
    output::line(&format!("events: {counted} counted, {refused} refused, {duplicates} duplicates"))
}

fn print_verified(stored: &Usages) -> Result<(), Failure> {
    let events = count_events(stored);
    output::line(&format!(
        "verified: {events} stored events agree with the counters and the acknowledgements"
    ))
}
