//! The data directory of one process.
//!
//! ```text
//! FORMAT           "isotherm node format 1": which kind of process, which layout
//! LOCK             locked by the process that uses the directory
//! identity.json    cluster, node, timing: written once, when the cluster admits the process
//! last-start.json  a node's last start, so that it can start without the meta service
//! load-history     a meta member's record of the load of the last days, for operators
//! DAMAGE           description of damaged data: the process does not join while it exists
//! SPARE            disk space that a node holds back (`spare.rs`)
//! raft/            the log engine
//! data/            the data engine
//! snapshots/       snapshots that are being sent or received
//! ```
//!
//! The snapshots directory is not emptied at opening: an install that a crash interrupted still needs its
//! staged files. The range store empties it once such installs are done.

use super::damage::Damage;
use super::format::NodeFormat;
use super::identity::Identity;
use super::last_start::{self, LastStart};
use super::small_files;
use crate::{Result, StorageError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// An open data directory. It is locked for this process until the value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    raft_dir: PathBuf,
    data_dir: PathBuf,
    snapshots_dir: PathBuf,
    identity: Mutex<Option<Identity>>,
    /// Holds the lock. The kernel releases it whenever the process ends.
    _lock: File,
}

impl DataDir {
    /// Opens and locks the directory, creating it if it does not exist. `kind` is `node` or `meta`: a
    /// process of one kind cannot open a directory of the other.
    ///
    /// Fails with [`StorageError::InUse`] if another process has it open, and with
    /// [`StorageError::Incompatible`] if it belongs to another kind or to newer software, or contains other
    /// files.
    pub fn open(path: impl Into<PathBuf>, kind: &str) -> Result<Self> {
        let path = path.into();
        fs::create_dir_all(&path).map_err(StorageError::at(&path))?;
        // Checked before any file is created: a directory with other files stays unchanged.
        Self::refuse_foreign(&path)?;
        let lock_path = path.join("LOCK");
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_path)
            .map_err(StorageError::at(&lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StorageError::InUse { path }),
            Err(TryLockError::Error(e)) => return Err(StorageError::at(lock_path)(e)),
        }
        let (raft_dir, data_dir) = (path.join("raft"), path.join("data"));
        let snapshots_dir = path.join("snapshots");
        let identity = Mutex::default();
        let dir = Self { path, raft_dir, data_dir, snapshots_dir, identity, _lock: lock };
        dir.check_format(kind)?;
        for sub in [&dir.raft_dir, &dir.data_dir, &dir.snapshots_dir] {
            fs::create_dir_all(sub).map_err(StorageError::at(sub))?;
        }
        *dir.identity.lock() = small_files::identity(&dir.path)?;
        Ok(dir)
    }

    /// Fails if `path` exists, and is neither empty nor a data directory. Changes nothing.
    pub fn refuse_foreign(path: &Path) -> Result<()> {
        if !path.try_exists().map_err(StorageError::at(path))? {
            return Ok(());
        }
        let format = small_files::format_path(path);
        let has_format = || format.try_exists().map_err(StorageError::at(&format));
        // Another process may be creating its files right now: then the directory is in use, not foreign.
        if !has_format()? && !is_unused(path)? && !has_format()? {
            return Err(foreign(path));
        }
        Ok(())
    }

    /// Path of the data directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Directory of the log engine.
    pub fn raft_dir(&self) -> &Path {
        &self.raft_dir
    }

    /// Directory of the data engine.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Directory of snapshots that are being sent or received.
    pub fn snapshots_dir(&self) -> &Path {
        &self.snapshots_dir
    }

    /// Node or meta member that owns the directory; `None` until the cluster has admitted it.
    pub fn identity(&self) -> Option<Identity> {
        *self.identity.lock()
    }

    /// Stores the owner of the directory durably.
    pub fn set_identity(&self, identity: Identity) -> Result<()> {
        let mut text = serde_json::to_vec_pretty(&identity).expect("ids and numbers are JSON");
        text.push(b'\n');
        self.replace(&small_files::identity_path(&self.path), &text)?;
        *self.identity.lock() = Some(identity);
        Ok(())
    }

    /// Whether the directory has `format` or a later one.
    pub fn has_format(&self, format: NodeFormat) -> Result<bool> {
        let found = small_files::kind_and_format(&self.path)?;
        Ok(found.is_some_and(|(_, found)| found >= format as u32))
    }

    /// Durably gives the directory of a node at least this `format`. Older software cannot open it afterwards.
    pub fn raise_format(&self, format: NodeFormat) -> Result<()> {
        let path = small_files::format_path(&self.path);
        if self.has_format(format)? {
            // An earlier attempt may have ended before its last sync.
            return File::open(&self.path)
                .and_then(|dir| dir.sync_all())
                .map_err(StorageError::at(path));
        }
        self.replace(&path, format!("isotherm node format {}\n", format as u32).as_bytes())
    }

    /// The last stored start. `None` if there is none, or if it cannot be read.
    pub fn last_start(&self) -> Result<Option<LastStart>> {
        small_files::last_start(&self.path)
    }

    /// Stores the start of a node durably.
    pub fn set_last_start(&self, start: &LastStart) -> Result<()> {
        self.replace(&small_files::last_start_path(&self.path), &last_start::encode(start))
    }

    /// The stored settings that say whom a node serves; `None` if there are none.
    pub fn policy(&self) -> Result<Option<BTreeMap<String, String>>> {
        small_files::policy(&self.path)
    }

    /// Stores these settings durably.
    pub fn set_policy(&self, settings: &BTreeMap<String, String>) -> Result<()> {
        let file = small_files::PolicyFile {
            format: small_files::POLICY_FORMAT,
            settings: settings.clone(),
        };
        self.replace(
            &small_files::policy_path(&self.path),
            &serde_json::to_vec(&file).expect("texts are JSON"),
        )
    }

    /// A stored history of a meta member, as it was written; `None` if there is none.
    pub fn history(&self, file: small_files::HistoryFile) -> Result<Option<Vec<u8>>> {
        small_files::history(&self.path, file)
    }

    /// Replaces a stored history.
    pub fn set_history(&self, file: small_files::HistoryFile, record: &[u8]) -> Result<()> {
        self.replace(&small_files::history_path(&self.path, file), record)
    }

    /// The known damage of this directory, if any.
    pub fn damage(&self) -> Result<Option<Damage>> {
        small_files::damage(&self.path)
    }

    /// Stores durably that data are damaged, unless damage is known already.
    pub fn note_damage(&self, what: &str) -> Result<()> {
        if self.damage()?.is_some() {
            return Ok(());
        }
        self.replace(&small_files::damage_path(&self.path), &Damage::new(what).write())
    }

    /// Removes the damage note durably.
    pub fn clear_damage(&self) -> Result<()> {
        let path = small_files::damage_path(&self.path);
        match fs::remove_file(&path) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(e) => return Err(StorageError::at(path)(e)),
        }
        File::open(&self.path).and_then(|dir| dir.sync_all()).map_err(StorageError::at(path))
    }

    /// Checks that the directory belongs to a process of `kind`; writes the `FORMAT` file of an unused one.
    fn check_format(&self, kind: &str) -> Result<()> {
        match small_files::kind(&self.path)? {
            Some(found) if found == kind => Ok(()),
            Some(found) => {
                let why = format!("it belongs to a {found} process, not to a {kind}");
                Err(StorageError::Incompatible { path: self.path.clone(), why })
            }
            None if is_unused(&self.path)? => {
                let text = format!("isotherm {kind} format {}\n", NodeFormat::First as u32);
                self.replace(&small_files::format_path(&self.path), text.as_bytes())
            }
            None => Err(foreign(&self.path)),
        }
    }

    /// Replaces a file atomically and durably: after a crash it has the old or the new content.
    fn replace(&self, path: &Path, content: &[u8]) -> Result<()> {
        let replace = || {
            let tmp = path.with_extension(match path.extension() {
                Some(extension) => format!("{}.tmp", extension.display()),
                None => "tmp".to_owned(),
            });
            let mut file = File::create(&tmp)?;
            file.write_all(content)?;
            file.sync_all()?;
            fs::rename(&tmp, path)?;
            // The rename is durable only once the directory is synced.
            File::open(&self.path)?.sync_all()
        };
        replace().map_err(StorageError::at(path))
    }
}

