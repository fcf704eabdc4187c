//! Checks `/metrics` of every process by the rules of `promtool check metrics`: every metric has a help text
//! and the type that its name implies, and units are base units. If promtool is installed (Debian's package
//! `prometheus`), it checks them as well.

use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http};
use isotherm_types::metrics::{self as catalogue, Metric};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Declares every metric.
const CATALOGUE: &str = "crates/base/types/src/metrics.rs";
const ALERTS: &str = "deploy/prometheus/alerts.yaml";

/// One metric as it was scraped.
#[derive(Debug, Default)]
struct Family {
    help: Option<String>,
    kind: Option<String>,
    /// Names and labels of its samples.
    samples: Vec<String>,
}

/// Parses a scrape. Returns the metrics by name, and the problems of the text format.
fn families(text: &str) -> (BTreeMap<String, Family>, Vec<String>) {
    let (mut families, mut problems) = (BTreeMap::<String, Family>::new(), Vec::new());
    for line in text.lines().filter(|line| !line.is_empty()) {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        match words[..] {
            ["#", what @ ("HELP" | "TYPE"), name, rest] => {
                let family = families.entry(name.to_owned()).or_default();
                let place = if what == "HELP" { &mut family.help } else { &mut family.kind };
                if place.replace(rest.to_owned()).is_some() {
                    problems.push(format!("{name}: a second {what}"));
                }
            }
            _ => {
                let (sample, value) = line.rsplit_once(' ').unwrap();
                if value.parse::<f64>().is_err() {
                    problems.push(format!("{line}: no number"));
                }
                let name = sample.split('{').next().unwrap();
                let parts = ["_bucket", "_sum", "_count"];
                let of_histogram = parts.iter().find_map(|part| {
                    let whole = name.strip_suffix(part)?;
                    let kind = families.get(whole)?.kind.as_deref()?;
                    matches!(kind, "histogram" | "summary").then(|| whole.to_owned())
                });
                let name = of_histogram.unwrap_or_else(|| name.to_owned());
                families.entry(name).or_default().samples.push(sample.to_owned());
            }
        }
    }
    (families, problems)
}

/// The unit `word` and its base unit; `None` if `word` is no unit.
fn unit(word: &str) -> Option<(String, &'static str)> {
    const UNITS: &[(&str, &str)] = &[
        ("amperes", "amperes"),
        ("bytes", "bytes"),
        ("celsius", "celsius"),
        ("grams", "grams"),
        ("joules", "joules"),
        ("kelvin", "kelvin"),
        ("meters", "meters"),
        ("metres", "metres"),
        ("seconds", "seconds"),
        ("volts", "volts"),
        ("minutes", "seconds"),
        ("hours", "seconds"),
        ("days", "seconds"),
        ("weeks", "seconds"),
        ("kelvins", "kelvin"),
        ("fahrenheit", "celsius"),
        ("rankine", "celsius"),
        ("inches", "meters"),
        ("yards", "meters"),
        ("miles", "meters"),
        ("bits", "bytes"),
        ("calories", "joules"),
        ("pounds", "grams"),
        ("ounces", "grams"),
    ];
    const PREFIXES: &[&str] = &[
        "", "pico", "nano", "micro", "milli", "centi", "deci", "deca", "hecto", "kilo", "kibi",
        "mega", "mibi", "giga", "gibi", "tera", "tebi", "peta", "pebi",
    ];
    PREFIXES.iter().find_map(|prefix| {
        let rest = word.strip_prefix(prefix)?;
        let (_, base) = UNITS.iter().find(|(unit, _)| *unit == rest)?;
        Some((word.to_owned(), *base))
    })
}

/// Problems of a metric's name, given its type.
fn name_problems(name: &str, kind: &str) -> Vec<String> {
    const ABBREVIATIONS: &[&str] =
        &["s", "ms", "us", "ns", "sec", "b", "kb", "mb", "gb", "tb", "pb", "m", "h", "d"];
    let mut problems = Vec::new();
    let has_word =
        |word: &str| name.contains(&format!("_{word}_")) || name.ends_with(&format!("_{word}"));
    if let Some((unit, base)) = name.split('_').find_map(unit)
        && unit != base
    {
        problems.push(format!("use base unit {base} instead of {unit}"));
    }
    if (kind == "counter") != name.ends_with("_total") {
        problems.push(format!("only counters end in _total, and this is a {kind}"));
    }
    if kind != "gauge" && name.ends_with("_timestamp_seconds") {
        problems.push("a timestamp is a gauge".to_owned());
    }
    for suffix in ["_bucket", "_count", "_sum"] {
        if name.ends_with(suffix) {
            problems.push(format!("{suffix} belongs to histograms"));
        }
    }
    for kind in ["counter", "gauge", "summary", "histogram"] {
        if has_word(kind) {
            problems.push(format!("the name includes the type {kind}"));
        }
    }
    if name.contains(':') || name.chars().any(char::is_uppercase) {
        problems.push("not snake_case".to_owned());
    }
    if ABBREVIATIONS.iter().any(|short| has_word(short)) {
        problems.push("an abbreviated unit".to_owned());
    }
    problems
}

