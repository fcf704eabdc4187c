//! Generates the reference of the metrics in the book.

use crate::process;
use isotherm_compat::{Page, code, prose};
use isotherm_types::metrics::GROUPS;

const COLUMNS: [&str; 3] = ["metric", "type", "meaning"];

const INTRODUCTION: &str = "\
Every node and every member of the meta service serves `/metrics` in the text format of Prometheus, at the address of
[`--http`](commands.md#node): by default the port of `--listen` plus 1000. For the first node of `isotherm up`:

```sh
curl http://127.0.0.1:8410/metrics
```

A metric can be missing until the process first records it. A histogram has the series `_bucket`, `_sum` and `_count`.
Alerting rules are in `deploy/prometheus/alerts.yaml`.";

fn row(kind: &str, name: &str, help: &str) -> [String; 3] {
    [code(name), kind.to_lowercase(), prose(help)]
}

#[test]
fn reference_page_is_up_to_date() {
    let mut page = Page::new(
        "Metrics",
        "crates/base/types/src/metrics.rs and crates/base/telemetry/src/process.rs",
    );
    page.add(INTRODUCTION);
    page.add("## Memory, CPU time and files");
    page.table(COLUMNS, process::usage().map(|(kind, name, help, _)| row(kind, name, help)));
    for &(title, group) in GROUPS {
        page.add(&format!("## {title}"));
        let rows = group.iter().map(|&(kind, name, help)| row(&format!("{kind:?}"), name, help));
        page.table(COLUMNS, rows);
    }
    page.check("metrics");
}
