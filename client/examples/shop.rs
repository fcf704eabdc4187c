//! Live totals of a shop: orders per region, and the revenue of the last minute. Two indexes keep them up to date, so
//! they take the same time however many orders there are.
//!
//! ```text
//! $ cargo run --release --example shop
//! …
//! east: 8000 orders, 116000 in total
//! north: 8000 orders, 116000 in total
//! south: 8000 orders, 116000 in total
//! last minute: 6000 orders, 87000 in total
//! ```
#![expect(clippy::print_stdout, reason = "the output of the program")]

use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{
    AggregateOptions, Client, ClientError, ClientOptions, Index, KeyRange, Write,
};

const REGIONS: [&str; 3] = ["north", "east", "south"];
const AMOUNT: &str = "json:amount";
const REGION: &str = "json:region";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // `isotherm up` starts a cluster at this address.
    let meta = std::env::var("ISOTHERM_META").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(ClientOptions { meta: vec![meta], ..ClientOptions::default() })?;

    let orders = KeyRange::prefix(b"order/");
    for (name, group_by) in [("revenue", ""), ("regions", REGION)] {
        let [name, functions, value, group_by] =
            [name, "count,sum", AMOUNT, group_by].map(str::to_owned);
        client
            .admin()
            .create_index(&Index { name, span: orders.clone(), functions, value, group_by })
            .await?;
    }

    // Four minutes of the shop, as fast as possible.
    for minute in 0..4 {
        let (from, to) = (minute * 60, (minute + 1) * 60);
        for second in from..to {
            client.batch((0..100).map(|number| order(second, number)).collect()).await?;
        }
        print_totals(&client, orders.clone(), REGION).await?;
        print_totals(&client, KeyRange::new(key(from, 0), key(to, 0))?, "").await?;
    }
    Ok(())
}

/// The key begins with the time, so the orders of any period are one span of keys.
fn key(second: usize, number: usize) -> String {
    format!("order/{second:010}/{number:04}")
}

fn order(second: usize, number: usize) -> Write {
    let (region, amount) = (REGIONS[(second + number) % REGIONS.len()], 10 + number % 10);
    Write::put(key(second, number), format!(r#"{{"region":"{region}","amount":{amount}}}"#))
}

/// An aggregate does not name an index: the nodes use one that has its kind of value and its grouping.
async fn print_totals(client: &Client, span: KeyRange, group_by: &str) -> Result<(), ClientError> {
    let [functions, value, group_by] = ["sum", AMOUNT, group_by].map(str::to_owned);
    let query = QueryText { functions, value, group_by, ..QueryText::default() };
    let totals = client.aggregate(AggregateOptions { span, query, ..Default::default() }).await?;
    for group in totals.response.groups {
        let name = String::from_utf8_lossy(group.name.as_deref().unwrap_or(b"last minute"));
        if let [(_, Figure::Number(sum))] = &group.figures[..] {
            println!("{name}: {} orders, {sum} in total", group.rows);
        }
    }
    Ok(())
}
