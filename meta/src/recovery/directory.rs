//! The data directory of the member that continues: what it has left, and its new log.

use super::error::{MetaRecoveryError, after_step};
use crate::inspect::read_whole_log;
use crate::process::{clear_removal, close_log};
use crate::state::MetaState;
use isotherm_raft::StateMachine;
use isotherm_raft::group::seed;
use isotherm_storage::inspect::ReadOnlyDir;
use isotherm_storage::{DataDir, Identity, LogEngine, LogOptions, RocksLog};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The new log until it replaces the old one.
const STAGED: &str = "raft.new";

/// What a directory has of an earlier member.
#[derive(Default)]
pub(super) struct Remains {
    pub identity: Option<Identity>,
    /// The state of the member, if it had founded a cluster.
    pub state: Option<MetaState>,
    /// Why the state cannot be read.
    pub damage: Option<String>,
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, MetaRecoveryError> + Send + 'static,
) -> Result<T, MetaRecoveryError> {
    isotherm_task::blocking(work).await.map_err(|e| MetaRecoveryError::Storage(e.to_string()))?
}

/// Changes nothing. The directory need not exist.
pub(super) async fn read(path: PathBuf) -> Result<Remains, MetaRecoveryError> {
    blocking(move || {
        DataDir::refuse_foreign(&path)?;
        if !path.join("FORMAT").try_exists()? {
            return Ok(Remains::default());
        }
        let dir = ReadOnlyDir::open(&path)?;
        if dir.kind() != "meta" {
            let why = format!(
                "{} belongs to a {}, not to a member of the meta service",
                path.display(),
                dir.kind()
            );
            return Err(MetaRecoveryError::Invalid(why));
        }
        let (state, damage) = match read_whole_log(&dir.raft_dir()) {
            Ok(state) => (state, None),
            Err(error) => (None, Some(error.to_string())),
        };
        // An earlier attempt may have ended between its two renames.
        let state = state.or_else(|| read_whole_log(&path.join(STAGED)).ok().flatten());
        let state = state.filter(|state| state.cluster().is_some());
        Ok(Remains { identity: dir.identity()?, state, damage })
    })
    .await
}

/// Creates the directory if needed, and keeps members from starting on it.
pub(super) async fn lock(path: PathBuf) -> Result<DataDir, MetaRecoveryError> {
    blocking(move || Ok(DataDir::open(path, "meta")?)).await
}

/// Makes `dir` that of the only member of a group with `state`. Returns where its former log is, if it had one.
pub(super) async fn write(
    dir: DataDir,
    identity: Identity,
    state: &MetaState,
) -> Result<Option<PathBuf>, MetaRecoveryError> {
    let (staged, current) = (dir.path().join(STAGED), dir.raft_dir().to_owned());
    let log: RocksLog = blocking(move || {
        if is_empty(&current)? && matches!(read_whole_log(&staged), Ok(Some(_))) {
            // This attempt continues from it, and so must the next one if this one ends early too.
            fs::rename(&staged, &current)?;
        } else if staged.try_exists()? {
            fs::remove_dir_all(&staged)?;
        }
        fs::create_dir(&staged)?;
        after_step(3)?;
        Ok(RocksLog::open(&staged, LogOptions::default())?)
    })
    .await?;
    let log: Arc<dyn LogEngine> = Arc::new(log);
    let seeded = seed(&*log, identity.node, state.snapshot()).await;
    close_log(log).await;
    seeded?;
    after_step(4)?;
    let aside = dir.path().join(format!("raft.before-{}", state.revision().generation));
    blocking(move || {
        let kept = move_aside(dir.raft_dir(), aside)?;
        after_step(5)?;
        dir.set_identity(identity)?;
        dir.clear_damage()?;
        clear_removal(dir.path())?;
        after_step(6)?;
        fs::rename(dir.path().join(STAGED), dir.raft_dir())?;
        File::open(dir.path())?.sync_all()?;
        Ok(kept)
    })
    .await
}

fn is_empty(dir: &Path) -> Result<bool, MetaRecoveryError> {
    Ok(fs::read_dir(dir)?.next().is_none())
}

fn move_aside(log: &Path, mut to: PathBuf) -> Result<Option<PathBuf>, MetaRecoveryError> {
    if is_empty(log)? {
        fs::remove_dir(log)?;
        return Ok(None);
    }
    while to.try_exists()? {
        to.as_mut_os_string().push("+");
    }
    fs::rename(log, &to)?;
    Ok(Some(to))
}
