//! The commands, one file per command or group.

mod admin;
mod aggregate;
mod at;
mod backup;
mod bench;
mod can_remove;
mod can_stop;
mod cert;
mod checksum;
mod console;
mod data;
mod delete_span;
mod dump;
mod edge_keys;
mod erase;
mod expiry;
mod export;
mod export_resp;
mod file_modes;
mod hash;
mod health;
mod healthcheck;
mod heatmap;
mod hot;
mod hot_keys;
mod import;
mod index;
mod live;
mod local;
mod long_work;
mod members;
mod node;
mod operation;
mod outages;
mod process;
mod query;
mod recover;
mod redis_prefixes;
mod scan;
mod signals;
mod sql;
mod table;
mod top;
mod trace;
mod transaction_waits;
mod txn;
mod undo;
mod upgrade;
mod user;
mod wait;
mod watch;
mod why_slow;
mod zones;

use crate::args::{Args, CertCommand, Command, DebugCommand, Global, Output, TableCommand};
use crate::failure::{Failure, UNKNOWN, UNREACHABLE};
use crate::output;
use clap::CommandFactory;
use isotherm_client::{Client, ClientOptions};
use isotherm_telemetry::build_info;
use isotherm_types::KeyRange;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// A command is cancelled this long after `--timeout`, so that the time limits inside of it, whose errors
/// name the cause, take effect first.
const GRACE: Duration = Duration::from_millis(500);
/// An attempt at one node may take `--timeout` divided by this, which leaves time for another attempt.
const ATTEMPT_PART: u32 = 2;

/// How long work on files may delay the end of the process.
const END_MAX: Duration = Duration::from_secs(10);

/// The client of this command, kept for [`with_cause`].
static CLIENT: OnceLock<Client> = OnceLock::new();

/// Runs a command, within its time limit.
pub fn run(args: Args) -> Result<(), Failure> {
    let Args { mut global, command } = args;
    // The health check of the image is one command for all that a container can run, with or without certificates.
    if let (None, Command::Healthcheck { dir: Some(dir), .. }) = (&global.certs, &command) {
        global.certs = local::admin_certs(dir);
    }
    if global.output == Some(Output::Html) && !matches!(command, Command::Heatmap { .. }) {
        return Err(Failure::usage("only heatmap prints HTML: use --output table or json"));
    }
    if global.output == Some(Output::Csv) && !matches!(command, Command::Sql(_)) {
        return Err(Failure::usage(
            "only sql takes --output csv: use --output table or json, or export --format csv",
        ));
    }
    if global.output == Some(Output::Parquet) && !matches!(command, Command::Sql(_)) {
        return Err(Failure::usage("only sql takes --output parquet: see export --format parquet"));
    }
    // The other commands connect to no cluster, or have certificates of their own.
    let uses_certificates = match &command {
        Command::Cert { command } => matches!(
            command,
            CertCommand::Reload | CertCommand::Revoke { .. } | CertCommand::Unrevoke { .. }
        ),
        Command::Recover { command: crate::args::RecoverCommand::Meta(args) } => args.dir.is_none(),
        Command::Up(_)
        | Command::Down(_)
        | Command::Debug { .. }
        | Command::Completions { .. }
        | Command::Version => false,
        _ => true,
    };
    if let Some(dir) = global.certs.as_ref().filter(|_| uses_certificates) {
        isotherm_net::secure(dir).map_err(Failure::usage)?;
    }
    let limit = limit(&command, &global);
    // For a few requests, starting threads and waking them takes longer than the work.
    let mut builder = match limit.is_some() || is_brief(&command) {
        true => tokio::runtime::Builder::new_current_thread(),
        false => tokio::runtime::Builder::new_multi_thread(),
    };
    let runtime =
        builder.enable_all().build().map_err(|e| Failure::new(crate::failure::UNEXPECTED, e))?;
    let result = runtime.block_on(async move {
        let done = dispatch(&global, command);
        let Some((limit, code)) = limit else { return done.await };
        let timed_out = || {
            let limit = humantime::format_duration(limit);
            Failure::new(code, format!("not done within {limit}"))
        };
        let done = tokio::time::timeout(limit + GRACE, done).await;
        done.unwrap_or_else(|_| Err(timed_out()))
    });
    // Work on a file system that does not respond would keep the process from ending.
    runtime.shutdown_timeout(END_MAX);
    result.map_err(with_cause)
}

/// Whether a command without a time limit is usually done after a few requests, and prints only then.
fn is_brief(command: &Command) -> bool {
    match command {
        Command::Aggregate(args) => !args.watch,
        command => matches!(command, Command::Version),
    }
}

