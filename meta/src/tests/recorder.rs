//! The load history of a leader and of the other members.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, three_members};
use super::test_member::eventually;
use crate::load_history::LoadEvent;
use crate::recording::{ActivityPage, HistorySource, LoadPage, Recorder};
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_local_net::Net;
use isotherm_proto::internal as pb;
use isotherm_storage::{DataDir, HistoryFile};
use isotherm_types::{Key, RangeId};
use std::sync::Arc;

/// Reads the history of a member of the same test.
struct Of(Arc<Recorder>);

impl HistorySource for Of {
    fn load<'a>(&'a self, _: &'a str, after_ms: u64) -> BoxFuture<'a, Result<LoadPage, String>> {
        futures::future::ok(self.0.history().page_after(after_ms, 1)).boxed()
    }

    fn activity<'a>(
        &'a self,
        _: &'a str,
        after_ms: u64,
    ) -> BoxFuture<'a, Result<ActivityPage, String>> {
        futures::future::ok(self.0.activity().page_after(after_ms, 1)).boxed()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_members_copy_the_load_that_the_leader_measures() {
    let dir = tempfile::tempdir().unwrap();
    let (members, leader) = three_members(&Arc::new(Net::default()), dir.path()).await;
    let leader = &members[leader];
    let nodes = bootstrapped(leader).await;
    let rates = pb::Rates { writes: 70.0, cores: 0.5, ..Default::default() };
    let load = pb::RangeLoad { range_id: 2, term: 3, slow: Some(rates), ..Default::default() };
    let activity = Some(pb::Activity { micros: 1, errors: 7, ..Default::default() });
    let report = pb::HeartbeatRequest { seeded: 1, loads: vec![load], activity, ..beat(&nodes[0]) };
    leader.service.heartbeat(report).unwrap();
    let recorder = &leader.parts.recorder;
    let measured = |recorder: &Recorder| recorder.history().columns_after(0).count();
    let measure = || {
        recorder.measure();
        // Columns of the same millisecond replace each other.
        std::thread::sleep(std::time::Duration::from_millis(2));
        measured(recorder) >= 3
    };
    eventually("the load is measured", measure).await;
    let last = recorder.history().columns_after(0).last().cloned().unwrap();
    let writes: Vec<_> = last.spans().map(|(_, load)| load.writes).collect();
    assert_eq!(writes, [0.0, 70.0, 0.0, 0.0, 0.0, 0.0]);
    let has_errors = |recorder: &Recorder| {
        recorder.activity().columns_after(0).filter(|c| c.cluster.errors > 0.0).count()
    };
    assert_eq!(has_errors(recorder), 1, "a report counts in one column");
    let texts = ["split r2", "it is hot", ""];
    recorder.note(LoadEvent::new(last.ends_ms + 1, RangeId(2), &Key::from_static(b"k"), texts));

    let other = members.iter().find(|member| member.id() != leader.id()).unwrap();
    let (meta, registry) = (other.parts.meta.clone(), other.parts.registry.clone());
    let copy = Recorder::new(meta.clone(), registry.clone(), Arc::new(Of(recorder.clone())));
    for _ in 0..2 {
        copy.copy_from_leader(true).await;
        assert!(*copy.history() == *recorder.history());
    }

    // It continues after a restart.
    let data = Arc::new(DataDir::open(dir.path().join("data"), "meta").unwrap());
    copy.store(&data).await;
    let again = Recorder::new(meta, registry, Arc::new(Of(recorder.clone())));
    again.load(&data).await;
    assert!(*again.history() == *recorder.history());
    assert_eq!(has_errors(&again), 1);
    data.set_history(HistoryFile::Load, b"damaged").unwrap();
    again.load(&data).await;
    assert_eq!(measured(&again), measured(recorder), "what cannot be read is ignored");
    for member in members {
        member.close().await;
    }
}