/// Whether the directory contains nothing except files of an interrupted first start, and what a new file system has.
fn is_unused(path: &Path) -> Result<bool> {
    for entry in fs::read_dir(path).map_err(StorageError::at(path))? {
        let name = entry.map_err(StorageError::at(path))?.file_name();
        if name != "LOCK" && name != "FORMAT.tmp" && name != "lost+found" {
            return Ok(false);
        }
    }
    Ok(true)
}

fn foreign(path: &Path) -> StorageError {
    let why = "it is neither empty nor a data directory (it has no FORMAT file)".to_owned();
    StorageError::Incompatible { path: path.to_owned(), why }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::dir::{KnownPeer, Place};
    use crate::sizes::{
        DAMAGE_BYTES_MAX, FORMAT_BYTES_MAX, IDENTITY_BYTES_MAX, LAST_START_BYTES_MAX,
    };
    use isotherm_types::limits::{ADDRESS_BYTES_MAX, NODES_MAX, TEXT_BYTES_MAX};
    use isotherm_types::{ClusterId, Incarnation, NodeId, RaftTiming};

    fn why(result: Result<DataDir>) -> String {
        match result {
            Err(StorageError::Incompatible { why, .. }) => why,
            other => panic!("not refused as incompatible: {other:?}"),
        }
    }

    #[test]
    fn a_directory_in_use_is_refused_until_it_is_released() {
        let tmp = tempfile::tempdir().unwrap();
        let path = tmp.path().join("n1");
        let first = DataDir::open(&path, "node").unwrap();
        let second = DataDir::open(&path, "node");
        assert!(matches!(second, Err(StorageError::InUse { .. })));
        drop(first);
        DataDir::open(&path, "node").unwrap();
    }

    #[test]
    fn another_kind_a_newer_format_and_foreign_files_are_refused() {
        let tmp = tempfile::tempdir().unwrap();
        drop(DataDir::open(tmp.path(), "meta").unwrap());
        assert!(why(DataDir::open(tmp.path(), "node")).contains("meta"));
        fs::write(tmp.path().join("FORMAT"), "isotherm node format 4\n").unwrap();
        assert!(why(DataDir::open(tmp.path(), "node")).contains("newer"));
        fs::write(tmp.path().join("FORMAT"), "hello\n").unwrap();
        assert!(why(DataDir::open(tmp.path(), "node")).contains("not one of ours"));
        let other = tempfile::tempdir().unwrap();
        fs::write(other.path().join("photo.jpg"), "x").unwrap();
        assert!(why(DataDir::open(other.path(), "node")).contains("neither empty"));
        assert_eq!(fs::read_dir(other.path()).unwrap().count(), 1, "no file was created");
    }

    #[test]
    fn a_damage_note_stays_until_it_is_cleared() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.damage().unwrap(), None);
        dir.note_damage("block 7 of file 12").unwrap();
        dir.note_damage("damage that followed from it").unwrap();
        drop(dir);
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.damage().unwrap().unwrap().what, "block 7 of file 12");
        // An unreadable note counts as damage too.
        fs::write(tmp.path().join("DAMAGE"), "\0\0").unwrap();
        assert!(dir.damage().unwrap().is_some());
        // The largest note, of characters that JSON encodes as six bytes each, and one that is one byte too
        // long.
        dir.clear_damage().unwrap();
        dir.note_damage(&"\u{1}".repeat(TEXT_BYTES_MAX)).unwrap();
        let what = dir.damage().unwrap().unwrap().what;
        assert_eq!(what, "\u{1}".repeat(TEXT_BYTES_MAX));
        dir.clear_damage().unwrap();
        dir.note_damage(&"\u{1}".repeat(TEXT_BYTES_MAX + 1)).unwrap();
        assert!(dir.damage().unwrap().unwrap().what.ends_with('…'));
        let file = fs::File::create(tmp.path().join("DAMAGE")).unwrap();
        file.set_len(DAMAGE_BYTES_MAX as u64 + 1).unwrap();
        assert!(dir.damage().unwrap().unwrap().what.contains("cannot be read"));
        dir.clear_damage().unwrap();
        dir.clear_damage().unwrap();
        assert_eq!(dir.damage().unwrap(), None);
    }

    #[test]
    fn the_identity_survives_a_reopen_and_garbage_in_it_is_refused() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.identity(), None);
        let identity =
            Identity { cluster: ClusterId(9), node: NodeId(3), timing: RaftTiming::FAST };
        dir.set_identity(identity).unwrap();
        drop(dir);
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.identity(), Some(identity));
        fs::write(tmp.path().join("identity.json"), "{}").unwrap();
        drop(dir);
        let again = DataDir::open(tmp.path(), "node");
        assert!(matches!(again, Err(StorageError::Corrupt { .. })));
    }

    #[test]
    fn the_last_start_survives_a_reopen_and_an_unreadable_one_is_ignored() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.last_start().unwrap(), None);
        let peer = KnownPeer {
            node: NodeId(2),
            address: "b:7410".to_owned(),
            incarnation: Incarnation(4),
        };
        let place = Place::of(tmp.path()).unwrap();
        let start =
            LastStart { incarnation: Incarnation(7), cluster_version: 0, place, peers: vec![peer] };
        dir.set_last_start(&start).unwrap();
        drop(dir);
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.last_start().unwrap(), Some(start));
        let path = tmp.path().join("last-start.json");
        for useless in ["{\"format\": 2, \"incarnation\": \"seven\"}", "{\"format\": 1}", "", "\0"]
        {
            fs::write(&path, useless).unwrap();
            assert_eq!(dir.last_start().unwrap(), None, "{useless:?}");
        }
    }

    #[test]
    fn a_file_one_byte_above_its_limit_is_refused_or_ignored() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        let identity = Identity {
            cluster: ClusterId(u64::MAX),
            node: NodeId(u64::MAX),
            timing: RaftTiming {
                heartbeat_ms: u64::MAX,
                election_min_ms: u64::MAX,
                election_max_ms: u64::MAX,
            },
        };
        dir.set_identity(identity).unwrap();
        let place = Place { machine: "m".repeat(256), device: u64::MAX, inode: u64::MAX };
        // Control characters take the most bytes in JSON.
        let peer = KnownPeer {
            node: NodeId(u64::MAX),
            address: "\u{1}".repeat(ADDRESS_BYTES_MAX),
            incarnation: Incarnation(u64::MAX),
        };
        let start = LastStart {
            incarnation: Incarnation(u64::MAX),
            cluster_version: u32::MAX,
            place,
            peers: vec![peer; NODES_MAX],
        };
        dir.set_last_start(&start).unwrap();
        drop(dir);
        let dir = DataDir::open(tmp.path(), "node").unwrap();
        assert_eq!(dir.identity(), Some(identity), "the largest");
        assert_eq!(dir.last_start().unwrap(), Some(start), "the largest");
        let pad = |name: &str, to: usize| {
            let path = tmp.path().join(name);
            let mut text = fs::read(&path).unwrap();
            assert!(text.len() <= to, "{name} has {} bytes", text.len());
            text.resize(to, b' ');
            fs::write(path, text).unwrap();
        };
        pad("last-start.json", LAST_START_BYTES_MAX);
        assert!(dir.last_start().unwrap().is_some());
        pad("last-start.json", LAST_START_BYTES_MAX + 1);
        assert_eq!(dir.last_start().unwrap(), None);
        drop(dir);
        for (name, max) in [("identity.json", IDENTITY_BYTES_MAX), ("FORMAT", FORMAT_BYTES_MAX)] {
            pad(name, max);
            drop(DataDir::open(tmp.path(), "node").unwrap());
            let good = fs::read(tmp.path().join(name)).unwrap();
            pad(name, max + 1);
            assert!(DataDir::open(tmp.path(), "node").is_err(), "{name}");
            fs::write(tmp.path().join(name), good).unwrap();
        }
    }

    #[test]
    fn a_copy_of_a_directory_is_in_another_place() {
        let tmp = tempfile::tempdir().unwrap();
        let (here, there) = (tmp.path().join("here"), tmp.path().join("there"));
        fs::create_dir_all(&here).unwrap();
        fs::create_dir_all(&there).unwrap();
        assert_eq!(Place::of(&here).unwrap(), Place::of(&here).unwrap());
        assert_ne!(Place::of(&here).unwrap(), Place::of(&there).unwrap());
        let moved = tmp.path().join("moved");
        let before = Place::of(&here).unwrap();
        fs::rename(&here, &moved).unwrap();
        assert_eq!(Place::of(&moved).unwrap(), before, "renaming does not change the place");
    }
}
