//! Segments in a directory: their order, their gaps, and what they restore.
#![allow(clippy::unwrap_used)]

use crate::{
    BackupPlan, BackupReader, Coverage, Manifest, ObjectRow, ObjectWriter, Place, Replay, Segment,
};
use bytes::Bytes;
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use tempfile::TempDir;

pub(crate) fn directory() -> (TempDir, Place) {
    let directory = tempfile::tempdir().unwrap();
    let place = Place::parse(directory.path().to_str().unwrap()).unwrap();
    (directory, place)
}

pub(crate) fn backup(at: u64) -> Manifest {
    Manifest { at: at.to_string(), digest: "0".to_owned(), ..Manifest::default() }
}

/// Writes the segment `follows` with those of `changes` that are above `after` and up to `until`.
pub(crate) fn append(
    place: &Place,
    [follows, after, until]: [u64; 3],
    changes: &[ObjectRow],
) -> bool {
    let segments = place.segments().unwrap();
    segments.folder().create().unwrap();
    let mut segment = Segment { until, ..Segment::after_backup(&backup(after), follows) };
    let mut own = changes.to_vec();
    own.retain(|change| (after + 1..=until).contains(&change.ts.get()));
    for part in own.chunks_mut(16) {
        part.sort_by(|a, b| a.key.cmp(&b.key));
        let mut writer = ObjectWriter::default();
        for row in part {
            writer.push(&row.key, row.ts, row.value.as_deref(), row.kind, row.expires_at);
        }
        let (file, entry) = writer.finish(segment.next_object_name(1), b"", b"");
        segments.folder().write_object(&entry.name, file).unwrap();
        segment.objects.push(entry);
    }
    segments.append(&segment, segments.numbers().last().copied()).unwrap()
}

#[test]
fn replay_has_the_last_change_of_each_key_at_any_instant() {
    for seed in 0..3_u64 {
        let random = |n: u64| crc32c::crc32c(&((seed << 32) + n).to_be_bytes()) >> 8;
        let change = |ts: u64| ObjectRow {
            key: format!("k{}", random(ts) % 23).into(),
            ts: Timestamp(ts),
            value: (random(ts + 500) % 4 > 0).then(|| Bytes::from(ts.to_string())),
            kind: ValueKind::String,
            expires_at: None,
        };
        let changes: Vec<_> = (2..=100).map(change).collect();
        let (_directory, place) = directory();
        for bounds in [[0, 1, 40], [40, 40, 41], [41, 41, 100]] {
            assert!(append(&place, bounds, &changes));
        }
        let segments = place.segments().unwrap();
        let expected = |after: u64, until: u64| {
            let own = changes.iter().filter(|row| (after + 1..=until).contains(&row.ts.get()));
            let last: BTreeMap<_, _> =
                own.map(|row| (row.key.clone(), row.value.clone())).collect();
            last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect::<Vec<_>>()
        };
        let read = |layers: &[(Place, Manifest)]| {
            let rows = BackupReader::new(layers, &KeyRange::all()).unwrap().map(Result::unwrap);
            rows.map(|row| (row.key, row.value)).collect::<Vec<_>>()
        };
        // A table of one byte makes a layer of every change.
        for (start, at, bytes) in [(1, 75 + seed, 1), (20, 40, 700), (40, 50 + seed, 1 << 20)] {
            let replay = Replay::within(&segments, &backup(start), Timestamp(at), bytes);
            let replay = replay.unwrap().unwrap();
            assert_eq!(read(&replay.layers), expected(start, at), "seed {seed}, at {at}");
            let all = [replay.rest.clone(), replay.layers.clone()].concat();
            assert_eq!(read(&all), expected(start, replay.last.until), "seed {seed}, at {at}");
        }
    }
}

