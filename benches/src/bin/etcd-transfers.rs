//! `etcd-transfers`: the load of `isotherm bench transfer` on etcd, which it fills with accounts.
//!
//! etcd cannot add. A transfer reads both accounts, and writes them if their revisions are unchanged. Otherwise the
//! same request returns the new balances, so a retry costs one call.

use anyhow::{Context, ensure};
use clap::Parser;
use etcd::kv_client::KvClient;
use etcd::lease_client::LeaseClient;
use etcd::{
    Compare, KeyValue, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    request_op,
};
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use std::io::Write;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

#[allow(missing_docs)]
mod etcd {
    tonic::include_proto!("etcdserverpb");
}

const AMOUNT_MAX: i64 = 10;
/// Maximum number of operations per transaction in etcd's default configuration.
const TXN_OPS: usize = 128;
/// The value of etcd's `CompareTarget` for the revision of the last change.
const TARGET_MOD: i32 = 2;
/// As in `compare`.
const CLIENTS_PER_CONNECTION: usize = 32;
/// Longer than the 100 ms between two commits of etcd's database.
const COMMIT_WAIT: Duration = Duration::from_millis(200);

type Client = KvClient<tonic::transport::Channel>;

#[derive(Clone, Parser)]
struct Args {
    /// URLs of the members of a cluster without other data
    #[arg(required = true)]
    members: Vec<String>,
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    accounts: u32,
    #[arg(long)]
    balance: i64,
    #[arg(long)]
    clients: usize,
    #[arg(long)]
    seconds: u64,
    #[arg(long)]
    hot_account: bool,
}

fn key(account: u32) -> String {
    format!("account/{account:06}")
}

fn put(account: u32, balance: i64) -> RequestOp {
    let put = PutRequest { key: key(account).into(), value: balance.to_string().into() };
    RequestOp { request: Some(request_op::Request::RequestPut(put)) }
}

fn get(account: u32) -> RequestOp {
    let get = RangeRequest { key: key(account).into(), ..RangeRequest::default() };
    RequestOp { request: Some(request_op::Request::RequestRange(get)) }
}

fn unchanged(row: KeyValue) -> Compare {
    Compare { target: TARGET_MOD, key: row.key, mod_revision: row.mod_revision }
}

fn balance(row: &KeyValue) -> anyhow::Result<i64> {
    Ok(std::str::from_utf8(&row.value)?.parse()?)
}

/// Returns the latencies of the committed transfers, and the number of conflicts.
async fn run_client(
    mut client: Client,
    args: Args,
    deadline: Instant,
) -> anyhow::Result<(Histogram<u64>, u64)> {
    let mut rng = SmallRng::from_os_rng();
    let (mut latencies, mut conflicts) = (Histogram::<u64>::new(3)?, 0);
    while Instant::now() < deadline {
        let one: u32 = if args.hot_account { 0 } else { rng.random_range(0..args.accounts) };
        let offset: u32 = rng.random_range(1..args.accounts);
        let other = (one + offset) % args.accounts;
        let (from, to) = if rng.random_bool(0.5) { (one, other) } else { (other, one) };
        let amount: i64 = rng.random_range(1..=AMOUNT_MAX);
        let begun = Instant::now();
        let read = TxnRequest { success: vec![get(from), get(to)], ..TxnRequest::default() };
        let mut response = client.txn(read).await?.into_inner();
        while Instant::now() < deadline {
            let ranges = response.responses.into_iter().filter_map(|op| op.response_range);
            let rows: Vec<KeyValue> = ranges.flat_map(|range| range.kvs).collect();
            ensure!(rows.len() == 2, "account {from} or {to} is missing");
            let (debited, credited) = (balance(&rows[0])? - amount, balance(&rows[1])? + amount);
            if debited < 0 {
                break;
            }
            let write = TxnRequest {
                compare: rows.into_iter().map(unchanged).collect(),
                success: vec![put(from, debited), put(to, credited)],
                failure: vec![get(from), get(to)],
            };
            response = client.txn(write).await?.into_inner();
            if response.succeeded {
                latencies.record(begun.elapsed().as_micros() as u64)?;
                break;
            }
            conflicts += 1;
        }
    }
    Ok((latencies, conflicts))
}

async fn open_accounts(client: &mut Client, args: &Args) -> anyhow::Result<()> {
    let puts: Vec<_> = (0..args.accounts).map(|account| put(account, args.balance)).collect();
    for some in puts.chunks(TXN_OPS) {
        client.txn(TxnRequest { success: some.to_vec(), ..TxnRequest::default() }).await?;
    }
    // A commit without rows drops the buffer that slows down reads after a burst of writes (see the README).
    let mut leases = LeaseClient::connect(args.members[0].clone()).await?;
    tokio::time::sleep(COMMIT_WAIT).await;
    leases.lease_grant(LeaseGrantRequest { ttl: 86_400 }).await?;
    tokio::time::sleep(COMMIT_WAIT).await;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let mut connections: Vec<Client> = Vec::new();
    for member in args.members.iter().cycle().take(args.clients.div_ceil(CLIENTS_PER_CONNECTION)) {
        connections.push(KvClient::connect(member.clone()).await?);
    }
    let first = connections.first().context("--clients must be at least 1")?;
    let mut first = first.clone().max_decoding_message_size(1 << 30);
    open_accounts(&mut first, &args).await?;

    let started = Instant::now();
    let deadline = started + Duration::from_secs(args.seconds);
    let clients = connections.iter().cycle().take(args.clients);
    let mut running: JoinSet<_> =
        clients.map(|client| run_client(client.clone(), args.clone(), deadline)).collect();
    let (mut latencies, mut conflicts) = (Histogram::<u64>::new(3)?, 0_u64);
    while let Some(ended) = running.join_next().await {
        let (own_latencies, own_conflicts) = ended??;
        latencies.add(own_latencies)?;
        conflicts += own_conflicts;
    }
    let seconds = started.elapsed().as_secs_f64();

    // A zero byte as both bounds selects all keys.
    let all = RangeRequest { key: vec![0].into(), range_end: vec![0].into() };
    let rows = first.range(all).await?.into_inner().kvs;
    let total = rows.iter().map(balance).sum::<anyhow::Result<i64>>()?;
    let line = serde_json::json!({
        "ops": latencies.len(),
        "ops_per_s": latencies.len() as f64 / seconds,
        "latency_us": {
            "p50": latencies.value_at_quantile(0.5),
            "p99": latencies.value_at_quantile(0.99),
        },
        "conflicts": conflicts,
        "total": total,
    });
    writeln!(std::io::stdout(), "{line}")?;
    Ok(())
}
