//! Damages a file of a node, as a failing disk does.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use fastrand::Rng;

/// Most bits that are flipped in one file.
const BITS_MAX: usize = 8;
/// The kinds of files in a data directory: the folder, and how their names begin or end.
const KINDS: [(&str, &str); 7] = [
    ("raft", ".log"),
    ("raft", ".sst"),
    ("raft", "MANIFEST-"),
    ("data", ".sst"),
    ("data", "MANIFEST-"),
    ("data", ".chunk"),
    ("snapshots", ".sst"),
];

/// Flips bits in a file below `data_dir` or cuts it short. Returns what was done, or `None` if there is no
/// file with content. Every kind of file is equally likely.
pub(super) fn damage_one_file(data_dir: &Path, rng: &mut Rng) -> io::Result<Option<String>> {
    let mut kinds = KINDS;
    rng.shuffle(&mut kinds);
    for (folder, name) in kinds {
        let mut files = Vec::new();
        find(&data_dir.join(folder), name, &mut files)?;
        files.sort();
        if let Some(path) = rng.choice(files) {
            let what = if rng.u8(..4) == 0 { cut(&path, rng)? } else { flip(&path, rng)? };
            let path = path.strip_prefix(data_dir).unwrap_or(&path);
            return Ok(Some(format!("{what} {}", path.display())));
        }
    }
    Ok(None)
}

/// Flips one bit in the first half of a table of the data engine, which is in its rows unless it has very few. Returns what was
/// done, or `None` if there is no table.
pub(super) fn rot_one_table(data_dir: &Path, rng: &mut Rng) -> io::Result<Option<String>> {
    let mut tables = Vec::new();
    find(&data_dir.join("data"), ".sst", &mut tables)?;
    tables.sort();
    let Some(path) = rng.choice(tables) else { return Ok(None) };
    let bytes = fs::read(&path)?;
    let at = place(bytes.len().div_ceil(2) as u64, rng);
    File::options().write(true).open(&path)?.write_all_at(&[bytes[at as usize] ^ 1], at)?;
    Ok(Some(format!(
        "flipped a bit at {at} in {}",
        path.strip_prefix(data_dir).unwrap_or(&path).display()
    )))
}

/// Adds the files below `dir` that are not empty and whose name begins or ends with `name`.
fn find(dir: &Path, name: &str, found: &mut Vec<PathBuf>) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(dir)? {
        let (entry, metadata) = entry.and_then(|e| e.metadata().map(|m| (e, m)))?;
        let file_name = entry.file_name().to_string_lossy().into_owned();
        if metadata.is_dir() {
            find(&entry.path(), name, found)?;
        } else if metadata.len() > 0 && (file_name.starts_with(name) || file_name.ends_with(name)) {
            found.push(entry.path());
        }
    }
    Ok(())
}

fn cut(path: &Path, rng: &mut Rng) -> io::Result<String> {
    let file = File::options().write(true).open(path)?;
    let before = file.metadata()?.len();
    let after = place(before, rng);
    file.set_len(after)?;
    Ok(format!("cut {before} to {after} bytes of"))
}

fn flip(path: &Path, rng: &mut Rng) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let file = File::options().write(true).open(path)?;
    let mut places = Vec::new();
    for _ in 0..rng.usize(1..=BITS_MAX) {
        let at = place(bytes.len() as u64, rng);
        file.write_all_at(&[bytes[at as usize] ^ (1 << rng.u8(..8))], at)?;
        places.push(at.to_string());
    }
    Ok(format!("flipped bits at {} in", places.join(" ")))
}

/// A random place in a file of `bytes`, more often near its beginning: a log is 16 MiB long from the start,
/// and is seldom written to its end.
fn place(bytes: u64, rng: &mut Rng) -> u64 {
    ((bytes as f64).powf(rng.f64()) as u64).min(bytes - 1)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn one_file_is_damaged_and_every_kind_is_chosen() {
        let dir = tempfile::tempdir().unwrap();
        let files: Vec<PathBuf> = [
            "raft/1.log",
            "data/2.sst",
            "data/MANIFEST-3",
            "snapshots/r1/4.sst",
            "data/columns/5.chunk",
        ]
        .map(|file| dir.path().join(file))
        .to_vec();
        let (mut rng, intact) = (Rng::with_seed(1), [7u8; 100]);
        let mut damaged = vec![0; files.len()];
        for _ in 0..100 {
            for file in &files {
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, intact).unwrap();
            }
            fs::write(dir.path().join("data/LOCK"), "").unwrap();
            assert!(damage_one_file(dir.path(), &mut rng).unwrap().is_some());
            let differs = |file: &&PathBuf| fs::read(file).unwrap() != intact;
            let changed: Vec<_> = files.iter().filter(differs).collect();
            assert!(changed.len() <= 1, "{changed:?}");
            for (count, file) in damaged.iter_mut().zip(&files) {
                *count += usize::from(changed.contains(&file));
            }
        }
        assert!(damaged.iter().all(|count| *count > 0), "{damaged:?}");
    }

    #[test]
    fn directory_without_data_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(damage_one_file(dir.path(), &mut Rng::with_seed(1)).unwrap(), None);
    }
}
