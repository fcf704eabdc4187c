//! `meta` and `node`: run the processes of a cluster.

use super::file_modes::{restrict_data_dir, restrict_new_files};
use super::signals::server_stop_signal;
use crate::args::{Global, Meta, Node, Security};
use crate::failure::{Failure, REFUSED, UNEXPECTED, USAGE};
use futures::FutureExt;
use isotherm_meta::{BootstrapConfig, MetaConfig};
use isotherm_net::Role;
use isotherm_node::{NodeConfig, NodeError, NodeTuning};
use isotherm_telemetry::{
    LogFormat, available_memory, fit_allocator_to, init_logs, raise_file_limit, write_audit_log,
};
use isotherm_types::labels::zone_of;
use std::collections::BTreeMap;
use std::ffi::{CString, OsString};
use std::fs;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Interval at which the files of the certificates are checked for changes.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// How long the last events of the audit log may delay the end of the process.
const AUDIT_END_MAX: Duration = Duration::from_secs(2);
/// Lets a load balancer fail two checks that are two seconds apart, and leaves half of the ten seconds of `docker stop`.
const STOP_DELAY: Duration = Duration::from_secs(5);

fn start_logs(global: &Global) -> Result<(), Failure> {
    let format = if global.log_json { LogFormat::Json } else { LogFormat::Text };
    init_logs(format, global.log_filter()).map_err(Failure::usage)
}

/// Prepares a server that listens at these addresses: without certificates only this machine may reach them.
fn prepare(
    global: &Global,
    addresses: &[Option<SocketAddr>],
    is_insecure: bool,
) -> Result<(), Failure> {
    if global.certs.is_some() {
        if isotherm_net::own_identity().is_none_or(|own| own.role < Role::Node) {
            let why = "--certs has the certificate of a user: a process of the cluster needs one of `isotherm cert \
                       create-node`";
            return Err(Failure::usage(why));
        }
    } else if !is_insecure
        && let Some(address) = addresses.iter().flatten().find(|a| !a.ip().is_loopback())
    {
        let why = format!(
            "without certificates, every machine that reaches {address} can read and change all data: create some with \
             `isotherm cert` and name them with --certs, or accept that with --insecure"
        );
        return Err(Failure::usage(why));
    }
    start_logs(global)?;
    raise_file_limit();
    Ok(())
}

/// Runs the server that `start` returns, which other processes reach at `address`, until a signal stops it. Meanwhile
/// renews the certificates and writes the audit log.
async fn serve<F: Future>(
    security: Security,
    address: &str,
    data_dir: &Path,
    start: impl FnOnce(CancellationToken) -> F,
) -> Result<F::Output, Failure> {
    isotherm_net::serve_as(address, security.connection_age).map_err(Failure::usage)?;
    restrict_new_files([data_dir].into_iter().chain(security.audit_dir.as_deref()));
    restrict_data_dir(data_dir);
    // Also without certificates: `systemctl reload` must not stop a process.
    let mut hangup = signal(SignalKind::hangup())?;
    let (stop, ended) = (server_stop_signal()?, CancellationToken::new());
    if !isotherm_net::is_secured() {
        return Ok(start(stop).await);
    }
    // A new data directory has to be empty.
    if let Some(dir) = security.audit_dir.as_ref().filter(|dir| !dir.starts_with(data_dir)) {
        fs::create_dir_all(dir)
            .map_err(|e| Failure::usage(format!("--audit-dir {}: {e}", dir.display())))?;
    }
    let renewals = ended.run_until_cancelled(async {
        loop {
            let _ = tokio::time::timeout(RENEWAL_INTERVAL, hangup.recv()).await;
            let _ = tokio::task::spawn_blocking(isotherm_net::renew_certificates).await;
        }
    });
    let audit_log = write_audit_log(
        security.audit_dir.unwrap_or_else(|| data_dir.join("audit")),
        ended.clone(),
    );
    let audit_log = async {
        tokio::select! {
            () = audit_log => {}
            () = ended.cancelled().then(|()| tokio::time::sleep(AUDIT_END_MAX)) => {}
        }
    };
    let server = start(stop).inspect(|_| ended.cancel());
    Ok(tokio::join!(server, renewals, audit_log).0)
}