/// The time limit of a command that consists of a single request, and its exit code after that time. `None`
/// for commands with several steps, each of which has its own limit.
fn limit(command: &Command, global: &Global) -> Option<(Duration, u8)> {
    use crate::args::{NodeAdmin, RangeCommand};
    let code = match command {
        Command::Get { .. } | Command::Status { .. } | Command::Hot { once: true, .. } => {
            UNREACHABLE
        }
        Command::Put { .. } | Command::Cas { .. } | Command::Incr { .. } => UNKNOWN,
        Command::Ttl { .. } | Command::Query { .. } | Command::Health => UNREACHABLE,
        Command::Expire { .. } | Command::Persist { .. } => UNKNOWN,
        Command::Delete(delete) => delete.key.as_ref().map(|_| UNKNOWN)?,
        Command::Range { command } => match command {
            RangeCommand::Move { wait: true, .. }
            | RangeCommand::Merge { wait: true, .. }
            | RangeCommand::Checksum { all: true, .. } => {
                return None;
            }
            RangeCommand::List { .. } | RangeCommand::Show(_) | RangeCommand::Explain(_) => {
                UNREACHABLE
            }
            _ => UNKNOWN,
        },
        Command::Node(node) => match node.command.as_ref()? {
            NodeAdmin::Drain { wait: true, .. } | NodeAdmin::Decommission { wait: true, .. } => {
                return None;
            }
            NodeAdmin::CanStop { wait: true, .. } => return None,
            NodeAdmin::List
            | NodeAdmin::CanRemove { .. }
            | NodeAdmin::Show { .. }
            | NodeAdmin::CanStop { .. } => UNREACHABLE,
            _ => UNKNOWN,
        },
        Command::Heatmap { .. } | Command::Cert { command: CertCommand::Reload } => UNREACHABLE,
        Command::Table { command: TableCommand::Check { .. } } => return None,
        Command::Table {
            command: TableCommand::List | TableCommand::Show { .. } | TableCommand::Suggest { .. },
        } => UNREACHABLE,
        Command::Operation { .. }
        | Command::Table { .. }
        | Command::Upgrade { .. }
        | Command::Index { .. }
        | Command::User { .. }
        | Command::Cert { command: CertCommand::Revoke { .. } | CertCommand::Unrevoke { .. } }
        | Command::Grant(_)
        | Command::Revoke(_)
        | Command::Token { .. }
        | Command::Config { .. } => UNKNOWN,
        _ => return None,
    };
    Some((global.timeout(), code))
}

/// Limits the next step of a command that reads page by page and began at `started`. A given `--timeout` covers
/// all pages, so that a command whose nodes hang one after the other ends in time; as long as pages arrive, the
/// command continues.
fn limit_step(global: &Global, client: &Client, started: Instant) {
    if global.timeout.is_some() {
        client.spend(started.elapsed());
    }
}

/// Adds the current connection problems of the client to a failure that is due to a missing response.
fn with_cause(failure: Failure) -> Failure {
    if !matches!(failure.code, UNREACHABLE | UNKNOWN) {
        return failure;
    }
    let troubles = CLIENT.get().map(Client::troubles).unwrap_or_default();
    let new_troubles =
        troubles.iter().filter(|trouble| !failure.message.contains(trouble.as_str()));
    let message =
        new_troubles.fold(failure.message.clone(), |all, trouble| format!("{all}\n{trouble}"));
    Failure { message, ..failure }
}

