//! Reads the small files of a data directory. Nothing here writes.

use super::damage::Damage;
use super::format::NodeFormat;
use super::identity::Identity;
use super::last_start::{self, LastStart};
use crate::sizes::{
    DAMAGE_BYTES_MAX, FORMAT_BYTES_MAX, IDENTITY_BYTES_MAX, LAST_START_BYTES_MAX,
    LOAD_HISTORY_BYTES_MAX, POLICY_BYTES_MAX,
};
use crate::{Result, StorageError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The newest layout.
const FORMAT: u32 = NodeFormat::Zstandard as u32;
/// The format of `policy.json`.
pub(super) const POLICY_FORMAT: u32 = 1;

pub(super) fn format_path(dir: &Path) -> PathBuf {
    dir.join("FORMAT")
}

pub(super) fn identity_path(dir: &Path) -> PathBuf {
    dir.join("identity.json")
}

pub(super) fn last_start_path(dir: &Path) -> PathBuf {
    dir.join("last-start.json")
}

pub(super) fn damage_path(dir: &Path) -> PathBuf {
    dir.join("DAMAGE")
}

/// A file in which a meta member keeps figures of the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryFile {
    /// The load of all keys.
    Load,
    /// Latencies, resources and events.
    Activity,
}

pub(super) fn history_path(dir: &Path, file: HistoryFile) -> PathBuf {
    dir.join(match file {
        HistoryFile::Load => "load-history",
        HistoryFile::Activity => "activity-history",
    })
}

pub(super) fn policy_path(dir: &Path) -> PathBuf {
    dir.join("policy.json")
}

/// The content of `policy.json`.
#[derive(Serialize, Deserialize)]
pub(super) struct PolicyFile {
    pub format: u32,
    pub settings: BTreeMap<String, String>,
}

/// The stored settings that say who is served; `None` if there are none.
pub(super) fn policy(dir: &Path) -> Result<Option<BTreeMap<String, String>>> {
    let Some(text) = read_bounded(&policy_path(dir), POLICY_BYTES_MAX)? else { return Ok(None) };
    match serde_json::from_slice(&text) {
        Ok(PolicyFile { format: POLICY_FORMAT, settings }) => Ok(Some(settings)),
        Ok(PolicyFile { format, .. }) => {
            Err(StorageError::corrupt("policy.json", format!("unknown format {format}")))
        }
        Err(error) => Err(StorageError::corrupt("policy.json", error.to_string())),
    }
}

/// A stored history; `None` if there is none.
pub(super) fn history(dir: &Path, file: HistoryFile) -> Result<Option<Vec<u8>>> {
    read_bounded(&history_path(dir, file), LOAD_HISTORY_BYTES_MAX)
}

/// The kind of process that the directory belongs to, `node` or `meta`, by its file `FORMAT`; `None` if it
/// has none. Fails with [`StorageError::Incompatible`] for a newer format, and for a file of other software.
pub(super) fn kind(dir: &Path) -> Result<Option<String>> {
    Ok(kind_and_format(dir)?.map(|(kind, _)| kind))
}

/// The same, with the number of the format.
pub(super) fn kind_and_format(dir: &Path) -> Result<Option<(String, u32)>> {
    let refuse = |why: String| StorageError::Incompatible { path: dir.to_owned(), why };
    let foreign = || refuse("its FORMAT file is not one of ours".to_owned());
    let text = match read_bounded(&format_path(dir), FORMAT_BYTES_MAX) {
        Ok(Some(text)) => String::from_utf8_lossy(&text).into_owned(),
        Ok(None) => return Ok(None),
        Err(StorageError::Corrupt { .. }) => return Err(foreign()),
        Err(error) => return Err(error),
    };
    let words: Vec<_> = text.split_whitespace().collect();
    let ["isotherm", kind, "format", format] = words[..] else { return Err(foreign()) };
    match format.parse::<u32>() {
        Ok(format) if format <= FORMAT => Ok(Some((kind.to_owned(), format))),
        Ok(format) => Err(refuse(format!(
            "it has format {format}, this software knows {FORMAT} at most: use a newer release"
        ))),
        Err(_) => Err(refuse(format!("its FORMAT file names the format {format:?}"))),
    }
}

/// The process that owns the directory; `None` until the cluster has admitted it.
pub(super) fn identity(dir: &Path) -> Result<Option<Identity>> {
    let Some(text) = read_bounded(&identity_path(dir), IDENTITY_BYTES_MAX)? else {
        return Ok(None);
    };
    let identity = serde_json::from_slice(&text)
        .map_err(|e| StorageError::corrupt("identity.json", e.to_string()))?;
    Ok(Some(identity))
}

/// The last stored start. `None` if there is none, or if it cannot be read.
pub(super) fn last_start(dir: &Path) -> Result<Option<LastStart>> {
    let path = last_start_path(dir);
    let read = match read_bounded(&path, LAST_START_BYTES_MAX) {
        Err(StorageError::Corrupt { why, .. }) => Err(why),
        Err(error) => return Err(error),
        Ok(None) => return Ok(None),
        Ok(Some(text)) => last_start::decode(&text),
    };
    match read {
        Ok(start) => Ok(Some(start)),
        Err(why) => {
            tracing::warn!(path = %path.display(), why, "ignoring an unreadable last-start.json");
            Ok(None)
        }
    }
}

/// The known damage of the directory, if any. An unreadable note counts as damage.
pub(super) fn damage(dir: &Path) -> Result<Option<Damage>> {
    match read_bounded(&damage_path(dir), DAMAGE_BYTES_MAX) {
        Ok(text) => Ok(text.map(|text| Damage::read(&text))),
        Err(StorageError::Corrupt { .. }) => Ok(Some(Damage::read(&[]))),
        Err(error) => Err(error),
    }
}

/// Reads a file of at most `max` bytes; `None` if it does not exist.
fn read_bounded(path: &Path, max: usize) -> Result<Option<Vec<u8>>> {
    let mut text = Vec::new();
    let file = match File::open(path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(StorageError::at(path)(e)),
    };
    let read = file.take(max as u64 + 1).read_to_end(&mut text);
    read.map_err(StorageError::at(path))?;
    if text.len() > max {
        let why = format!("{} has more than {max} bytes", path.display());
        return Err(StorageError::corrupt("a file of the data directory", why));
    }
    Ok(Some(text))
}
