//! Finds the backups that a backup is based on.
//!
//! A base is identified by its content: its span, timestamp and digest. Its recorded name only says where to look
//! first, because it can be that of a link that has moved since, or of a directory that was renamed.

use super::Place;
use crate::manifest::{BaseBackup, is_name};
use crate::{BackupError, Manifest, Result};
use isotherm_types::KeyRange;
use std::io::ErrorKind;

/// Most backups that a restore reads together: each keeps an object in memory.
const CHAIN_MAX: usize = 10;

impl Place {
    /// This backup, the one that it is based on, and so on until a complete one. Fails if one of them is missing. Only
    /// the first manifest has its settings.
    pub fn chain(&self) -> Result<Vec<(Self, Manifest)>> {
        Self::chain_from((self.clone(), self.manifest()?))
    }

    /// Like [`Self::chain`] from `base` on, which the backup of `span` in this place is based on. The backup in this place
    /// need not be complete.
    pub fn base_chain(&self, base: &BaseBackup, span: &KeyRange) -> Result<Vec<(Self, Manifest)>> {
        Self::chain_from(self.based_on(base, Some(span), &[])?)
    }

    fn chain_from(newest: (Self, Manifest)) -> Result<Vec<(Self, Manifest)>> {
        let span = newest.1.span();
        let mut visited = vec![newest.0.canonical()?.id()];
        let mut chain = vec![newest];
        while let Some((place, Manifest { base: Some(base), .. })) = chain.last() {
            if chain.len() == CHAIN_MAX {
                let why = format!("more than {CHAIN_MAX} backups are based on each other");
                return Err(BackupError::damaged(&place.to_string(), why));
            }
            let next = place.based_on(base, span.as_ref(), &visited)?;
            visited.push(next.0.id());
            chain.push(next);
        }
        Ok(chain)
    }

    /// Finds the backup `base` beside this one, by an address without links. The `visited` ones are excluded, because a
    /// backup as of the same timestamp as its base has the same content.
    fn based_on(
        &self,
        base: &BaseBackup,
        span: Option<&KeyRange>,
        visited: &[String],
    ) -> Result<(Self, Manifest)> {
        let damaged = |why: String| BackupError::damaged(&self.to_string(), why);
        if !is_name(&base.name) {
            return Err(damaged(format!("{:?} is not the name of a backup beside it", base.name)));
        }
        let is_base = |place: &Self, manifest: &Manifest| {
            (&manifest.at, &manifest.digest) == (&base.at, &base.digest)
                && manifest.span().as_ref() == span
                && !visited.contains(&place.id())
        };
        let named = Self { storage: self.storage.sibling(&base.name).map_err(self.at(""))? };
        let named = named.canonical().unwrap_or(named);
        let mut failure = match named.manifest_of_rows() {
            Ok(manifest) if is_base(&named, &manifest) => return Ok((named, manifest)),
            Ok(_) => damaged(format!("it is based on another backup than the one in {named}")),
            Err(BackupError::Incomplete(_)) => {
                damaged(format!("the backup {named}, which it is based on, is missing"))
            }
            Err(error) => error,
        };
        let mut found = Vec::new();
        for place in self.parent()?.folders()? {
            match place.manifest_of_rows() {
                Ok(manifest) if is_base(&place, &manifest) => found.push((place, manifest)),
                // It may be the base, which is then out of reach and not lost.
                Err(error) if is_outage(&error) => failure = error,
                _ => {}
            }
        }
        // Among equal backups, one is chosen that does not depend on the others.
        let best = found
            .into_iter()
            .min_by_key(|(_, manifest)| manifest.base.as_ref().map(|own| own.at == base.at));
        best.ok_or(failure)
    }

    /// The same place, by an address without links.
    pub fn canonical(&self) -> Result<Self> {
        Ok(Self { storage: self.storage.canonical().map_err(self.at(""))? })
    }

    /// What the manifest of a new backup in this place says about the backup `base` that it is based on. Fails if they are
    /// not beside each other: a chain of backups is moved as a whole.
    pub fn base(&self, base: &Self) -> Result<BaseBackup> {
        let chain = base.chain()?;
        let refused = |why: String| Err(BackupError::Address(why));
        if chain.len() >= CHAIN_MAX {
            return refused(format!(
                "{base} is the last of {CHAIN_MAX} backups that are based on each other: make a complete backup"
            ));
        }
        let (real, manifest) = (base.canonical()?, &chain[0].1);
        let wanted = BaseBackup::of(&real.name(), manifest);
        if !is_name(&wanted.name) {
            return refused(format!("the name of a base must not begin with a dot: rename {real}"));
        }
        let parent =
            |place: &Self| place.storage.parent().map(|parent| parent.id()).map_err(place.at(""));
        match self.based_on(&wanted, manifest.span().as_ref(), &[]) {
            // A prune in another directory would not know that its backup is needed.
            Ok((found, _)) if parent(&found)? == parent(self)? => Ok(wanted),
            Err(error) if !error.is_damage() => Err(error),
            _ => refused(format!("{self} must be in the same directory as its base {real}")),
        }
    }

    /// The backups in its subdirectories that are based on another one, each with that base. Includes those that are not
    /// complete. Fails if the base of one is unknown, because it is damaged, unreadable or has a newer format.
    pub fn bases(&self) -> Result<Vec<(Self, BaseBackup)>> {
        let mut bases = Vec::new();
        for place in self.folders()? {
            if place.name().contains(char::REPLACEMENT_CHARACTER) {
                return Err(BackupError::damaged(&place.to_string(), "its name is not UTF-8"));
            }
            // In this order, because the plan is removed after the manifest was written.
            let plan = place.plan();
            let base = match place.manifest() {
                Err(BackupError::Incomplete(_)) => plan?.and_then(|plan| plan.base().cloned()),
                manifest => manifest?.base,
            };
            bases.extend(base.map(|base| (place, base)));
        }
        Ok(bases)
    }
}

/// Whether the storage has failed. Directories of other users are no failure.
fn is_outage(error: &BackupError) -> bool {
    matches!(error, BackupError::File { source, .. } if source.kind() != ErrorKind::PermissionDenied)
}
