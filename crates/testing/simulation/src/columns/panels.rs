//! A statement that is repeated, so that the leaders keep its total. They compare each answer with the rows.

use isotherm_client::{Client, Sql};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

/// The longest pause between two refreshes doubles from the first of these to the second, so that a long life costs little.
const PAUSE_MAX_MS: [u64; 2] = [50, 800];
/// They suit the rows of any workload. `{bound}` slides, and `{letter}` changes at random.
const PANELS: [&str; 4] = [
    r#"SELECT substr(_key, 1, 2), count(*), sum(length(_value::text)) FROM "" GROUP BY 1"#,
    r#"SELECT max(length(_value::text)), count(DISTINCT _key) FROM """#,
    r#"SELECT count(*) FROM "" WHERE length(_key) * 100 + length(_value::text) >= {bound}"#,
    r#"SELECT sum(length(_value::text)) FROM "" WHERE substr(_key, 1, 1) = '{letter}'"#,
];

pub async fn keep_refreshing(client: &Client) -> Infallible {
    let panel = PANELS[fastrand::usize(..PANELS.len())];
    let ([mut pause_ms, longest_ms], mut bound) = (PAUSE_MAX_MS, 500);
    loop {
        sleep(Duration::from_millis(fastrand::u64(pause_ms / 4..=pause_ms))).await;
        (pause_ms, bound) = (longest_ms.min(pause_ms * 2), bound + 10);
        let letter = fastrand::lowercase().to_string();
        let sql = panel.replace("{bound}", &bound.to_string()).replace("{letter}", &letter);
        // Many fail under faults.
        let _ = client.query(Sql::new(sql)).await;
    }
}
