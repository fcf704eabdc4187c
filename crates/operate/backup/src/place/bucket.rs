//! A folder of a bucket with the protocol of S3.
//!
//! The library percent-encodes some characters of a name, such as `#` and all that are not ASCII, and stores the object
//! under the encoded name. Other tools store names as they are. Addresses have the plain name in both cases.

use super::s3_client::{block_on, send, wait};
use super::storage::{Entries, Storage};
use crate::plan::LOCK;
use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::{Path, PathPart};
use object_store::{Error, GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutOptions};
use std::fmt::{self, Display};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// Files that are removed at once.
const REMOVED_AT_ONCE: usize = 16;
/// How often a conditional put is sent that has failed and left no object.
const CREATE_ATTEMPTS: usize = 3;
const CONDITION_TEST: &str = "conditional-write-test";

/// A folder of a bucket. It has no locks: two commands that copy to the same place use different names for their files
/// (`plan.rs`), and only one can create the manifest.
#[derive(Debug, Clone)]
pub(super) struct Bucket {
    store: Arc<dyn ObjectStore>,
    /// `s3://NAME`
    address: String,
    folder: Path,
}

impl Bucket {
    /// The folder with the address `s3://BUCKET/FOLDER`. Sends requests only for names that have two forms.
    pub(super) fn open(
        store: Arc<dyn ObjectStore>,
        bucket: &str,
        folder: &str,
    ) -> io::Result<Self> {
        let mut found = Self { store, address: format!("s3://{bucket}"), folder: Path::ROOT };
        for name in folder.split('/').filter(|name| !name.is_empty()) {
            let (encoded, literal) = (found.path(name), found.literal_path(name));
            let is_literal =
                literal != encoded && !found.is_used(&encoded)? && found.is_used(&literal)?;
            found.folder = if is_literal { literal } else { encoded };
        }
        Ok(found)
    }

    /// Whether this client sees anything in `folder`.
    fn is_used(&self, folder: &Path) -> io::Result<bool> {
        match wait(|| self.store.list_with_delimiter(Some(folder))) {
            Ok(found) => Ok(!found.objects.is_empty() || !found.common_prefixes.is_empty()),
            // The rights of this client may begin further down.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The path of what is stored under exactly this name.
    fn literal_path(&self, name: &str) -> Path {
        self.folder.clone().join(PathPart::parse(name).unwrap_or_else(|_| PathPart::from(name)))
    }

    async fn get(&self, name: &str, max: u64) -> object_store::Result<io::Result<Vec<u8>>> {
        let found = self.store.get_opts(&self.path(name), GetOptions::default()).await?;
        match found.meta.size > max {
            true => Ok(Err(ErrorKind::FileTooLarge.into())),
            false => Ok(Ok(found.bytes().await?.into())),
        }
    }

    fn put(&self, name: &str, bytes: &Bytes, mode: &PutMode) -> io::Result<()> {
        let path = self.path(name);
        let options = || PutOptions { mode: mode.clone(), ..PutOptions::default() };
        wait(|| self.store.put_opts(&path, bytes.clone().into(), options())).map(drop)
    }

    /// Writes an object that must not exist. After a lost response the put fails although it has taken effect, so the
    /// content of the object decides.
    fn put_new(&self, name: &str, bytes: &Bytes) -> io::Result<()> {
        let mut left = CREATE_ATTEMPTS;
        loop {
            let Err(error) = self.put(name, bytes, &PutMode::Create) else { return Ok(()) };
            left -= 1;
            match self.read(name, bytes.len() as u64) {
                Ok(found) if found[..] == bytes[..] => return Ok(()),
                Err(absent) if absent.kind() == ErrorKind::NotFound && left > 0 => {}
                _ => return Err(error),
            }
        }
    }

    fn path(&self, name: &str) -> Path {
        self.folder.clone().join(name)
    }

    fn with_folder(&self, folder: Path) -> Arc<dyn Storage> {
        Arc::new(Self { folder, ..self.clone() })
    }
}

impl Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.folder.parts().map(|part| plain_name(part.as_ref())).collect();
        write!(f, "{}/{}", self.address, names.join("/"))
    }
}

/// The name in an address for a name in the bucket.
fn plain_name(stored: &str) -> String {
    let decoded = Path::from_url_path(stored).ok().map(|path| path.to_string());
    let decoded = decoded.filter(|name| PathPart::from(name.as_str()).as_ref() == stored);
    decoded.unwrap_or_else(|| stored.to_owned())
}

impl Storage for Bucket {
    fn id(&self) -> String {
        format!("{}/{}", self.address, self.folder)
    }

