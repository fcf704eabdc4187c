#![allow(clippy::unwrap_used)]

use crate::{Class, Pacer, checkpoint, is_abandoned, is_slice_over};
use futures::FutureExt;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::unbounded_channel;

#[tokio::test]
async fn panic_fails_only_its_own_job() {
    let account = Pacer::new(1.0).account(Class::Queries);
    for _ in 0..4 {
        assert!(account.run(|| panic!("on purpose")).await.is_err());
    }
    assert_eq!(account.run(|| 7).await.unwrap(), 7);
}

#[tokio::test]
async fn endless_jobs_let_others_run_and_end_when_their_callers_are_gone() {
    let (pacer, (alive, mut begun)) = (Pacer::new(1.0), unbounded_channel());
    let start = |alive: tokio::sync::mpsc::UnboundedSender<()>| {
        let endless = crate::run(move || {
            alive.send(()).unwrap();
            while !is_abandoned() {
                checkpoint();
            }
        });
        let task = isotherm_task::spawn(pacer.account(Class::Queries).scope(endless));
        isotherm_task::AbortOnDropHandle::new(task)
    };
    let callers = Vec::from_iter(std::iter::repeat_n(alive, 8).map(start));
    for _ in &callers {
        begun.recv().await.unwrap();
    }
    assert_eq!(pacer.account(Class::Queries).run(|| 7).await.unwrap(), 7);
    drop(callers);
    assert_eq!(begun.recv().await, None);
}

#[tokio::test]
async fn blocked_job_lets_one_more_run_and_an_abandoned_one_never_begins() {
    let account = Pacer::new(1.0).account(Class::Scans);
    let ((note, mut begun), mut jobs) = (unbounded_channel(), Vec::new());
    for (number, note) in std::iter::repeat_n(note, 3).enumerate() {
        let (release, gate) = channel::<()>();
        let mut job = account.run(move || (note.send(number), gate.recv())).boxed();
        assert!(job.as_mut().now_or_never().is_none());
        jobs.push((job, release));
    }
    assert_eq!((begun.recv().await, begun.recv().await), (Some(0), Some(1)));
    jobs.into_iter().rev().for_each(drop);
    assert_eq!(begun.recv().await, None);
    assert!(!account.has_jobs());
}

#[tokio::test]
async fn slice_ends_under_overload_and_is_charged_to_its_class() {
    let pacer = Pacer::new(1.0);
    let own = pacer.clone();
    let slice = move || {
        while !is_slice_over() {
            own.note_overload();
            checkpoint();
        }
    };
    pacer.account(Class::Indexes).run(slice).await.unwrap();
    for (class, time) in pacer.cpu_times() {
        assert_eq!(time >= Duration::from_millis(20), class == "indexes", "{class}: {time:?}");
    }
}

#[tokio::test]
async fn foreign_thread_pays_its_debt_while_all_slots_are_blocked() {
    let (pacer, (note, mut begun)) = (Pacer::new(1.0), unbounded_channel());
    let (scans, mut blocked) = (pacer.account(Class::Scans), Vec::new());
    for note in std::iter::repeat_n(note, 2) {
        let (release, gate) = channel::<()>();
        let mut job = scans.run(move || (note.send(()), gate.recv())).boxed();
        assert!(job.as_mut().now_or_never().is_none());
        blocked.push((job, release));
        begun.recv().await.unwrap();
    }
    let (account, start) = (pacer.account(Class::Compactions), Instant::now());
    let used = Duration::from_millis(20);
    pacer.note_foreground();
    account.charge_duration(Duration::from_secs(1));
    account.pause_after(used, 1.0);
    assert!(start.elapsed() >= Duration::from_millis(250), "{:?}", start.elapsed());
    account.pause_after(used, 0.0);
    assert!(pacer.cpu_times().contains(&("compactions", used * 2)));
}

#[tokio::test]
async fn oldest_job_without_a_checkpoint_is_named_until_it_ends() {
    let (pacer, (note, mut begun)) = (Pacer::new(1.0), unbounded_channel());
    let accounts = [pacer.account_of(Class::Queries, "ada"), pacer.account(Class::Scans)];
    let mut blocked = Vec::new();
    for (account, blocks_all) in accounts.iter().zip([false, true]) {
        let (note, (release, gate)) = (note.clone(), channel::<()>());
        let mut job = account.run(move || (note.send(()), gate.recv())).boxed();
        assert!(job.as_mut().now_or_never().is_none());
        begun.recv().await.unwrap();
        // Its caller gives up, as after a timeout.
        drop(job);
        blocked.push(release);
        let stuck = pacer.stuck_job(Duration::ZERO).unwrap();
        assert_eq!(
            (stuck.class, &*stuck.user, stuck.blocks_all),
            (Class::Queries, "ada", blocks_all)
        );
    }
    assert!(pacer.stuck_job(Duration::from_secs(3600)).is_none());
    drop(blocked);
    while pacer.stuck_job(Duration::ZERO).is_some() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn job_without_an_account_notices_that_its_caller_is_gone() {
    let ((note, mut noted), (release, gate)) = (unbounded_channel(), channel::<()>());
    let mut job = crate::run(move || {
        note.send(is_abandoned()).unwrap();
        gate.recv().ok();
        note.send(is_abandoned()).unwrap();
    })
    .boxed();
    assert!(job.as_mut().now_or_never().is_none());
    assert_eq!(noted.recv().await, Some(false));
    drop(job);
    drop(release);
    assert_eq!(noted.recv().await, Some(true));
}
