//! The table, the JSON file and the chart.

use crate::load::{Load, Measured};
use plotters::prelude::*;
use serde_json::json;
use std::path::Path;

/// Size of the chart in pixels.
const SIZE: (u32, u32) = (960, 480);
const COLORS: [RGBColor; 11] = [
    RGBColor(192, 57, 43),
    RGBColor(31, 111, 178),
    RGBColor(46, 139, 87),
    RGBColor(142, 94, 162),
    RGBColor(184, 134, 11),
    RGBColor(23, 162, 184),
    RGBColor(96, 96, 96),
    RGBColor(214, 112, 160),
    RGBColor(230, 126, 34),
    RGBColor(20, 40, 90),
    RGBColor(150, 190, 60),
];

/// The results of one system under one load.
#[derive(Debug)]
pub struct Row {
    system: &'static str,
    load: Load,
    measured: Measured,
    rounds: Vec<Measured>,
}

impl Row {
    /// The median of each number.
    pub fn median(system: &'static str, load: Load, results: &[Measured]) -> Self {
        let median = |number: fn(&Measured) -> f64| {
            let mut numbers: Vec<f64> = results.iter().map(number).collect();
            numbers.sort_by(f64::total_cmp);
            numbers.get(numbers.len() / 2).copied().unwrap_or(f64::NAN)
        };
        let measured = Measured {
            ops_per_s: median(|m| m.ops_per_s),
            p50_us: median(|m| m.p50_us),
            p99_us: median(|m| m.p99_us),
            ops_per_cpu_s: median(|m| m.ops_per_cpu_s),
            ranges: None,
        };
        Self { system, load, measured, rounds: results.to_vec() }
    }
}

/// All results.
#[derive(Debug)]
pub struct Report {
    /// The name and the promise of each system.
    systems: Vec<(&'static str, &'static str)>,
    /// The rows of each load; Isotherm's row comes first.
    loads: Vec<Vec<Row>>,
}

impl Report {
    /// Prints the head of the table.
    pub fn new(systems: Vec<(&'static str, &'static str)>) -> Self {
        println!();
        println!(
            "| load | clients | system | operations/s | Isotherm is faster by | p50 | p99 | operations per CPU second |"
        );
        println!("|---|---|---|---|---|---|---|---|");
        Self { systems, loads: Vec::new() }
    }

    /// Adds and prints the rows of one load.
    pub fn add(&mut self, rows: Vec<Row>) {
        let own = rows.first().map_or(f64::NAN, |row| row.measured.ops_per_s);
        for Row { system, load, measured, .. } in &rows {
            let ratio = own / measured.ops_per_s;
            println!(
                "| {} | {} | {system} | {:.0} | {ratio:.2} | {:.2} ms | {:.2} ms | {:.0} |",
                load.workload.name(),
                load.clients,
                measured.ops_per_s,
                measured.p50_us / 1000.0,
                measured.p99_us / 1000.0,
                measured.ops_per_cpu_s,
            );
        }
        self.loads.push(rows);
    }

    /// Writes the results and the description of the `warm_up` to `json`, and a chart of the throughput to `chart`.
    pub fn write(&self, warm_up: &str, json: &Path, chart: &Path) -> anyhow::Result<()> {
        let round = |measured: &Measured| {
            json!({
                "ops_per_s": measured.ops_per_s,
                "p50_us": measured.p50_us,
                "p99_us": measured.p99_us,
                "ops_per_server_cpu_s": measured.ops_per_cpu_s,
                "ranges": measured.ranges,
            })
        };
        let row = |Row { system, load, measured, rounds }: &Row| {
            let rounds: Vec<_> = rounds.iter().map(round).collect();
            json!({
                "system": system,
                "workload": load.workload.name(),
                "clients": load.clients,
                "ops_per_s": measured.ops_per_s.round(),
                "p50_us": measured.p50_us,
                "p99_us": measured.p99_us,
                "ops_per_server_cpu_s": measured.ops_per_cpu_s.round(),
                "rounds": rounds,
            })
        };
        let rows: Vec<_> = self.loads.iter().flatten().map(row).collect();
        let all = json!({ "rows": rows, "systems": self.systems, "warm_up": warm_up });
        std::fs::write(json, format!("{all}\n"))?;
        std::fs::write(chart, self.draw().map_err(|error| anyhow::anyhow!("{error}"))?)?;
        println!("\nwritten: {} and {}", json.display(), chart.display());
        Ok(())
    }

    /// A group of bars for each load, on a logarithmic scale.
    fn draw(&self) -> Result<String, Box<dyn std::error::Error + '_>> {
        let all = || self.loads.iter().flatten().map(|row| row.measured.ops_per_s);
        let (least, most) = (all().fold(f64::MAX, f64::min) / 2.0, all().fold(1.0, f64::max) * 2.0);
        let mut svg = String::new();
        let root = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        root.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&root)
            .caption("Operations per second", ("sans-serif", 20))
            .margin(10)
            .x_label_area_size(30)
            .y_label_area_size(70)
            .build_cartesian_2d(0.0..self.loads.len() as f64, (least..most).log_scale())?;
        let label = |place: &f64| {
            let rows = self.loads.get(*place as usize);
            let load = rows.and_then(|rows| rows.first()).map(|row| row.load);
            load.map_or_else(String::new, |load| format!("{:?}, {}", load.workload, load.clients))
        };
        chart
            .configure_mesh()
            .disable_x_mesh()
            .x_labels(self.loads.len())
            .x_label_formatter(&label)
            .draw()?;
        let width = 0.8 / self.systems.len() as f64;
        for (number, ((system, _), color)) in self.systems.iter().zip(COLORS).enumerate() {
            let bars = self.loads.iter().enumerate().filter_map(|(place, rows)| {
                let row = rows.iter().find(|row| row.system == *system)?;
                let left = place as f64 + 0.1 + number as f64 * width;
                Some(Rectangle::new(
                    [(left, least), (left + width, row.measured.ops_per_s)],
                    color.filled(),
                ))
            });
            let series = chart.draw_series(bars)?.label(*system);
            series.legend(move |(x, y)| {
                Rectangle::new([(x, y - 5), (x + 10, y + 5)], color.filled())
            });
        }
        chart.configure_series_labels().background_style(WHITE).border_style(BLACK).draw()?;
        root.present()?;
        drop(chart);
        drop(root);
        Ok(svg)
    }
}
