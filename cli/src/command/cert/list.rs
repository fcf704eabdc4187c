//! `cert list`: the certificates in a directory and its subdirectories.

use super::{rights_text, time_text, valid_json};
use crate::args::Global;
use crate::failure::{Failure, NOT_FOUND, REFUSED};
use crate::output::{self, OutputFormat};
use isotherm_net::{Peer, check_certificates};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

/// Levels of subdirectories that are searched.
const LEVELS: usize = 3;
/// Most certificates in a list.
const CERTIFICATES_MAX: usize = 10_000;

pub fn run(global: &Global, dir: &Path) -> Result<(), Failure> {
    let mut dirs = Vec::new();
    find(dir, LEVELS, &mut dirs)?;
    if dirs.is_empty() {
        let why = format!("there is no certificate in {}", dir.display());
        return Err(Failure::new(NOT_FOUND, why));
    }
    dirs.sort_unstable();
    let checked = dirs.iter().map(|dir| (dir.display().to_string(), check_certificates(dir)));
    let mut checked: Vec<_> = checked.collect();
    // Certificates that cannot be used come first.
    checked.sort_by_key(|(_, own)| own.as_ref().ok().map(|(_, until)| *until));
    if global.format() == OutputFormat::Json {
        return checked.into_iter().try_for_each(|(dir, own)| {
            let mut object = match own {
                Ok((own, until)) => valid_json(global, &own, until),
                Err(error) => json!({"ok": false, "reason": error.why()}),
            };
            object["dir"] = dir.into();
            output::json(&object)
        });
    }
    let rows = checked.into_iter().map(|(dir, own)| match own {
        Ok((Peer { role, name, grants }, until)) => {
            let rights = grants.as_deref().map_or_else(|| "all keys".to_owned(), rights_text);
            let (role, name, until) = (role.to_string(), name.to_string(), time_text(until));
            vec![dir, role, name, rights, until, "valid".to_owned()]
        }
        Err(error) => {
            let [role, name, rights, until] = ["-"; 4].map(str::to_owned);
            vec![dir, role, name, rights, until, error.why().to_owned()]
        }
    });
    let header = ["DIRECTORY", "ROLE", "NAME", "RIGHTS", "VALID UNTIL", "STATE"];
    output::table(&header, rows.collect())
}

/// Adds `dir` and its subdirectories to `found`, if they have a certificate. Reports directories that cannot be read.
fn find(dir: &Path, levels: usize, found: &mut Vec<PathBuf>) -> Result<(), Failure> {
    if dir.join("tls.crt").exists() {
        if found.len() == CERTIFICATES_MAX {
            let why = format!(
                "there are more than {CERTIFICATES_MAX} certificates: list each subdirectory alone"
            );
            return Err(Failure::new(REFUSED, why));
        }
        found.push(dir.to_owned());
    }
    let Some(levels) = levels.checked_sub(1) else { return Ok(()) };
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => {
            output::stderr_line(&format!("{}: {error}", dir.display()));
            return Ok(());
        }
    };
    // Only root can read `lost+found`.
    for entry in entries.flatten().filter(|entry| entry.file_name() != "lost+found") {
        // Links to directories are left out, because otherwise one certificate could be found twice. So are the
        // directories in which Kubernetes keeps the files of a secret: their names begin with two dots, and the secret
        // has links to the files.
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_directory && !entry.file_name().as_encoded_bytes().starts_with(b"..") {
            find(&entry.path(), levels, found)?;
        }
    }
    Ok(())
}
