//! `up` and `down`: a local cluster of real processes.
//!
//! `DIR/cluster.json` lists the processes of the cluster, each with its addresses, its data directory, its
//! log and its command line. `up` starts those that are not running. A command holds the lock of the
//! directory while it starts or stops processes. If it is killed, the next command finds the running
//! processes by their command lines.

mod certs;
mod client_ports;
mod cluster;
mod lock;
mod ports;
mod process;
mod start;
mod without_meta;

pub use certs::admin_certs;
pub use without_meta::WithoutMeta;

use super::file_modes::restrict_new_files;
use super::signals::stop_signal_with;
use crate::args::{Down, Global, Up};
use crate::failure::{CONDITION, Failure, INTERRUPTED, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat};
use cluster::{Cluster, cluster_path, load, save};
use lock::DirectoryLock;
use process::Process;
use rustix::process::Signal;
use serde_json::json;
use start::ClusterStart;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a process may take to end after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a foreground `up` that has to stop its cluster waits for the lock of the directory.
const STOP_LOCK_TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(50);
/// Interval at which a foreground `up` checks its processes.
const CHECK_EVERY: Duration = Duration::from_millis(500);

pub async fn up(global: &Global, args: Up) -> Result<(), Failure> {
    let stop = stop_signal_with(process::kill_children)?;
    restrict_new_files([args.dir.as_path()].into_iter());
    fs::create_dir_all(&args.dir)
        .map_err(|e| Failure::usage(format!("{}: {e}", args.dir.display())))?;
    let dir = args.dir.canonicalize()?;
    let lock = DirectoryLock::take(&dir, "up", global.timeout(), &stop).await?;
    let known = load(&dir)?;
    let is_new = known.is_none();
    let mut cluster = match known {
        Some(cluster) => {
            cluster.check_place(&dir)?;
            cluster.check_flags(&dir, &args)?;
            cluster
        }
        None => Cluster::plan(&args, &dir, global.log_filter())?,
    };
    let certs = certs::prepare(&dir, &cluster, args.secure)?;
    cluster.find_running();
    client_ports::assign(&mut cluster, &client_ports::REDIS, args.redis)?;
    client_ports::assign(&mut cluster, &client_ports::POSTGRES, args.postgres)?;
    if let Some(filter) = &global.log {
        cluster.set_log_filter(filter);
    }
    if global.log_json {
        cluster.log_in_json();
    }
    check_ports(&cluster)?;
    restrict_logs(&dir, &cluster);
    let absent = |path: &&PathBuf| !path.exists();
    let new_dirs: Vec<_> =
        cluster.processes().map(|p| &p.data_dir).filter(absent).cloned().collect();
    let mut start = ClusterStart { dir: &dir, limit: global.timeout, started: Vec::new() };
    let result = tokio::select! {
        result = start.run(&mut cluster) => result,
        () = stop.cancelled() => {
            Err(Failure::new(INTERRUPTED, "interrupted before the cluster was ready"))
        }
    };
    if let Err(failure) = result {
        if is_new {
            stop_all(&cluster, STOP_TIMEOUT).await?;
            remove_cluster(&dir, &new_dirs)?;
        } else if !args.detach || stop.is_cancelled() {
            // Processes that were running before are not stopped.
            stop_all(&cluster.only(&start.started), STOP_TIMEOUT).await?;
        }
        return Err(failure);
    }
    let started = start.started.len();
    drop(lock);
    let printed = print_ready(global, &dir, &cluster, started, certs.as_deref());
    if args.detach {
        return printed;
    }
    if printed.is_err() {
        stop.cancel();
    }
    run_until_stopped(&dir, cluster, &stop).await.and(printed)
}

fn print_ready(
    global: &Global,
    dir: &Path,
    cluster: &Cluster,
    started: usize,
    certs: Option<&Path>,
) -> Result<(), Failure> {
    let meta = cluster.meta_addresses();
    let scheme = if certs.is_some() { "https" } else { "http" };
    let console = cluster.wanted().next().map(|member| format!("{scheme}://{}", member.http));
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.address.as_str()).collect();
    let redis: Vec<_> = cluster.nodes.iter().filter_map(|node| node.redis.as_deref()).collect();
    let postgres: Vec<_> =
        cluster.nodes.iter().filter_map(|node| node.postgres.as_deref()).collect();
    let psql = postgres.first().map(|address| client_ports::psql_command(address, certs));
    let listed = |name, ports: &[&str]| match ports {
        [] => String::new(),
        _ => format!("; {name} {}", ports.join(",")),
    };
    match global.plain() {
        OutputFormat::Json => {
            let mut ready = json!({
                "ready": true,
                "meta": meta,
                "nodes": nodes,
                "cluster_id": cluster.cluster_id,
                "console": console,
                "dir": dir,
                "started": started,
            });
            if let Some(certs) = certs {
                ready["certs"] = json!(certs);
            }
            if !redis.is_empty() {
                ready["redis"] = json!(redis);
            }
            if let Some(psql) = psql {
                ready["postgres"] = json!(postgres);
                ready["psql"] = json!(psql);
            }
            output::json(&ready)
        }
        OutputFormat::Table => output::line(&format!(
            "ready: {}, {} meta, {started} started; --meta {}{}{}{}{}; nodes {}; data in {}{}",
            output::count(cluster.nodes.len(), "node"),
            meta.len(),
            meta.join(","),
            certs.map_or(String::new(), |certs| format!(" --certs {}", certs.display())),
            console.map_or(String::new(), |address| format!("; console {address}")),
            listed("redis", &redis),
            listed("postgres", &postgres),
            nodes.join(","),
            dir.display(),
            psql.map_or(String::new(), |command| format!("\n{command}")),
        )),
    }
}

