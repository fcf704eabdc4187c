//! `bench sweep`: latency against throughput.
//!
//! A closed loop finds the capacity. Then open loops run at equal steps up to it. The knee is the rate with the largest
//! *power*, throughput divided by mean latency (Kleinrock, Power and Deterministic Rules of Thumb, 1979): below it more
//! load costs little latency, and beyond it much.

use super::environment::environment;
use super::generator::{Generator, Load, Measurement};
use super::result::{check_success, name, numbers};
use crate::args::{Global, Sweep};
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use serde_json::{Value, json};

pub async fn run(global: &Global, sweep: Sweep) -> Result<(), Failure> {
    let Sweep { workload, steps, options } = sweep;
    let mut load = Load { workload, rate: None, options };
    let generator = Generator::new(global, &load).await?;
    let mut measured: Vec<(Value, f64)> = Vec::new();
    let mut capacity = 0.0;
    for step in 0..=steps {
        load.rate = (step > 0).then(|| capacity * f64::from(step) / f64::from(steps));
        let measurement = generator.run(load.clone()).await;
        generator.check_interruption(&measurement, &load)?;
        check_success(&measurement.recorder)?;
        if step == 0 {
            capacity = measurement.rate();
        } else {
            measured.push((numbers(&load, &measurement), power(&measurement)));
        }
    }
    let knee = knee(&measured);
    let steps: Vec<Value> = measured.into_iter().map(|(numbers, _)| numbers).collect();
    if global.format() == OutputFormat::Json {
        return output::json(&json!({
            "workload": name(workload),
            "clients": load.options.clients,
            "capacity_per_s": capacity,
            "knee_per_s": steps[knee]["rate"],
            "steps": steps,
            "environment": environment(&generator.client).await,
        }));
    }
    let ms = |value: &Value| format!("{:.2}", value.as_f64().unwrap_or_default() / 1000.0);
    let whole = |value: &Value| format!("{:.0}", value.as_f64().unwrap_or_default());
    let rows = steps.iter().enumerate().map(|(at, numbers)| {
        let latency = &numbers["latency_us"];
        vec![
            whole(&numbers["rate"]),
            whole(&numbers["ops_per_s"]),
            ms(&latency["p50"]),
            ms(&latency["p99"]),
            whole(&numbers["never_begun"]),
            if at == knee { "← best ratio of throughput to latency" } else { "" }.to_owned(),
        ]
    });
    let header = ["RATE/S", "OPS/S", "P50 MS", "P99 MS", "NEVER STARTED", ""];
    output::table(&header, rows.collect())?;
    output::line(&format!("capacity: {capacity:.0} ops/s with {} clients", load.options.clients))
}

fn power(measurement: &Measurement) -> f64 {
    measurement.rate() / measurement.recorder.responses.mean()
}

/// The position of the measurement with the largest power.
fn knee(measured: &[(Value, f64)]) -> usize {
    let powers = measured.iter().map(|(_, power)| *power).enumerate();
    powers.max_by(|(_, a), (_, b)| a.total_cmp(b)).map_or(0, |(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knee_is_where_throughput_per_latency_is_largest() {
        let measured = [100.0 / 1.0, 200.0 / 1.2, 300.0 / 5.0].map(|power| (json!({}), power));
        assert_eq!(knee(&measured), 1);
    }
}
