//! Extends the window of the leader in advance, and follows the clock of other leaders.

use super::clock_guard::ClockGuard;
use super::physical_clock::wall_us;
use super::shared::Shared;
use crate::state::LeaderId;
use isotherm_raft::Leadership;
use isotherm_types::Timestamp;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const TICK: Duration = Duration::from_millis(100);
/// The message about a doubtful clock is repeated, because the time in its command is valid only for a while.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// Runs until `stop`.
pub(super) async fn run(shared: Arc<Shared>, stop: CancellationToken) {
    let mut leadership = shared.group.leadership();
    let mut led_term = None;
    let mut logged = None;
    let mut first_high = None;
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let now = *leadership.borrow_and_update();
        if now.is_leader {
            lead(&shared, now.term, &mut led_term).await;
            log_clock_problem(&shared, &mut logged);
        } else {
            led_term = None;
            follow(&shared, now, &mut first_high);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            _ = tick.tick() => {}
            () = shared.extension_requested.notified() => {}
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

fn log_clock_problem(shared: &Shared, logged: &mut Option<Instant>) {
    let jump = shared.issuer.lock().clock.jump();
    if let Some(jump) = jump
        && logged.is_none_or(|at| at.elapsed() >= LOG_EVERY)
    {
        tracing::error!("{}", jump.problem(shared.me.get()));
        *logged = Some(Instant::now());
    }
}

/// `first_high`: the end of the window when this process first knew another leader.
fn follow(shared: &Shared, leadership: Leadership, first_high: &mut Option<Timestamp>) {
    if let Some(member) = leadership.leader.filter(|leader| *leader != shared.me) {
        let window = shared.group.state().read().window();
        // A leader without a window may be waiting for the operator. Its successor has to decide about the jump then.
        let leader_id = LeaderId { term: leadership.term, member };
        // After a start, leader and window come from the disk. Only a later window shows that the group is running.
        let is_later = window.high > *first_high.get_or_insert(window.high);
        if is_later && window.leader_id == leader_id {
            shared.issuer.lock().clock.follow(window.high.physical_ms(), Instant::now());
        }
    }
    // Wakes requests that wait for a window: they fail, because this member does not lead.
    shared.extended.send_modify(|count| *count += 1);
}

async fn lead(shared: &Shared, term: u64, led_term: &mut Option<u64>) {
    if *led_term != Some(term) {
        // The windows of earlier leaders must be applied before a new one is allocated above them.
        if shared.group.ensure_leadership().await != Ok(term) {
            return;
        }
    }
    let (founded, window, guard) = {
        let meta_state = shared.group.state().read();
        (
            meta_state.cluster().is_some(),
            meta_state.window(),
            ClockGuard::of(&meta_state, shared.me),
        )
    };
    if !founded {
        return;
    }
    let command = {
        let mut issuer = shared.issuer.lock();
        issuer.clock.guard = guard;
        let (now, wall_us) = (Instant::now(), wall_us());
        if *led_term != Some(term) {
            issuer.clock.take_over(window.high.physical_ms(), now, wall_us);
            *led_term = Some(term);
        }
        issuer.extension(window, LeaderId { term, member: shared.me }, now, wall_us)
    };
    let Some(command) = command else { return };
    match shared.group.propose(command.encode().into(), Some(term)).await {
        Ok(_) => shared.extended.send_modify(|count| *count += 1),
        Err(error) => tracing::warn!(term, %error, "the timestamp window was not extended"),
    }
}
