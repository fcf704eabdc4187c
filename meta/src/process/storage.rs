//! The data directory of a member and its log.

use crate::config::MetaConfig;
use crate::error::MetaError;
use isotherm_storage::{DataDir, LogEngine, LogOptions, OnFatal, RocksLog, StorageError};
use isotherm_types::NodeId;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The log is small: heartbeats do not enter it.
const LOG_BUFFER_BYTES: usize = 4 << 20;
const RELEASE_POLL: Duration = Duration::from_millis(5);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// The opened storage of a member.
pub(super) struct Storage {
    pub dir: Arc<DataDir>,
    pub log: Arc<dyn LogEngine>,
    /// Whether nothing was ever written to the log.
    pub is_new: bool,
}

/// Runs disk IO on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T, StorageError> {
    let done = isotherm_task::blocking(work).await;
    done.unwrap_or_else(|e| Err(StorageError::Io(std::io::Error::other(e))))
}

impl Storage {
    /// Opens the data directory, which must belong to this member, and its log.
    pub(super) async fn open(config: &MetaConfig) -> Result<Self, MetaError> {
        let (config_path, configured) = (config.data_dir.clone(), config.member());
        let failed = |source| MetaError::Storage { path: config.data_dir.clone(), source };
        let path = || config.data_dir.clone();
        let dir = blocking(move || DataDir::open(config_path, "meta")).await.map_err(failed)?;
        let dir = Arc::new(dir);
        if let Some(damage) = dir.damage().map_err(failed)? {
            if !damage.is_failed_write() {
                return Err(MetaError::Damaged { path: path(), what: damage.what });
            }
            dir.clear_damage().map_err(failed)?;
        }
        let (raft_dir, on_fatal) = (dir.raft_dir().to_owned(), on_fatal(dir.clone()));
        let opened = blocking(move || open_log(&raft_dir, on_fatal)).await;
        let (log, members) = match opened {
            Ok(opened) => opened,
            Err(error) if error.is_damage() => {
                let what = error.to_string();
                dir.note_damage(&what).map_err(failed)?;
                return Err(MetaError::Damaged { path: path(), what });
            }
            Err(error) => return Err(failed(error)),
        };
        let owner = dir.identity().map(|identity| identity.node);
        for found in owner.into_iter().chain(members.iter().copied()) {
            if found != configured {
                return Err(MetaError::OtherMember { path: path(), found, configured });
            }
        }
        Ok(Self { dir, log: Arc::new(log), is_new: members.is_empty() })
    }
}

/// Opens the log. Also returns the members whose data it has.
fn open_log(dir: &Path, on_fatal: OnFatal) -> Result<(RocksLog, Vec<NodeId>), StorageError> {
    let options =
        LogOptions { write_buffer_bytes: LOG_BUFFER_BYTES, on_fatal, ..LogOptions::default() };
    let log = RocksLog::open(dir, options)?;
    let members = log.replicas()?.iter().map(|r| NodeId(r.replica.get())).collect();
    Ok((log, members))
}

/// Ends the process when the log cannot be written. Damage is recorded in the data directory, so that
/// the member does not start again with it.
fn on_fatal(dir: Arc<DataDir>) -> OnFatal {
    Arc::new(move |error: &StorageError| {
        if error.is_damage()
            && let Err(error) = dir.note_damage(&error.to_string())
        {
            tracing::error!(%error, "the damage cannot be recorded");
        }
        tracing::error!(%error, "writing the log failed: the process ends");
        std::process::abort();
    })
}

/// Writes queued entries, closes the log, and waits until all other references to it are dropped: it
/// must not be opened again before.
pub(crate) async fn close_log(log: Arc<dyn LogEngine>) {
    let closing = log.clone();
    if isotherm_task::blocking(move || closing.close()).await.is_err() {
        tracing::warn!("the log was not closed");
    }
    let released = async {
        while Arc::strong_count(&log) > 1 {
            tokio::time::sleep(RELEASE_POLL).await;
        }
    };
    if tokio::time::timeout(RELEASE_TIMEOUT, released).await.is_err() {
        tracing::debug!("the log of a stopped member is still referenced");
    }
}