pub async fn meta(global: &Global, args: Meta) -> Result<(), Failure> {
    let data_dir = args.data_dir.ok_or_else(|| Failure::usage("--data-dir is missing"))?;
    prepare(global, &[Some(args.listen), args.http], args.security.insecure)?;
    let own = args.advertise.clone().unwrap_or_else(|| args.listen.to_string());
    let peers =
        if args.join.is_empty() { vec![(args.id, own.clone())] } else { members(&args.join)? };
    let own =
        peers.iter().find(|(id, _)| *id == args.id).map_or(own, |(_, address)| address.clone());
    let config = MetaConfig {
        id: args.id,
        listen: args.listen,
        http: args.http,
        advertise: args.advertise,
        data_dir: data_dir.clone(),
        peers,
        zone: zone_of(&labels(&args.label)?).map(str::to_owned),
        bootstrap: BootstrapConfig {
            nodes: args.bootstrap_nodes,
            ranges: args.bootstrap_ranges,
            is_automatic: args.has_default_ranges,
            replicas: args.replicas,
        },
        disk_reserve_bytes: args.disk_reserve_bytes,
        disk_stall_limit_ms: args.disk_stall_limit.map(|d| d.as_millis() as u64),
    };
    let console = |members| isotherm_console::routes(members, "").map_err(|e| e.to_string());
    let run = |stop| isotherm_meta::run(config, console, stop);
    let ended = serve(args.security, &own, &data_dir, run).await?;
    ended.map_err(|error| {
        let code = match &error {
            isotherm_meta::MetaError::Config { .. }
            | isotherm_meta::MetaError::OtherMembers { .. } => USAGE,
            isotherm_meta::MetaError::Removed { .. }
            | isotherm_meta::MetaError::OldMember(_)
            | isotherm_meta::MetaError::Superseded { .. } => REFUSED,
            _ => UNEXPECTED,
        };
        Failure::new(code, chain(&error))
    })
}

fn members(join: &[String]) -> Result<Vec<(u64, String)>, Failure> {
    let wrong = |given: &String| {
        Failure::usage(format!("{given:?} is not a member of the form ID=HOST:PORT"))
    };
    let member = |given: &String| {
        let (id, address) = given.split_once('=').ok_or_else(|| wrong(given))?;
        let id = id.trim().parse().map_err(|_| wrong(given))?;
        Ok((id, address.trim().to_owned()))
    };
    join.iter().map(member).collect()
}

