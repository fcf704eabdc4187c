//! Damaged manifests, segments, plans and records of pieces.

use crate::manifest::{CHECKSUM, MANIFEST, checksum};
use crate::plan::PLAN;
use crate::{BackupPlan, BaseBackup, Manifest, ObjectEntry, Piece, Place, Segment};
use isotherm_fuzz::fuzz;
use isotherm_types::{Key, KeyRange, Timestamp};
use serde::Serialize;
use serde_json::Value;

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts and numbers")
}

/// Runs `check` on a place whose file `name` has the input.
fn fuzz_file(target: &str, name: &str, samples: Vec<Vec<u8>>, check: impl Fn(&Place)) {
    let directory = tempfile::tempdir().expect("a directory");
    let place = Place::parse(directory.path().to_str().expect("a text")).expect("a path");
    fuzz(target, samples, |input| {
        std::fs::write(directory.path().join(name), input).expect("write a file");
        check(&place);
    });
}

fn base() -> BaseBackup {
    BaseBackup { name: "monday".to_owned(), at: "70".to_owned(), digest: "12".to_owned() }
}

fn plan(base: Option<BaseBackup>) -> BackupPlan {
    BackupPlan::new(7, Timestamp(77), &KeyRange::prefix(b"k"), &[Key::from("km")], base)
}

fn piece() -> Piece {
    let object = |number: usize, start: &str, end: &str| ObjectEntry {
        name: BackupPlan::object_name(7, number, 0),
        start: hex::encode(start),
        end: hex::encode(end),
        rows: 2,
        bytes: 30,
        size: 90,
        sha256: "ab".repeat(32),
    };
    let objects = vec![object(0, "k", "km"), object(1, "km", "l")];
    Piece { objects, rows: 4, bytes: 60, digest: "1234".to_owned(), is_extended: false }
}

fn manifest(base: Option<BaseBackup>) -> Manifest {
    let settings = [("history.retention".to_owned(), "10m".to_owned())].into();
    let empty = Manifest { digest: "1234".to_owned(), settings, base, ..Manifest::default() };
    let mut manifest = empty.of(Timestamp(77), &KeyRange::prefix(b"k"), b"k");
    manifest.add(piece());
    manifest
}

#[test]
fn damaged_manifest_is_refused_or_read_the_same_again() {
    let (complete, based) = (manifest(None), manifest(Some(base())));
    let expiring = Manifest { format: 3, ..based.clone() };
    // Changes get past the checksum only in the manifests that have none.
    let samples = vec![json(&complete), json(&based), json(&expiring), json(&complete.to_json())];
    fuzz_file("backup_manifest", MANIFEST, samples, |place| {
        let Ok(manifest) = place.manifest() else { return };
        let span = manifest.span().expect("checked when it was read");
        let mut next = span.start().clone();
        for object in &manifest.objects {
            assert!(!object.name.contains('/') && object.name != "..", "{}", object.name);
            let part = object.span().expect("checked when it was read");
            assert_eq!(part.start(), &next);
            next = part.end().clone();
        }
        assert!(manifest.objects.is_empty() || *span.end() == next);
        assert!(manifest.range_bounds().len() <= manifest.objects.len());
        let Value::Object(fields) = manifest.to_json() else { panic!("a manifest has fields") };
        assert_eq!(Manifest::from_json(fields, "").expect("just encoded"), manifest);
    });
}

#[test]
fn damaged_plan_is_refused_or_read_the_same_again() {
    let empty_cut = BackupPlan::new(7, Timestamp(77), &KeyRange::all(), &[Key::new()], None);
    let samples = vec![json(&plan(None)), json(&plan(Some(base()))), json(&empty_cut)];
    fuzz_file("backup_plan", PLAN, samples, |place| {
        let Ok(Some(plan)) = place.plan() else { return };
        assert_eq!(serde_json::from_slice::<BackupPlan>(&json(&plan)).expect("just encoded"), plan);
        let (Some(_), Some(_), Some(spans)) = (plan.id(), plan.at(), plan.spans()) else { return };
        assert!(!plan.piece_name(0).contains('/'), "a name leads out of the directory");
        assert!(spans.is_sorted_by(|before, after| before.end() == after.start()));
        assert!(spans.is_sorted_by(|before, after| !before.overlaps(after)));
    });
}

#[test]
fn damaged_piece_is_refused_or_added_to_a_manifest() {
    let (plan, before) = (plan(None), manifest(None));
    let largest = Piece { rows: u64::MAX, bytes: u64::MAX, is_extended: true, ..piece() };
    let samples = vec![json(&piece()), json(&largest)];
    fuzz_file("backup_piece", &plan.piece_name(0), samples, |place| {
        let Ok(Some(piece)) = place.piece(&plan, 0) else { return };
        assert_eq!(serde_json::from_slice::<Piece>(&json(&piece)).expect("just encoded"), piece);
        let mut manifest = before.clone();
        manifest.add(piece);
        assert!(manifest.rows >= before.rows && manifest.bytes >= before.bytes);
    });
}

#[test]
fn damaged_segment_is_refused_or_read_the_same_again() {
    let first = Segment::after_backup(&manifest(None), 0);
    let first = Segment { until: 99, objects: piece().objects, ..first };
    let idle = Segment { until: 120, ..first.successor() };
    fuzz("backup_segment", [json(&first), json(&idle)], |input| {
        let Ok(mut value @ Value::Object(_)) = serde_json::from_slice::<Value>(input) else {
            return;
        };
        // Otherwise no change would get past the checksum.
        value[CHECKSUM] = checksum(&mut value);
        let read =
            |value: Value| Segment::from_json(serde_json::from_value(value).expect("fields"), "");
        let Ok(segment) = read(value) else { return };
        assert!(segment.follows <= segment.after && segment.after < segment.until);
        assert!(segment.objects.iter().all(|object| !object.name.contains('/')));
        assert_eq!(read(segment.to_json()).expect("just encoded"), segment);
    });
}