    fn create(&self) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self) -> io::Result<Option<File>> {
        Ok(None)
    }

    fn entries(&self) -> io::Result<Entries> {
        let mut found = wait(|| self.store.list_with_delimiter(Some(&self.folder)))?;
        // Web consoles create a folder as an empty object with its name.
        found.objects.retain(|object| object.location != self.folder);
        let name = |path: &Path| path.filename().map(str::to_owned);
        Ok(Entries {
            files: found.objects.iter().filter_map(|object| name(&object.location)).collect(),
            folders: found.common_prefixes.iter().filter_map(name).collect(),
        })
    }

    fn read(&self, name: &str, max: u64) -> io::Result<Vec<u8>> {
        wait(|| self.get(name, max))?
    }

    fn read_all(&self, files: &[(&str, u64)]) -> Vec<io::Result<Vec<u8>>> {
        let reads = files.iter().map(|&(name, max)| send(move || self.get(name, max)));
        block_on(join_all(reads)).into_iter().map(|read| read?).collect()
    }

    fn ignores_conditions(&self) -> io::Result<bool> {
        // The first write can create the file. It stays, because a follower needs no right to delete.
        for _ in 0..2 {
            match self.put_new(CONDITION_TEST, &rand::random::<u128>().to_string().into()) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(false),
                written => written?,
            }
        }
        Ok(true)
    }

    fn write(&self, name: &str, bytes: Vec<u8>, replaces: bool) -> io::Result<()> {
        let bytes = Bytes::from(bytes);
        if replaces {
            self.put(name, &bytes, &PutMode::Overwrite)
        } else {
            self.put_new(name, &bytes)
        }
    }

    fn remove(&self, names: Vec<String>) -> io::Result<()> {
        wait(|| {
            let removals = stream::iter(names.clone()).map(move |name| async move {
                match self.store.delete(&self.path(&name)).await {
                    Err(Error::NotFound { .. }) => Ok(()),
                    removed => removed,
                }
            });
            removals.buffer_unordered(REMOVED_AT_ONCE).try_collect::<()>()
        })
    }

    fn check_removal(&self) -> io::Result<()> {
        // S3 has no request for rights. A backup in a bucket does not use this file.
        self.remove(vec![LOCK.to_owned()])
    }

    fn folder(&self, name: &str) -> Arc<dyn Storage> {
        self.with_folder(self.literal_path(name))
    }

    fn canonical(&self) -> io::Result<Arc<dyn Storage>> {
        Ok(Arc::new(self.clone()))
    }

    fn parent(&self) -> io::Result<Arc<dyn Storage>> {
        Ok(self.with_folder(self.folder.parent().unwrap_or_default()))
    }

    fn sibling(&self, name: &str) -> io::Result<Arc<dyn Storage>> {
        Ok(self.with_folder(self.folder.parent().unwrap_or_default().join(name)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use object_store::memory::InMemory;

    #[tokio::test(flavor = "multi_thread")]
    async fn folder_of_a_bucket_behaves_like_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let directory = super::super::directory::Directory(dir.path().join("backups"));
        let bucket = Bucket::open(Arc::new(InMemory::new()), "b", "backups").unwrap();
        for storage in [&directory as &dyn Storage, &bucket] {
            storage.create().unwrap();
            assert_eq!(storage.entries().unwrap(), Entries::default());
            let first = storage.folder("first");
            first.create().unwrap();
            first.write("a", b"1".to_vec(), false).unwrap();
            let exists = first.write("a", b"2".to_vec(), false).unwrap_err();
            assert_eq!(exists.kind(), ErrorKind::AlreadyExists, "{storage}");
            assert_eq!(first.read("a", 1).unwrap(), b"1");
            first.write("a", b"33".to_vec(), true).unwrap();
            assert_eq!(first.read("a", 1).unwrap_err().kind(), ErrorKind::FileTooLarge);
            assert_eq!(first.read("b", 1).unwrap_err().kind(), ErrorKind::NotFound, "{storage}");
            let folders = Entries { folders: vec!["first".to_owned()], ..Entries::default() };
            assert_eq!(storage.entries().unwrap(), folders);
            let same = first.sibling("second").unwrap().sibling("first");
            // The directory of the second one does not exist.
            if let Ok(same) = same {
                assert_eq!(same.read("a", 2).unwrap(), b"33");
            }
            first.remove(vec!["a".to_owned(), "b".to_owned()]).unwrap();
            assert_eq!(storage.entries().unwrap(), Entries::default(), "{storage}");
        }
    }
}
