//! Damaged files with the load history.

use super::{
    ActivityColumn, ActivityHistory, ClusterEvent, EventKind, HotPrefix, LoadColumn, LoadEvent,
    LoadHistory, SpanLoad,
};
use isotherm_codec as codec;
use isotherm_fuzz::{check_record, fuzz};
use isotherm_types::activity::Figures;
use isotherm_types::{Key, NodeId, RangeId};

const START_MS: u64 = 1_700_000_400_000;

fn column(ends_ms: u64, seconds: u32) -> LoadColumn {
    let load = SpanLoad { reads: 1.0, writes: 2.0, bytes: 300.0, cores: 0.5 };
    LoadColumn::new(ends_ms, seconds, [(&b""[..], load), (&b"m"[..], load)])
}

#[test]
fn damaged_load_history_is_refused_or_continued() {
    let mut sample = LoadHistory::default();
    for (after_ms, seconds) in [(0, 300), (60_000, 60), (70_000, 10), (80_000, 10)] {
        sample.add(column(START_MS + after_ms, seconds));
    }
    sample.add_event(LoadEvent::new(START_MS, RangeId(3), &Key::from("m"), ["split", "load", ""]));
    fuzz("load_history", [codec::encode(&sample)], |input| {
        check_record::<_, LoadHistory>(input);
        let Ok(mut history) = codec::decode::<LoadHistory, _>(input) else { return };
        let spans: usize = history.columns_after(0).map(|column| column.spans().count()).sum();
        assert!(spans < input.len());
        // After this gap the stored columns are averaged into wider ones.
        let ends_ms = history.ends_ms().saturating_add(300_000);
        history.add(column(ends_ms, LoadHistory::SECONDS));
        assert_eq!(history.ends_ms(), ends_ms);
        codec::decode::<LoadHistory, _>(&codec::encode(&history)).expect("just encoded");
    });
}

#[test]
fn damaged_activity_history_is_refused_or_continued() {
    let column = |ends_ms, seconds| ActivityColumn {
        ends_ms,
        seconds,
        cluster: Figures::default(),
        nodes: vec![(NodeId(1), Figures::default())],
        hot: vec![HotPrefix { prefix: b"user/".into(), share: 0.5, ..HotPrefix::default() }],
    };
    let mut sample = ActivityHistory::default();
    for (after_ms, seconds) in [(0, 300), (60_000, 60), (70_000, 10), (80_000, 10)] {
        sample.add(column(START_MS + after_ms, seconds));
    }
    sample.add_event(ClusterEvent::new(
        START_MS,
        EventKind::Failure,
        Some(NodeId(1)),
        "n1 is down".into(),
    ));
    fuzz("activity_history", [codec::encode(&sample)], |input| {
        let Ok(mut history) = codec::decode::<ActivityHistory, _>(input) else { return };
        let ends_ms = history.ends_ms().saturating_add(300_000);
        history.add(column(ends_ms, ActivityHistory::SECONDS));
        assert_eq!(history.ends_ms(), ends_ms);
        codec::decode::<ActivityHistory, _>(&codec::encode(&history)).expect("just encoded");
    });
}
