//! A ledger: transfers that never overdraw an account, and a voucher that is redeemed at most once before it expires.
//!
//! ```text
//! $ cargo run --release --example ledger
//! 3 of 8 payments were made
//! voucher redeemed: true
//! voucher redeemed: false
//! ledger/ada: 35
//! ledger/shop: 65
//! ```
#![expect(clippy::print_stdout, reason = "the output of the program")]

use isotherm_client::{Action, Client, ClientError, ClientOptions, TransactOutcome};
use std::time::Duration;
use tokio::task::JoinSet;

const ADA: &str = "ledger/ada";
const SHOP: &str = "ledger/shop";
const VOUCHER: &str = "vouchers/welcome";

#[tokio::main]
async fn main() -> Result<(), ClientError> {
    // `isotherm up` starts a cluster at this address.
    let meta = std::env::var("ISOTHERM_META").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(ClientOptions { meta: vec![meta], ..ClientOptions::default() })?;

    client.transact(vec![Action::put(ADA, "100"), Action::put(SHOP, "0")]).await?;
    let mut payments = JoinSet::new();
    for _ in 0..8 {
        payments.spawn(pay(client.clone(), 30));
    }
    let mut made = 0;
    for paid in payments.join_all().await {
        made += u32::from(paid?);
    }
    println!("{made} of 8 payments were made");

    // The value is the account of the owner.
    client.put_with_ttl(VOUCHER, ADA, Duration::from_secs(3600)).await?;
    for _ in 0..2 {
        println!("voucher redeemed: {}", redeem(&client).await?);
    }

    // At every timestamp the balances add up to 100.
    let at = client.timestamp().await?;
    for account in [ADA, SHOP] {
        let balance = client.get_at(account, at).await?.map(|row| row.value).unwrap_or_default();
        println!("{account}: {}", String::from_utf8_lossy(&balance));
    }
    Ok(())
}

/// Moves `amount` to the shop, unless the balance is too low. The cluster checks the bound, so concurrent payments need
/// no reads and no second try.
async fn pay(client: Client, amount: i64) -> Result<bool, ClientError> {
    // The key that most transactions use comes first.
    let transfer = vec![Action::add(SHOP, amount), Action::add(ADA, -amount).min(0)];
    Ok(matches!(client.transact(transfer).await?, TransactOutcome::Committed { .. }))
}

/// Pays 25 to the owner of the voucher. If the voucher is redeemed or expires meanwhile, the function runs again.
async fn redeem(client: &Client) -> Result<bool, ClientError> {
    let redeemed = client.transaction(|txn| async move {
        let Some(owner) = txn.get(VOUCHER).await? else { return Ok(false) };
        txn.delete(VOUCHER);
        txn.push(Action::add(SHOP, -25).min(0));
        txn.push(Action::add(owner, 25));
        Ok(true)
    });
    Ok(redeemed.await?.value)
}
