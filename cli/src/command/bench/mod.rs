//! `bench`: the load generator.
//!
//! In a closed loop each client starts its next operation when the previous one has ended. In an open loop
//! (`--rate`) operations have scheduled start times, from which latencies are measured, so that a slow
//! response counts for the operations that it delays too (no coordinated omission). Latencies go into HDR
//! histograms.

mod accounts;
mod environment;
mod generator;
mod keys;
mod load;
mod meter;
mod other_rows;
mod plot;
mod progress;
mod recorder;
mod result;
mod schedule;
mod sweep;
mod transfer;
mod unary;

use crate::args::{Bench, BenchTool, Global};
use crate::failure::Failure;
use environment::environment;
use generator::{Generator, Load};

pub async fn run(global: &Global, args: Bench) -> Result<(), Failure> {
    let Bench { tool, workload, rate, accept_delays, options } = args;
    let workload = match (tool, workload) {
        (Some(BenchTool::Sweep(sweep)), _) => return sweep::run(global, sweep).await,
        (Some(BenchTool::Transfer(args)), _) => return Box::pin(transfer::run(global, args)).await,
        (Some(BenchTool::Meter(args)), _) => return Box::pin(meter::run(global, args)).await,
        (Some(BenchTool::Plot { results, out }), _) => return plot::run(&results, out.as_deref()),
        (None, Some(workload)) => workload,
        (None, None) => return Err(Failure::usage("name a workload")),
    };
    let load = Load { workload, rate, options };
    let generator = Generator::new(global, &load).await?;
    let (environment, measured) =
        tokio::join!(environment(&generator.client), generator.run(load.clone()));
    if measured.elapsed.is_zero() {
        return generator.check_interruption(&measured, &load);
    }
    if !accept_delays {
        result::check_delays(&measured.recorder)?;
    }
    result::print(global, &load, &measured, &environment)?;
    generator.check_interruption(&measured, &load)
}