/// Problems that `promtool check metrics` would report.
fn lint(text: &str) -> Vec<String> {
    let (families, mut problems) = families(text);
    for (name, family) in &families {
        let mut found = Vec::new();
        if family.help.as_ref().is_none_or(|help| help.trim().is_empty()) {
            found.push("no help text".to_owned());
        }
        let kind = family.kind.as_deref().unwrap_or("untyped");
        if !matches!(kind, "counter" | "gauge" | "histogram" | "summary") {
            found.push(format!("the type {kind}"));
        }
        found.extend(name_problems(name, kind));
        for label in [("le", "histogram"), ("quantile", "summary")] {
            if kind != label.1
                && family.samples.iter().any(|s| s.contains(&format!("{}=\"", label.0)))
            {
                found.push(format!("a label {} on a {kind}", label.0));
            }
        }
        let different: BTreeSet<_> = family.samples.iter().collect();
        if different.len() != family.samples.len() {
            found.push("the same sample twice".to_owned());
        }
        problems.extend(found.into_iter().map(|problem| format!("{name}: {problem}")));
    }
    problems
}

/// Output of `promtool check metrics`. `None` if it cannot be run: then this part of the test is skipped.
fn promtool(text: &str) -> Option<String> {
    let spawned = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut promtool = match spawned {
        Ok(promtool) => promtool,
        Err(error) => {
            isotherm_testkit::skip(&format!(
                "promtool cannot be run, only the rules of this test apply: {error}"
            ));
            return None;
        }
    };
    promtool.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    let mut reported = String::from_utf8_lossy(&output.stdout).into_owned();
    reported.push_str(&String::from_utf8_lossy(&output.stderr));
    if reported.is_empty() && !output.status.success() {
        reported = output.status.to_string();
    }
    Some(reported)
}