pub async fn node(global: &Global, args: Node) -> Result<(), Failure> {
    let Some(data_dir) = args.data_dir else {
        return Err(Failure::usage(
            "the data directory is missing: isotherm node --data-dir DIR (see isotherm node --help)",
        ));
    };
    prepare(
        global,
        &[Some(args.listen), args.http, args.redis_listen, args.postgres_listen],
        args.security.insecure,
    )?;
    let limit = args.memory_bytes.or_else(available_memory);
    let defaults = limit.map_or_else(NodeTuning::default, NodeTuning::for_memory);
    fit_allocator_to(defaults.memory_bytes);
    let for_clients = [Some(args.listen), args.redis_listen, args.postgres_listen];
    let is_local = for_clients.iter().flatten().all(|address| address.ip().is_loopback());
    let stop_delay = args.stop_delay.unwrap_or(if is_local { Duration::ZERO } else { STOP_DELAY });
    let tuning = NodeTuning {
        memory_bytes: defaults.memory_bytes,
        block_cache_bytes: args.block_cache_bytes.unwrap_or(defaults.block_cache_bytes),
        memtable_bytes: args.memtable_bytes.unwrap_or(defaults.memtable_bytes),
        row_memory_bytes: args.row_memory_bytes.unwrap_or(defaults.row_memory_bytes),
        flush_bytes: args.flush_bytes.unwrap_or(defaults.flush_bytes),
        flush_interval_ms: args
            .flush_interval
            .map_or(defaults.flush_interval_ms, |d| d.as_millis() as u64),
        log_retain_bytes: args.log_retain_bytes.unwrap_or(defaults.log_retain_bytes),
        snapshot_bytes_per_second: args
            .snapshot_bytes_per_second
            .unwrap_or(defaults.snapshot_bytes_per_second),
        log_retain_node_bytes: args.log_retain_node_bytes.unwrap_or(defaults.log_retain_node_bytes),
        log_file_bytes: defaults.log_file_bytes,
        log_sync_delay_us: args.log_sync_delay.map_or(0, |d| d.as_micros() as u64),
        disk_reserve_bytes: args.disk_reserve_bytes,
        disk_stall_limit_ms: args
            .disk_stall_limit
            .map_or(defaults.disk_stall_limit_ms, |d| d.as_millis() as u64),
        read_quorum: args.read_quorum,
        stop_delay_ms: stop_delay.as_millis() as u64,
        stream_idle_ms: args.stream_idle.map_or(defaults.stream_idle_ms, |d| d.as_millis() as u64),
        index_memory_bytes: args.index_memory_bytes.unwrap_or(defaults.index_memory_bytes),
        backup_page_bytes: args.backup_page_bytes.unwrap_or(defaults.backup_page_bytes),
        column_memory_bytes: args.column_memory_bytes.unwrap_or(defaults.column_memory_bytes),
        column_disk_bytes: args.column_disk_bytes.unwrap_or(defaults.column_disk_bytes),
        column_chunk_rows: args.column_chunk_rows.map_or(defaults.column_chunk_rows, usize::from),
        total_chunks_min: defaults.total_chunks_min,
        change_page_keys: defaults.change_page_keys,
        verify_indexes: args.verify_indexes,
        request_memory_bytes: args.request_memory_bytes.unwrap_or(defaults.request_memory_bytes),
    };
    let own = args.advertise.clone().unwrap_or_else(|| args.listen.to_string());
    let config = NodeConfig {
        listen: args.listen,
        redis_listen: args.redis_listen,
        postgres_listen: args.postgres_listen,
        http: args.http,
        advertise: args.advertise,
        data_dir: data_dir.clone(),
        meta: global.meta.clone(),
        labels: labels(&args.label)?,
        clear_damage: args.clear_damage,
        tuning,
    };
    let ended =
        serve(args.security, &own, &data_dir, |stop| isotherm_node::run(config, stop)).await?;
    if let Err(NodeError::Damaged { needs_restart: true, .. }) = &ended {
        restart();
    }
    ended.map_err(|error| {
        let code = match &error {
            NodeError::Config(_) | NodeError::Address(_) => USAGE,
            NodeError::Refused(_) => REFUSED,
            _ => UNEXPECTED,
        };
        Failure::new(code, chain(&error))
    })
}

/// Replaces this process by a new one with the same id and arguments. If this returns, whatever has started the process has
/// to restart it.
fn restart() {
    let text = |text: OsString| CString::new(text.into_vec());
    // systemd was told that the service stops, and would kill the new process.
    if std::env::var_os("NOTIFY_SOCKET").is_none()
        && let Ok(program) = std::env::current_exe()
        && let Ok(program) = text(program.into())
        && let Ok(args) = std::env::args_os().map(text).collect::<Result<Vec<_>, _>>()
    {
        // `Command::exec` would first make SIGPIPE fatal, while other threads still write to connections that are closing.
        // After an error, the process ends with that of its damage.
        let _ = nix::unistd::execv(&program, &args);
    }
}

fn labels(given: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let label = |given: &String| match given.split_once('=') {
        Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
        None => Err(Failure::usage(format!("{given:?} is not a label of the form NAME=VALUE"))),
    };
    given.iter().map(label).collect()
}

/// The message of an error, followed by those of its causes.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.contains(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}
