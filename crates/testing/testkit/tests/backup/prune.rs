//! `backup prune` leaves backups that can be restored.

use super::fixture::Fixture;
use super::flip;
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn base_that_is_given_by_a_link_is_recorded_by_its_own_name() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    f.ok("backup create b/1");
    f.link("b/latest", "1");
    f.ok("backup create b/2 --base b/latest");
    f.link("b/latest", "2");
    assert_eq!(f.ok("backup prune b --keep 1 --yes").out, "0 backups deleted\n");
    assert_eq!(f.ok("backup show b/2").json()["base"], "1");
    assert_eq!(f.ok("restore b/latest --into r/").json()["rows"], 1);

    f.ok("backup create other/1");
    f.link("b/latest", "../other/1");
    f.ends("backup create b/3 --base b/latest", 2, "same directory");
}

#[tokio::test(flavor = "multi_thread")]
async fn base_that_was_recorded_as_a_link_is_found_by_its_content() {
    let f = Fixture::start().await;
    f.ok("put a/k 1");
    f.ok("put z/k 1");
    let first = f.ok("backup create b/1 --prefix a/").json();
    // All three have the same timestamp and digest.
    f.ok(&format!("backup create b/0 --prefix z/ --at {}", first["at"]));
    f.ok(&format!("backup create b/2 --prefix a/ --base b/1 --at {}", first["at"]));
    f.ok("put a/k 2");
    f.ok("backup create b/3 --prefix a/ --base b/2");
    for backup in ["b/2", "b/3"] {
        f.edit_manifest(backup, |manifest| manifest["base"]["name"] = "latest".into());
    }
    for to in ["2", "3", "gone"] {
        f.link("b/latest", to);
        assert_eq!(f.ok("backup prune b --keep 1 --yes").out, "0 backups deleted\n");
        for (backup, value) in [("b/2", "1\n"), ("b/3", "2\n")] {
            f.ok(&format!("restore {backup} --overwrite --yes"));
            assert_eq!(f.ok("get a/k").out, value);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_deletes_nothing_beside_a_damaged_manifest_or_a_missing_base() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    for backup in ["b/1", "b/2 --base b/1", "b/3 --base b/2"] {
        f.ok(&format!("backup create {backup}"));
    }
    fs::write(f.path("b/2/manifest.json"), "{").unwrap();
    f.ends("backup prune b --keep 1 --yes", 5, "b/2/manifest.json");
    f.ends("backup prune b --keep 1 --dry-run", 5, "nothing was deleted");
    fs::remove_dir_all(f.path("b/2")).unwrap();
    f.ends("backup prune b --keep 1 --yes", 5, "is missing");
    f.ok("restore b/1 --into r/");
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_does_not_count_backups_with_missing_or_changed_files() {
    let f = Fixture::start().await;
    f.ok("put a 1");
    for backup in ["b/1", "b/2", "b/3", "b/4", "b/5 --base b/4"] {
        f.ok(&format!("backup create {backup}"));
    }
    fs::remove_file(f.object("b/3")).unwrap();
    flip(&f.object("b/4"));
    let unread = f.run("backup prune b --keep 1 --no-verify --dry-run");
    let pruned = f.ends("backup prune b --keep 1 --yes", 0, "b/5 cannot be restored");
    assert_eq!(pruned.out, "1 backup deleted\n");
    f.ok("restore b/2 --into r/");
    assert!(unread.out.ends_with("3 backups would be deleted\n"), "{unread:?}");

    f.ok("backup create b/6");
    let dry = f.ok("backup prune b --keep 1 --dry-run");
    assert_eq!(dry.out, "b/5\nb/4\nb/3\nb/2\n4 backups would be deleted\n");
    assert_eq!(f.ok("backup prune b --keep 1 --yes").out, "4 backups deleted\n");
}

/// What the model knows about a backup, whose name is its number.
struct Made {
    base: Option<usize>,
    /// As `export` prints them.
    rows: String,
    is_damaged: bool,
    is_deleted: bool,
}

/// A directory of backups, and its model.
struct History<'a> {
    f: &'a Fixture,
    dir: String,
    rng: fastrand::Rng,
    made: Vec<Made>,
}

const EXPORT: &str = "export --format tsv";

impl History<'_> {
    fn place(&self, number: usize) -> String {
        format!("{}/{number}", self.dir)
    }

    fn chain(&self, number: usize) -> Vec<usize> {
        std::iter::successors(Some(number), |n| self.made[*n].base).collect()
    }

    /// The backups that exist and have no damage in their chain, newest first.
    fn intact(&self) -> Vec<usize> {
        let is_intact = |n: &usize| {
            !self.made[*n].is_deleted && self.chain(*n).iter().all(|n| !self.made[*n].is_damaged)
        };
        (0..self.made.len()).rev().filter(is_intact).collect()
    }

    fn create(&mut self) {
        let (f, number) = (self.f, self.made.len());
        f.ok(&format!("put k{} {number}", self.rng.u8(..6)));
        f.run(&format!("delete k{}", self.rng.u8(..12)));
        let base = self.intact().get(self.rng.usize(..3)).copied();
        let base = base.filter(|base| self.chain(*base).len() < 4);
        let mut line = format!("backup create {}", self.place(number));
        if let Some(base) = base {
            let link = format!("{}/latest", self.dir);
            f.link(&link, &base.to_string());
            line += &format!(" --base {}", if self.rng.bool() { link } else { self.place(base) });
        }
        f.ok(&line);
        self.made.push(Made { base, rows: f.ok(EXPORT).out, is_damaged: false, is_deleted: false });
    }

    fn damage(&mut self) {
        let Some(number) = self.intact().get(self.rng.usize(..3)).copied() else { return };
        let place = self.place(number);
        let (object, manifest) = (self.f.object(&place), self.f.path(&place).join("manifest.json"));
        match self.rng.u8(..5) {
            0 => flip(&object),
            1 => fs::write(object, "").unwrap(),
            2 => fs::remove_file(object).unwrap(),
            3 => fs::write(manifest, "{").unwrap(),
            _ => fs::remove_file(manifest).unwrap(),
        }
        self.made[number].is_damaged = true;
    }

    /// Returns the number of backups that were deleted.
    fn prune(&mut self) -> usize {
        let (f, keep, before) = (self.f, self.rng.usize(1..=3), self.intact());
        let existing: Vec<_> = (0..self.made.len()).filter(|n| !self.made[*n].is_deleted).collect();
        let pruned = f.run(&format!("backup prune {} --keep {keep} --yes", self.dir));
        let context = format!("{}, {keep} of {before:?}: {pruned:?}", self.dir);
        let mut deleted = existing.clone();
        deleted.retain(|n| !f.path(&self.place(*n)).exists());
        deleted.iter().for_each(|n| self.made[*n].is_deleted = true);
        assert!(before.iter().take(keep).all(|n| !deleted.contains(n)), "{context}");
        for number in self.intact() {
            f.ok(&format!("restore {} --overwrite --yes", self.place(number)));
            assert_eq!(f.ok(EXPORT).out, self.made[number].rows, "{context}");
        }
        if existing.len() == before.len() {
            let needed: Vec<_> = before.iter().take(keep).flat_map(|n| self.chain(*n)).collect();
            assert!(self.intact().iter().all(|n| needed.contains(n)), "too many stay: {context}");
        }
        if pruned.code != 0 {
            assert!(matches!(pruned.code, 4 | 5) && deleted.is_empty(), "{context}");
            // The operator follows the advice of the error.
            for number in existing.into_iter().filter(|n| !before.contains(n)) {
                fs::remove_dir_all(f.path(&self.place(number))).unwrap();
                self.made[number].is_deleted = true;
            }
        }
        deleted.len()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kept_backup_is_restored_after_random_backups_damage_and_prunes() {
    let f = Fixture::start().await;
    let mut deleted = 0;
    for seed in 0..5 {
        let (dir, rng) = (format!("seed-{seed}"), fastrand::Rng::with_seed(seed));
        let mut history = History { f: &f, dir, rng, made: Vec::new() };
        for _ in 0..20 {
            match history.rng.u8(..10) {
                0..6 => history.create(),
                6..8 => history.damage(),
                _ => deleted += history.prune(),
            }
        }
        deleted += history.prune();
    }
    assert!(deleted > 0, "no seed has deleted a backup");
}
