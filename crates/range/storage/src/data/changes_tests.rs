//! Compares changes with their definition, in random histories.
#![allow(clippy::unwrap_used)]

use super::{Change, ChangeWindow, DataBatch, DataEngine, DataOptions, DataSnapshot, Overlay};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::ops::{ControlFlow, Range};

const KEYS: [&[u8]; 4] = [b"a", b"a\0", b"ab", b"b"];
const LAST_TS: u64 = 40;

fn write_history(engine: &DataEngine, prefix: &[u8], random: &mut fastrand::Rng) -> Vec<Key> {
    let keys: Vec<Key> = KEYS.iter().map(|key| [prefix, *key].concat().into()).collect();
    engine.write(random_batch(engine, &keys, 1..LAST_TS - 5, random)).unwrap();
    keys
}

/// Puts with and without a deadline, deletes and sweeps, often several at one timestamp.
fn random_batch(
    engine: &DataEngine,
    keys: &[Key],
    timestamps: Range<u64>,
    random: &mut fastrand::Rng,
) -> DataBatch {
    let mut overlay = Overlay::new(engine);
    for ts in timestamps {
        for index in 0..random.u32(..3) {
            let (key, ts) = (&keys[random.usize(..keys.len())], Timestamp(ts));
            let value = format!("{}.{index}", ts.get()).into();
            let deadline = random.bool().then(|| Timestamp(ts.get() + random.u64(1..8)));
            match random.u8(..5) {
                0 => overlay.set(key, None, ts, index).unwrap(),
                1 => drop(overlay.expire(key, ts).unwrap()),
                _ => overlay.set_typed(key, value, ValueKind::String, deadline, ts, index).unwrap(),
            }
        }
    }
    let mut batch = DataBatch::new();
    overlay.drain_into(&mut batch);
    batch
}

/// The changes as point reads show them.
fn by_definition(snapshot: &DataSnapshot, keys: &[Key], window: ChangeWindow) -> Vec<Change> {
    let mut all = Vec::new();
    for key in keys {
        let get = |ts| snapshot.get(key, Some(Timestamp(ts))).unwrap();
        let mut own = Vec::new();
        for ts in (window.after.get() + 1..=window.until.get()).filter(|ts| get(*ts) != get(ts - 1))
        {
            let (old, row, ts) = (get(ts - 1), get(ts), Timestamp(ts));
            let is_expiry = row.is_none() && old.as_ref().unwrap().expires_at == Some(ts);
            let previous = if window.coalesce { get(window.after.get()) } else { old };
            let previous = previous.filter(|_| window.with_previous);
            own.push(Change { key: key.clone(), ts, row, is_expiry, previous });
        }
        all.extend(own.split_off(if window.coalesce { own.len().saturating_sub(1) } else { 0 }));
    }
    all
}

/// Reads all pages. Returns their changes, and how many pages have ended within a key.
fn in_pages(
    snapshot: &DataSnapshot,
    span: KeyRange,
    candidates: Option<&[Key]>,
    window: ChangeWindow,
    bytes_max: usize,
) -> (Vec<Change>, usize) {
    let (mut all, mut cuts, mut open) = (Vec::new(), 0, vec![(span, window)]);
    while let Some((span, window)) = open.pop() {
        let inside = candidates.into_iter().flatten().filter(|key| span.contains(key));
        let inside: Vec<&[u8]> = inside.map(|key| &key[..]).collect();
        let (keys, go_on) = (candidates.map(|_| &inside[..]), |_| ControlFlow::Continue(()));
        let page = snapshot.changes(&span, keys, window, bytes_max, go_on).unwrap();
        all.extend(page.changes);
        open.extend(
            page.last.as_ref().and_then(|last| span.after(last)).map(|left| (left, window)),
        );
        if let Some(after) = page.cut_at {
            assert!(window.after < after, "no progress in {window:?}");
            open.push((KeyRange::point(&page.last.unwrap()), ChangeWindow { after, ..window }));
            cuts += 1;
        }
    }
    (all, cuts)
}

#[test]
fn changes_are_the_differences_between_reads_at_neighbouring_timestamps() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
    let (mut compared, mut cut) = (0, 0);
    for seed in 0..200 {
        let (random, prefix) = (&mut fastrand::Rng::with_seed(seed), format!("{seed:03}/"));
        let keys = write_history(&engine, prefix.as_bytes(), random);
        let snapshot = engine.snapshot();
        for _ in 0..10 {
            let after = random.u64(..LAST_TS);
            let window = ChangeWindow {
                after: Timestamp(after),
                until: Timestamp(random.u64(after + 1..=LAST_TS)),
                coalesce: random.bool(),
                with_previous: random.bool(),
                keys_only: false,
            };
            let (span, candidates) =
                (KeyRange::prefix(prefix.as_bytes()), random.bool().then_some(&keys[..]));
            let (found, cuts) =
                in_pages(&snapshot, span, candidates, window, random.usize(1..1500));
            assert_eq!(found, by_definition(&snapshot, &keys, window), "seed {seed}: {window:?}");
            (compared, cut) = (compared + found.len(), cut + cuts);
        }
    }
    assert!(compared > 5_000 && cut > 10, "{compared} changes, {cut} pages that end within a key");
}

#[test]
fn versions_that_go_ahead_of_their_batch_change_no_read() {
    let tmp = tempfile::tempdir().unwrap();
    let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
    let (applied, mut ahead) = (LAST_TS - 6, 0);
    for seed in 0..200 {
        let (random, prefix) = (&mut fastrand::Rng::with_seed(seed), format!("{seed:03}/"));
        let keys = write_history(&engine, prefix.as_bytes(), random);
        let before = engine.snapshot();
        let mut batch = random_batch(&engine, &keys, applied + 1..2 * LAST_TS, random);
        let Some(history) = batch.take_history_above(0) else { continue };
        engine.write(history).unwrap();
        ahead += 1;
        let snapshot = engine.snapshot();
        for (key, at) in keys.iter().flat_map(|key| (0..=applied).map(move |at| (key, at))) {
            let at = Some(Timestamp(at));
            assert_eq!(snapshot.get(key, at).unwrap(), before.get(key, at).unwrap(), "seed {seed}");
        }
        for after in 0..applied {
            let window = ChangeWindow {
                after: Timestamp(after),
                until: Timestamp(random.u64(after + 1..=applied)),
                coalesce: random.bool(),
                with_previous: random.bool(),
                keys_only: false,
            };
            let span = KeyRange::prefix(prefix.as_bytes());
            let (found, _) = in_pages(&snapshot, span, None, window, random.usize(1..1500));
            assert_eq!(found, by_definition(&before, &keys, window), "seed {seed}: {window:?}");
        }
    }
    assert!(ahead > 150, "{ahead}");
}