#[test]
fn gap_is_no_damage_and_a_missing_segment_is() {
    let (directory, place) = directory();
    for bounds in [[0, 10, 20], [20, 20, 30], [30, 30, 40], [40, 50, 60]] {
        assert!(append(&place, bounds, &[]));
    }
    let backups = [10, 50].map(|at| (place.clone(), backup(at)));
    let coverage = || Coverage::new(&place.segments().unwrap(), &backups, true).unwrap();
    let replay = |at| Replay::new(&place.segments().unwrap(), &backup(10), Timestamp(at));
    assert_eq!(coverage().gaps(), [(Timestamp(40), Timestamp(50))]);
    assert!(coverage().damage.is_empty() && replay(41).unwrap().is_none());
    let end_before = |at| {
        let found = place.segments().unwrap().newest_before(Timestamp(at));
        found.map(|segment| segment.map_or(0, |segment| segment.until))
    };
    assert_eq!([10, 20, 25, 45, 50, 99].map(|at| end_before(at).unwrap()), [0, 20, 30, 40, 40, 60]);
    std::fs::remove_file(directory.path().join(format!("segments/{:020}.json", 20))).unwrap();
    assert_eq!(coverage().gaps(), [(Timestamp(20), Timestamp(50))]);
    assert_eq!(coverage().damage.len(), 1);
    assert!(replay(20).unwrap().is_some() && replay(35).unwrap_err().is_damage());
    assert!(end_before(20).is_ok() && end_before(25).unwrap_err().is_damage());
}

#[test]
fn segments_do_not_fork_even_after_a_prune() {
    let (_directory, place) = directory();
    for bounds in [[0, 10, 20], [20, 20, 30], [30, 30, 40]] {
        assert!(append(&place, bounds, &[]));
    }
    assert!(!append(&place, [30, 30, 45], &[]));
    place.segments().unwrap().delete_before(u64::MAX).unwrap();
    let segments = place.segments().unwrap();
    assert_eq!(segments.numbers(), [30]);
    let late = Segment { until: 50, ..Segment::after_backup(&backup(20), 20) };
    assert!(!segments.append(&late, Some(0)).unwrap());
    assert!(!segments.append(&Segment { follows: 0, ..late }, None).unwrap());
}

#[test]
fn append_ignores_stray_files_and_leaves_no_objects_if_it_cannot_begin() {
    let (directory, place) = directory();
    let folder = directory.path().join("segments");
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("x.json"), "").unwrap();
    assert!(append(&place, [0, 10, 20], &[]));
    std::fs::write(folder.join(format!("{:020}.json", 0)), "damaged").unwrap();
    let segments = place.segments().unwrap();
    let mut segment = Segment { until: 30, ..Segment::after_backup(&backup(20), 20) };
    let mut writer = ObjectWriter::default();
    writer.push(b"k", Timestamp(25), None, ValueKind::String, None);
    let (file, entry) = writer.finish(segment.next_object_name(1), b"", b"");
    segments.folder().write_object(&entry.name, file).unwrap();
    segment.objects.push(entry);
    assert!(segments.append(&segment, Some(0)).unwrap_err().is_damage());
    assert_eq!(segments.folder().names().unwrap().len(), 2);
}

#[test]
fn backup_is_unfinished_until_it_has_a_manifest() {
    let (directory, place) = directory();
    let path = directory.path().join("base");
    let base = Place::parse(path.to_str().unwrap()).unwrap();
    base.create().unwrap();
    base.begin(&BackupPlan::new(1, Timestamp(7), &KeyRange::all(), &[], None)).unwrap();
    assert_eq!(place.unfinished_timestamps().unwrap(), [Timestamp(7)]);
    std::fs::write(path.join("manifest.json"), "{}").unwrap();
    assert!(place.unfinished_timestamps().unwrap().is_empty());
}

#[test]
fn append_removes_the_objects_of_earlier_attempts_at_the_same_segment() {
    let (_directory, place) = directory();
    assert!(append(&place, [0, 10, 20], &[]));
    let names =
        [0, 20, 30].map(|number| Segment::after_backup(&backup(30), number).next_object_name(7));
    for name in &names {
        place.segments().unwrap().folder().write_object(name, Vec::new()).unwrap();
    }
    assert!(append(&place, [20, 20, 30], &[]));
    assert_eq!(names.map(|name| place.segments().unwrap().has_file(&name)), [true, false, true]);
}

#[test]
fn backup_in_the_idle_time_needs_no_earlier_segment() {
    let (directory, place) = directory();
    assert!(append(&place, [0, 10, 20], &[]));
    let idle = Segment { until: 40, ..Segment::after_backup(&backup(20), 20) };
    place.segments().unwrap().set_idle(&idle).unwrap();
    std::fs::write(directory.path().join(format!("segments/{:020}.json", 0)), "damaged").unwrap();
    let from = |at| place.segments().unwrap().between(&backup(at), Timestamp(40));
    assert!(from(10).is_err() && from(30).unwrap().is_some());
}
