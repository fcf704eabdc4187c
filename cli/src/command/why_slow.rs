//! `status --why-slow`: what takes most of the time of requests now.

use super::client;
use crate::args::Global;
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use isotherm_client::{Figures, Latency};
use isotherm_console::activity_json;
use serde_json::Value;

const HEADER: [&str; 10] = [
    "NODE",
    "READS/s",
    "P99 ms",
    "WRITES/s",
    "P99 ms",
    "QUERIES/s",
    "P99 ms",
    "FAILED/s",
    "SYNC ms",
    "CORES",
];

pub async fn run(global: &Global) -> Result<(), Failure> {
    let diagnosis = client(global)?.admin().diagnose().await?;
    if global.format() == OutputFormat::Json {
        let with_key = |finding: &mut Value, key: &[u8]| {
            finding
                .as_object_mut()
                .into_iter()
                .for_each(|object| global.encoding().field(object, "key", key));
        };
        return output::json(&activity_json::diagnosis(&diagnosis, with_key));
    }
    for finding in &diagnosis.findings {
        output::line(format!("{} {}", finding.what, finding.remedy).trim_end())?;
        output::line("")?;
    }
    let nodes = diagnosis.nodes.iter().map(|(node, figures)| row(node.to_string(), figures));
    output::table(&HEADER, nodes.chain([row("all".to_owned(), &diagnosis.cluster)]).collect())
}

/// With three digits; `-` for 0, which stands for nothing.
fn number(value: f32) -> String {
    match value {
        ..=0.0 => "-".to_owned(),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => format!("{value:.0}"),
    }
}

fn row(name: String, of: &Figures) -> Vec<String> {
    let latencies = [of.reads, of.writes, of.queries]
        .into_iter()
        .flat_map(|Latency { rate, p99_ms, .. }| [rate, p99_ms]);
    let numbers = latencies.chain([of.errors + of.refusals, of.sync_ms, of.cores]);
    std::iter::once(name).chain(numbers.map(number)).collect()
}
