//! Finds out whether the directory of a follower needs a new backup. That can take long, so it runs beside the follower.

use crate::Result;
use isotherm_backup::{BackupError, Manifest, ObjectEntry, Place, Segments};
use isotherm_client::Client;
use isotherm_task::blocking;
use isotherm_types::Timestamp;

/// Looks at the backups and segments of one cluster and prefix, and ignores other backups.
pub struct Inspector {
    client: Client,
    place: Place,
    prefix: Vec<u8>,
}

/// The result of [`Inspector::inspect`].
#[derive(Debug, Default)]
pub struct Inspection {
    /// The timestamp of the newest backup, and why it does not lead to the end of the segments.
    pub damage: Option<(Timestamp, String)>,
    /// Number of segments, with which the cost of an inspection grows.
    pub segments: usize,
}

impl Inspector {
    /// An inspector for the directory of the follower with the same arguments.
    pub fn new(client: Client, place: Place, prefix: &[u8]) -> Self {
        Self { client, place, prefix: prefix.to_vec() }
    }

    /// Whether the store would let two followers replace each other's segments. The test can leave a small file.
    pub async fn ignores_conditions(&self) -> Result<bool> {
        let place = self.place.clone();
        Ok(blocking(move || place.ignores_conditions()).await??)
    }

    /// The newest backup whose manifest is intact.
    pub async fn newest_backup(&self) -> Result<Option<(Place, Manifest)>> {
        let cluster = self.client.admin().status().await?.cluster_id.get().to_string();
        let place = self.place.clone();
        let mut backups = blocking(move || place.readable_backups()).await??;
        backups.retain(|(_, own)| own.cluster == cluster && own.prefix() == self.prefix);
        Ok(backups.into_iter().max_by_key(|(_, own)| own.timestamp()))
    }

    /// The timestamp of the newest backup, if the segments since justify a new one at `now`.
    pub async fn outweighed_backup(&self, now: Timestamp) -> Result<Option<Timestamp>> {
        let Some((_, manifest)) = self.newest_backup().await? else { return Ok(None) };
        let (place, at) = (self.place.clone(), manifest.timestamp());
        let weigh = move || -> isotherm_backup::Result<bool> {
            place.segments()?.despite_merges(|listed| listed.outweigh(&manifest, now))
        };
        Ok(blocking(weigh).await??.then_some(at))
    }

    /// Checks the manifests of the newest backup and of the segments since, and that their objects exist. It compares up to
    /// `read_bytes` of these with their checksums, the newest first.
    pub async fn inspect(&self, read_bytes: u64) -> Result<Inspection> {
        let Some((backup, manifest)) = self.newest_backup().await? else {
            return Ok(Inspection::default());
        };
        let place = self.place.clone();
        let inspect = move || {
            let segments = place.segments()?;
            let checked =
                segments.despite_merges(|listed| check(listed, &backup, &manifest, read_bytes));
            let damage = match checked {
                Err(error) if error.is_damage() => Some((manifest.timestamp(), error.to_string())),
                checked => checked.map(|()| None)?,
            };
            Ok(Inspection { damage, segments: segments.numbers().len() })
        };
        blocking(inspect).await?
    }
}

fn check(
    segments: &Segments,
    backup: &Place,
    manifest: &Manifest,
    mut read_bytes: u64,
) -> isotherm_backup::Result<()> {
    // An object that is not listed is read too, because a listing can miss what is written meanwhile.
    let mut is_read = |object: &ObjectEntry, is_listed: bool| {
        read_bytes = read_bytes.saturating_sub(object.size);
        read_bytes > 0 || !is_listed
    };
    // The follower itself stops at a damaged last segment, and no backup would repair that.
    let end = Timestamp(segments.source()?.map_or(0, |newest| newest.until));
    if end > manifest.timestamp() {
        let Some((mut objects, _)) = segments.between(manifest, end)? else {
            let why = "the backup after its last gap is missing".to_owned();
            return Err(BackupError::Damaged { name: segments.folder().to_string(), why });
        };
        objects.reverse();
        objects.retain(|object| is_read(object, segments.has_file(&object.name)));
        segments.folder().check_objects(&objects)?;
    }
    for (place, Manifest { mut objects, .. }) in backup.chain()? {
        let names = place.names()?;
        objects.retain(|object| is_read(object, names.binary_search(&object.name).is_ok()));
        place.check_objects(&objects)?;
    }
    Ok(())
}
