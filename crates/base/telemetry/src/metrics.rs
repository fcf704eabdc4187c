//! Metrics in the text format of Prometheus.

use crate::process;
use isotherm_types::metrics::{Kind, Metric};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use std::sync::OnceLock;

/// Buckets of every histogram of seconds: 50 µs to 10 s.
const SECONDS: [f64; 17] = [
    0.000_05, 0.000_1, 0.000_2, 0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0,
    2.0, 5.0, 10.0,
];

static INSTALLED: OnceLock<PrometheusHandle> = OnceLock::new();

/// Handle of the metrics of this process.
#[derive(Debug, Clone)]
pub struct MetricsHandle(PrometheusHandle);

impl MetricsHandle {
    /// Installs the recorder of the process. Later calls return the same handle.
    pub fn install() -> Self {
        let handle = INSTALLED.get_or_init(|| {
            let builder = PrometheusBuilder::new()
                .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &SECONDS)
                .expect("the list of buckets is not empty");
            let recorder = builder.build_recorder();
            let handle = recorder.handle();
            // Fails if another recorder is installed already. Then this handle shows no metrics.
            if metrics::set_global_recorder(recorder).is_ok() {
                isotherm_types::metrics::all().for_each(describe);
            }
            handle
        });
        Self(handle.clone())
    }

    /// All metrics in the text format of Prometheus.
    pub fn render(&self) -> String {
        self.0.run_upkeep();
        self.0.render() + &process::render()
    }

    /// Compacts the histograms, which otherwise grow until the next scrape.
    pub(crate) fn upkeep(&self) {
        self.0.run_upkeep();
    }
}

/// Registers a help text with the recorder.
fn describe((kind, name, help): Metric) {
    match kind {
        Kind::Counter => metrics::describe_counter!(name, help),
        Kind::Gauge => metrics::describe_gauge!(name, help),
        Kind::Histogram => metrics::describe_histogram!(name, help),
    }
}