async fn dispatch(global: &Global, command: Command) -> Result<(), Failure> {
    match command {
        Command::Up(up) => local::up(global, up).await,
        Command::Down(down) => local::down(global, down).await,
        Command::Meta(mut meta) => match meta.command.take() {
            Some(command) => members::run(global, command).await,
            None => process::meta(global, meta).await,
        },
        Command::Node(node) => match node.command {
            Some(command) => node::run(global, command).await,
            None => process::node(global, *node.run).await,
        },
        Command::Put { key, value, file, ttl, trace } => {
            data::put(global, &key, value.as_deref(), file.as_deref(), ttl, trace).await
        }
        Command::Get { key, at, out, trace } => {
            data::get(global, &key, at, out.as_deref(), trace).await
        }
        Command::Delete(delete) => match &delete.key {
            Some(key) => data::delete(global, key).await,
            None => Box::pin(delete_span::run(global, &delete)).await,
        },
        Command::Cas { key, expected_or_new, new, absent, ttl } => {
            data::cas(global, &key, &expected_or_new, new.as_deref(), absent, ttl).await
        }
        Command::Incr { key, by, ttl } => data::incr(global, &key, by, ttl).await,
        Command::Txn(args) => txn::run(global, args).await,
        Command::Ttl { key } => expiry::show(global, &key).await,
        Command::Expire { key, ttl } => expiry::set(global, &key, Some(ttl)).await,
        Command::Persist { key } => expiry::set(global, &key, None).await,
        Command::Scan(scan) => scan::run(global, scan).await,
        Command::Watch(args) => Box::pin(watch::run(global, args)).await,
        Command::Aggregate(aggregate) => aggregate::run(global, aggregate).await,
        Command::Sql(args) => sql::run(global, args).await,
        Command::Import(import) => import::run(global, import).await,
        Command::Export(export) => export::run(global, export).await,
        Command::Backup { command } => backup::run(global, command).await,
        Command::Restore(restore) => backup::restore(global, restore).await,
        Command::Undo(args) => Box::pin(undo::run(global, args)).await,
        Command::Erase(args) => Box::pin(erase::run(global, args)).await,
        Command::Recover { command } => recover::run(global, command).await,
        Command::Healthcheck { address, can_stop: true, wait, .. } => {
            can_stop::process(global, &address, wait).await
        }
        Command::Healthcheck { address, .. } => healthcheck::run(&address).await,
        Command::Health => health::run(global).await,
        Command::Status { why_slow: false } => admin::status(global).await,
        Command::Status { why_slow: true } => why_slow::run(global).await,
        Command::Range { command } => admin::range(global, command).await,
        Command::Operation { command } => operation::run(global, command).await,
        Command::Query { command } => query::run(global, command).await,
        Command::Upgrade { command } => upgrade::run(global, command).await,
        Command::Hot { once, limit } => hot::hot(global, once, limit).await,
        Command::Heatmap { since, html } => heatmap::run(global, since, html.as_deref()).await,
        Command::Console { port } => console::run(global, port).await,
        Command::Table { command } => table::run(global, command).await,
        Command::Index { command } => index::run(global, command).await,
        Command::Top(top) => top::run(global, top).await,
        Command::Config { command } => admin::config(global, command).await,
        Command::Debug { command: DebugCommand::Dump(args) } => dump::run(global, &args),
        Command::Cert { command } => cert::run(global, command).await,
        Command::User { command } => user::run(global, command).await,
        Command::Grant(change) => user::change(global, change, true).await,
        Command::Revoke(change) => user::change(global, change, false).await,
        Command::Token { command } => user::token(global, command).await,
        Command::Bench(bench) => bench::run(global, bench).await,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Args::command(), "isotherm", &mut script);
            output::line(String::from_utf8_lossy(&script).trim_end())
        }
        Command::Version => {
            let info = build_info();
            match global.plain() {
                output::OutputFormat::Json => output::json(&serde_json::json!(info)),
                output::OutputFormat::Table => output::line(&format!("isotherm {}", info.version)),
            }
        }
    }
}

/// Connects to the cluster of `--meta`.
pub fn client(global: &Global) -> Result<Client, Failure> {
    let client = separate_client(global)?;
    Ok(CLIENT.get_or_init(|| client).clone())
}

/// Like [`client`] for a command that writes in bulk: its writes do not yield to its own reads.
fn bulk_client(global: &Global) -> Result<Client, Failure> {
    client(global).inspect(Client::dedicate_to_bulk_work)
}

/// A client of the cluster of `--meta` that shares no connections, routes or reads with any other.
fn separate_client(global: &Global) -> Result<Client, Failure> {
    let timeout = global.timeout();
    let attempt_timeout = ClientOptions::default().attempt_timeout.min(timeout / ATTEMPT_PART);
    let options = ClientOptions { meta: global.meta.clone(), timeout, attempt_timeout };
    Ok(Client::connect(options)?)
}

/// The span that the flags select; `None` if both bounds are the same key, so that it is empty.
pub fn span(global: &Global, span: &crate::args::Span) -> Result<Option<KeyRange>, Failure> {
    let encoding = global.encoding();
    if let Some(prefix) = &span.prefix {
        return Ok(Some(KeyRange::prefix(&encoding.parse(prefix)?)));
    }
    let bound = |bound: &Option<String>| match bound {
        Some(bound) => encoding.parse(bound),
        None => Ok(bytes::Bytes::new()),
    };
    let (from, to) = (bound(&span.from)?, bound(&span.to)?);
    if !to.is_empty() && from == to {
        return Ok(None);
    }
    KeyRange::new(from, to).map(Some).map_err(Failure::usage)
}