/// Closes the logs that exist already, because they can contain keys. `dir` itself can have other contents, and each process
/// closes its own data directory.
fn restrict_logs(dir: &Path, cluster: &Cluster) {
    if isotherm_file_modes::group_bits(dir) == 0 {
        for process in cluster.processes() {
            // A new cluster has no logs yet.
            let _ = fs::set_permissions(&process.log, fs::Permissions::from_mode(0o600));
        }
    }
}

/// Fails if an address of a process that has to be started is in use: clients would reach the process there
/// instead of this cluster.
fn check_ports(cluster: &Cluster) -> Result<(), Failure> {
    let wanted = cluster.wanted().filter(|process| !process.is_running());
    let mut wanted = wanted.flat_map(Process::addresses);
    let Some(taken) = wanted.find(|address| ports::is_taken(address)) else { return Ok(()) };
    let owner = ports::owner(taken).unwrap_or_else(|| "another process".to_owned());
    let why = format!(
        "{taken} is in use by {owner}: nothing was started. Stop that process, or use another --base-port \
         for a new cluster"
    );
    Err(Failure::new(CONDITION, why))
}

/// Removes the files of a new cluster that never became ready, so that the next `up` can use other flags. The
/// logs are kept, because they contain the reason.
fn remove_cluster(dir: &Path, data_dirs: &[PathBuf]) -> Result<(), Failure> {
    fs::remove_file(cluster_path(dir)).or_else(ignore_not_found)?;
    data_dirs.iter().try_for_each(|path| Ok(fs::remove_dir_all(path).or_else(ignore_not_found)?))
}

fn ignore_not_found(error: std::io::Error) -> std::io::Result<()> {
    if error.kind() == std::io::ErrorKind::NotFound { Ok(()) } else { Err(error) }
}

/// Waits until `stop` is cancelled and then stops the cluster. Returns earlier if no process of it runs any
/// more.
async fn run_until_stopped(
    dir: &Path,
    cluster: Cluster,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let mut cluster = cluster;
    while stop.run_until_cancelled(tokio::time::sleep(CHECK_EVERY)).await.is_some() {
        if cluster.processes().any(Process::exists) {
            continue;
        }
        // Another command may have stopped the cluster, and may have started it again.
        match load(dir)? {
            Some(current) if current.processes().any(Process::exists) => cluster = current,
            Some(current) if current.processes().any(|process| process.pid != 0) => {
                return Err(Failure::new(UNEXPECTED, "all processes of the cluster have ended"));
            }
            _ => {
                output::stderr_line("the cluster was stopped by another command");
                return Ok(());
            }
        }
    }
    output::stderr_line("stopping");
    let never = CancellationToken::new();
    let _lock = DirectoryLock::take(dir, "up", STOP_LOCK_TIMEOUT, &never).await?;
    let mut cluster = load(dir)?.unwrap_or(cluster);
    cluster.find_running();
    stop_all(&cluster, STOP_TIMEOUT).await?;
    cluster.note_stopped();
    save(dir, &cluster)
}

/// Stops the nodes, and then the members of the meta service, which the nodes need to transfer leaderships
/// and to sign off. Processes that still run after `timeout` are killed.
async fn stop_all(cluster: &Cluster, timeout: Duration) -> Result<(), Failure> {
    for group in [&cluster.nodes, &cluster.meta] {
        for process in group {
            process.signal(Signal::TERM);
            // A process that is suspended (SIGSTOP) handles SIGTERM only after it continues.
            process.signal(Signal::CONT);
        }
        wait_gone(group, timeout).await;
        for process in group.iter().filter(|p| p.exists()) {
            output::stderr_line(&format!(
                "the process of {} does not stop and is killed",
                process.address
            ));
            process.signal(Signal::KILL);
        }
    }
    let all: Vec<_> = cluster.processes().cloned().collect();
    wait_gone(&all, KILL_TIMEOUT).await;
    let running: Vec<_> = all.iter().filter(|p| p.exists()).map(|p| p.pid.to_string()).collect();
    if running.is_empty() {
        return Ok(());
    }
    let why = format!("these processes still run after SIGKILL: {}", running.join(", "));
    Err(Failure::new(UNEXPECTED, why))
}

async fn wait_gone(processes: &[Process], limit: Duration) {
    let deadline = Instant::now() + limit;
    while processes.iter().any(Process::exists) && Instant::now() < deadline {
        tokio::time::sleep(POLL).await;
    }
}

pub async fn down(global: &Global, args: Down) -> Result<(), Failure> {
    let shown = args.dir.display();
    let none = || {
        let why = format!("{shown} holds no cluster.json: nothing to stop");
        Failure::new(NOT_FOUND, why)
    };
    // Checked before the lock is taken, which would create a file in the directory.
    if !cluster_path(&args.dir).exists() {
        return Err(none());
    }
    let dir = args.dir.canonicalize()?;
    let _lock =
        DirectoryLock::take(&dir, "down", global.timeout(), &CancellationToken::new()).await?;
    let mut cluster = load(&dir)?.ok_or_else(none)?;
    cluster.check_place(&dir)?;
    cluster.find_running();
    let running = cluster.processes().filter(|process| process.is_running()).count();
    stop_all(&cluster, STOP_TIMEOUT.min(global.timeout.unwrap_or(STOP_TIMEOUT))).await?;
    cluster.note_stopped();
    save(&dir, &cluster)?;
    match global.plain() {
        OutputFormat::Json => output::json(&json!({"stopped": running, "dir": dir})),
        OutputFormat::Table => {
            let stopped = output::count(running, "process");
            output::line(&format!("{stopped} stopped; the data stays in {shown}"))
        }
    }
}