#[test]
fn lint_finds_every_kind_of_problem() {
    let good = "# HELP a_bytes_total Bytes\n# TYPE a_bytes_total counter\na_bytes_total 1\n\n\
                # HELP a_seconds Time\n# TYPE a_seconds histogram\na_seconds_bucket{le=\"+Inf\"} 1\n\
                a_seconds_sum 0.5\na_seconds_count 1\n";
    assert_eq!(lint(good), [""; 0]);
    assert_eq!(promtool(good).unwrap_or_default(), "");
    for bad in [
        "# TYPE a gauge\na 1\n",
        "# HELP a A\n# TYPE a counter\na 1\n",
        "# HELP a_total A\n# TYPE a_total gauge\na_total 1\n",
        "# HELP a_ms A\n# TYPE a_ms gauge\na_ms 1\n",
        "# HELP a_milliseconds A\n# TYPE a_milliseconds gauge\na_milliseconds 1\n",
        "# HELP a A\n# TYPE a gauge\na 1\na 2\n",
        "# HELP a_count A\n# TYPE a_count gauge\na_count 1\n",
        "# HELP a_gauge A\n# TYPE a_gauge gauge\na_gauge 1\n",
        "# HELP aB A\n# TYPE aB gauge\naB 1\n",
        "a 1\n",
    ] {
        assert_eq!(lint(bad).len(), if bad == "a 1\n" { 2 } else { 1 }, "{bad:?}: {:?}", lint(bad));
        // promtool does not report a duplicate sample; `lint` does.
        let is_twice = bad.ends_with("a 1\na 2\n");
        if let Some(reported) = promtool(bad) {
            assert_eq!(reported.is_empty(), is_twice, "{bad:?}: {reported}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_of_every_process_pass_promtool_check() {
    let mut cluster = ProcessCluster::start(&ClusterOptions::default()).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = crate::common::client(&cluster);
    client.put("k", "1").await.unwrap();
    client.get("k").await.unwrap();
    client.delete("k").await.unwrap();
    client
        .aggregate(isotherm_client::AggregateOptions {
            query: isotherm_client::aggregate::QueryText {
                functions: "sum".into(),
                ..Default::default()
            },
            ..Default::default()
        })
        .await
        .unwrap();
    for member in [Member::Meta(0), Member::Node(0), Member::Node(1), Member::Node(2)] {
        let address = cluster.process(member).http();
        let (status, text) = http::get(address, "/metrics", Duration::from_secs(5)).await.unwrap();
        assert_eq!(status, 200);
        assert_eq!(lint(&text), [""; 0], "{member:?}");
        assert_eq!(promtool(&text).unwrap_or_default(), "", "{member:?}");
        assert!(families(&text).0.len() > 15, "{member:?}: {text}");
    }
}

/// The sources that may record metrics, each with its text. The catalogue is left out.
fn sources() -> BTreeMap<PathBuf, String> {
    let root = root();
    let mut folders = ["crates", "node/src", "meta/src"].map(|folder| root.join(folder)).to_vec();
    let mut sources = BTreeMap::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path: PathBuf = entry.unwrap().path();
            if path.is_dir() {
                if !path.ends_with("tests") && !path.ends_with("testing") {
                    folders.push(path);
                }
            } else if path.extension().is_some_and(|e| e == "rs") && !path.ends_with(CATALOGUE) {
                let text = std::fs::read_to_string(&path).unwrap();
                sources.insert(path, text);
            }
        }
    }
    sources
}

/// The metrics of the catalogue, by the constants that have their names.
pub fn declared() -> BTreeMap<String, Metric> {
    let text = read(CATALOGUE);
    let with_constant = |metric: Metric| {
        let (before, _) = text.split_once(&format!(" = \"{}\"", metric.1)).unwrap();
        (before.rsplit(' ').next().unwrap().to_owned(), metric)
    };
    catalogue::all().map(with_constant).collect()
}

/// Checks the source code, because some metrics are recorded only rarely.
#[test]
fn every_recorded_metric_is_described() {
    let sources = sources();
    let lines = sources.values().flat_map(|text| text.lines());
    let text: String = lines.filter(|line| line.contains("names::")).collect();
    let has = |code: String| [',', ')'].iter().any(|end| text.contains(&format!("{code}{end}")));
    for (constant, (kind, name, _)) in declared() {
        let kind = format!("{kind:?}").to_lowercase();
        assert_eq!(name_problems(name, &kind), [""; 0], "{name}");
        assert!(has(format!("names::{constant}")), "{name} is described and not recorded");
        for other in ["counter", "gauge", "histogram"].into_iter().filter(|other| *other != kind) {
            assert!(!has(format!("{other}!(names::{constant}")), "{name} is no {other}");
        }
    }
}

#[test]
fn names_of_metrics_are_written_once_and_in_one_file() {
    let mut seen = BTreeSet::new();
    for (_, name, _) in catalogue::all() {
        assert!(seen.insert(name), "{name} is declared twice");
    }
    for (path, text) in sources() {
        assert_eq!(names(&text), [""; 0], "{path:?}: use the constants of {CATALOGUE}");
    }
}

/// Names of metrics that occur as strings in a source.
fn names(text: &str) -> Vec<String> {
    let strings = text.split("\"isotherm_").skip(1).map(|part| part.split('"').next().unwrap());
    let is_name =
        |rest: &&str| rest.chars().all(|c| c.is_ascii_lowercase() || c == '_') && rest.len() > 3;
    strings.filter(is_name).map(|rest| format!("isotherm_{rest}")).collect()
}

fn root() -> PathBuf {
    // Read at run time, because several checkouts can share a target directory.
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..")
}

#[test]
fn every_alert_has_a_chapter_of_the_runbook_and_passes_promtool() {
    const RUNBOOK: &str = "docs/book/operating/troubleshooting.md";
    let (alerts, runbook) = (read(ALERTS), read(RUNBOOK));
    let names: Vec<_> =
        alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(names.len() >= 12, "{names:?}");
    for name in names {
        let id = name.to_lowercase();
        let anchor = format!("<a id=\"{id}\"></a>`{name}`");
        assert!(runbook.contains(&anchor), "{name} is missing in {RUNBOOK}");
        assert!(alerts.contains(&format!("runbook: {RUNBOOK}#{id}\n")), "{name} links elsewhere");
    }
    for arguments in
        [["check", "rules", ALERTS], ["test", "rules", "deploy/prometheus/alerts-test.yaml"]]
    {
        match Command::new("promtool").args(arguments).current_dir(root()).output() {
            Ok(output) => assert!(output.status.success(), "{output:?}"),
            Err(error) => {
                return isotherm_testkit::skip(&format!("promtool cannot be run: {error}"));
            }
        }
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// The metrics that the alerts and the dashboard use.
pub fn monitored() -> BTreeSet<String> {
    let text = read(ALERTS) + &read("deploy/grafana/isotherm.json");
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words
        .filter(|word| word.starts_with("isotherm_") || word.starts_with("process_"))
        .map(str::to_owned)
        .collect()
}
