//! The controller in front of a modelled node, in steps of a millisecond.

use crate::state::AdmissionState;
use crate::{Arrival, Kind, Refusal, Resources, Verdict};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

const STREAM: u64 = 1;
const COST: u32 = 4;

/// Sends `rate` requests per second, whatever has been answered.
#[derive(Clone, Copy)]
struct Sender {
    user: &'static str,
    connection: u64,
    rate: u64,
    timeout_ms: u64,
    /// The key or range for which its requests wait until their timeout.
    blocked_on: Option<&'static str>,
}

fn sender(connection: u64, rate: u64) -> Sender {
    Sender { user: "", connection, rate, timeout_ms: 2000, blocked_on: None }
}

fn arrival(id: u64, sender: Sender) -> Arrival<'static> {
    let mut resources = Resources::default();
    resources.add_range("home");
    resources.add_key(id);
    sender.blocked_on.into_iter().for_each(|blocked| resources.add_key(blocked));
    let Sender { user, connection, .. } = sender;
    let (timeout, age) = (Duration::from_millis(sender.timeout_ms), Duration::ZERO);
    let (kind, cost, bytes) = (Kind::Write, COST, 1024);
    Arrival { id, kind, user, connection, cost, members: 1, bytes, resources, timeout, age }
}

#[derive(Debug, Default, Clone, Copy)]
struct Outcomes {
    succeeded: u64,
    late: u64,
    overloaded: u64,
    stalled: u64,
    slowest_ms: u64,
}

impl Outcomes {
    fn failed(self) -> u64 {
        self.late + self.overloaded + self.stalled
    }
}

/// Works off `capacity` requests per second in their order, also late ones. Each then takes four rounds of replication.
struct Node {
    state: AdmissionState,
    start: Instant,
    ms: u64,
    capacity: u64,
    /// The same for the requests of a blocked key; 0: they wait until their timeout.
    key_capacity: u64,
    key_work: VecDeque<u64>,
    round_ms: u64,
    sent: Vec<(Sender, u64)>,
    work: VecDeque<u64>,
    endings: BTreeSet<(u64, u64)>,
    outcomes: BTreeMap<u64, Outcomes>,
}

impl Node {
    fn new(capacity: u64) -> Self {
        let start = Instant::now();
        Self {
            state: AdmissionState::new(8 << 20, start),
            start,
            ms: 0,
            capacity,
            key_capacity: 0,
            key_work: VecDeque::new(),
            round_ms: 1,
            sent: Vec::new(),
            work: VecDeque::new(),
            endings: BTreeSet::new(),
            outcomes: BTreeMap::new(),
        }
    }

    /// The outcomes of these `seconds`, by connection.
    fn run(&mut self, seconds: u64, senders: &[Sender]) -> BTreeMap<u64, Outcomes> {
        (0..seconds * 1000).for_each(|_| self.step(senders));
        std::mem::take(&mut self.outcomes)
    }

    fn step(&mut self, senders: &[Sender]) {
        self.ms += 1;
        let (ms, now) = (self.ms, self.start + Duration::from_millis(self.ms));
        let due = |rate: u64| rate * ms / 1000 - rate * (ms - 1) / 1000;
        for sender in senders {
            for _ in 0..due(sender.rate) {
                let id = self.sent.len() as u64;
                self.sent.push((*sender, ms));
                if let Some(verdict) = self.state.arrive(STREAM, &arrival(id, *sender), now) {
                    self.follow(id, verdict);
                }
            }
        }
        for _ in 0..due(self.key_capacity) {
            self.work.extend(self.key_work.pop_front());
        }
        for _ in 0..due(self.capacity) {
            self.endings.extend(self.work.pop_front().map(|id| (ms + 4 * self.round_ms, id)));
        }
        let later = self.endings.split_off(&(ms + 1, 0));
        for (_, id) in std::mem::replace(&mut self.endings, later) {
            let (sender, sent_ms) = self.sent[id as usize];
            let outcomes = self.outcomes.entry(sender.connection).or_default();
            let is_in_time = ms - sent_ms < sender.timeout_ms;
            *(if is_in_time { &mut outcomes.succeeded } else { &mut outcomes.late }) += 1;
            outcomes.slowest_ms = outcomes.slowest_ms.max(ms - sent_ms);
            self.state.finish(STREAM, [(id, is_in_time)].into_iter(), now);
        }
        if ms.is_multiple_of(20) && self.state.needs_ticks() {
            self.state.tick(Duration::from_millis(self.round_ms), now);
        }
        for (id, verdict) in verdicts(&mut self.state, STREAM) {
            self.follow(id, verdict);
        }
    }

    fn follow(&mut self, id: u64, verdict: Verdict) {
        let (sender, sent_ms) = self.sent[id as usize];
        let outcomes = self.outcomes.entry(sender.connection).or_default();
        match verdict {
            Ok(()) if sender.blocked_on.is_some() && self.key_capacity > 0 => {
                self.key_work.push_back(id);
            }
            Ok(()) if sender.blocked_on.is_some() => {
                self.endings.insert((sent_ms + sender.timeout_ms, id));
            }
            Ok(()) => self.work.push_back(id),
            Err(Refusal::Overloaded(_)) => outcomes.overloaded += 1,
            Err(Refusal::Stalled) => outcomes.stalled += 1,
        }
    }
}

fn verdicts(state: &mut AdmissionState, stream: u64) -> Vec<(u64, Verdict)> {
    match state.poll_verdicts(stream, Waker::noop()) {
        Poll::Ready(verdicts) => verdicts,
        Poll::Pending => Vec::new(),
    }
}

#[test]
fn node_of_any_speed_keeps_its_rate_in_a_burst_and_recovers() {
    for (capacity, times) in [(60, 2), (60, 10), (3000, 2), (3000, 10)] {
        let mut node = Node::new(capacity);
        let usual = [sender(1, capacity / 2)];
        assert_eq!(node.run(2, &usual)[&1].failed(), 0);
        assert_eq!(node.state.take_report().micros, 0);
        let burst = node.run(10, &[sender(1, capacity * times)])[&1];
        assert!(burst.succeeded > capacity * 9 && burst.late == 0, "{capacity}: {burst:?}");
        assert!(node.state.take_report().micros > 8_000_000);
        node.run(3, &usual);
        let after = node.run(5, &usual)[&1];
        assert!(after.failed() == 0 && after.slowest_ms < 500, "{capacity}: {after:?}");
    }
}

#[test]
fn deadlines_below_the_target_still_succeed_under_overload() {
    let hasty = Sender { timeout_ms: 100, ..sender(1, 6000) };
    let burst = Node::new(3000).run(10, &[hasty])[&1];
    assert!(burst.succeeded > 3000 * 7, "{burst:?}");
}

#[test]
fn users_share_equally_and_so_do_the_connections_of_one() {
    let of = |user, connection, rate| Sender { user, ..sender(connection, rate) };
    let senders = [of("a", 1, 20_000), of("a", 2, 1000), of("b", 3, 2000), of("a", 4, 5)];
    let mut node = Node::new(2000);
    node.run(2, &senders);
    let outcomes = node.run(4, &senders);
    for (connection, share) in [(1, 2000), (2, 2000), (3, 4000)] {
        assert!(outcomes[&connection].succeeded.abs_diff(share) < 100, "{outcomes:?}");
    }
    assert_eq!(outcomes[&4].failed(), 0);
    assert_eq!(node.state.take_report().users.largest().map(|(user, _)| user), Some("a"));
}

#[test]
fn waiters_on_a_blocked_key_delay_no_others_and_are_no_overload() {
    let senders = [sender(1, 1000), Sender { blocked_on: Some("key"), ..sender(2, 4000) }];
    let mut node = Node::new(6000);
    assert_eq!(node.run(2, &senders)[&1].failed(), 0);
    node.state.take_report();
    let outcomes = node.run(12, &senders);
    assert!(outcomes[&1].failed() == 0 && outcomes[&1].slowest_ms < 20, "{outcomes:?}");
    assert!(outcomes[&2].stalled > 0 && outcomes[&2].overloaded == 0, "{outcomes:?}");
    assert_eq!(node.state.take_report().micros, 0);
    node.run(10, &senders[..1]);
    assert!(!node.state.needs_ticks());
}

#[test]
fn waiters_on_a_blocked_key_are_refused_for_overload_only_while_there_is_one() {
    let blocked = Sender { blocked_on: Some("key"), ..sender(2, 500) };
    let mut node = Node::new(1000);
    for (rate, is_overloaded) in [(3000, true), (300, false)] {
        let senders = [sender(1, rate), blocked];
        node.run(5, &senders);
        let of_key = node.run(5, &senders)[&2];
        assert_eq!((of_key.overloaded > 0, of_key.stalled == 0), (is_overloaded, is_overloaded));
    }
}

#[test]
fn key_that_serves_many_but_not_all_is_no_overload_while_other_keys_pass() {
    let senders = [sender(1, 1000), Sender { blocked_on: Some("key"), ..sender(2, 4000) }];
    let mut node = Node { key_capacity: 500, ..Node::new(6000) };
    node.run(5, &senders);
    let outcomes = node.run(5, &senders);
    let (others, of_key) = (outcomes[&1], outcomes[&2]);
    assert!(others.failed() == 0 && of_key.succeeded > 2000, "{outcomes:?}");
    assert!(of_key.stalled > 0 && of_key.overloaded == 0, "{outcomes:?}");
}

#[test]
fn node_recovers_from_a_stall_under_load() {
    let (mut node, load) = (Node::new(3000), [sender(1, 2100)]);
    for (capacity, seconds) in [(3000, 2), (0, 10), (3000, 2)] {
        node.capacity = capacity;
        node.run(seconds, &load);
    }
    assert_eq!(node.run(5, &load)[&1].failed(), 0);
}

#[test]
fn distance_is_not_taken_for_overload() {
    let (mut node, load) = (Node { round_ms: 100, ..Node::new(3000) }, [sender(1, 2500)]);
    node.run(8, &load);
    assert_eq!(node.run(5, &load)[&1].failed(), 0);
}

/// A controller whose window is filled by `STREAM`, of which 1,000 more requests wait.
fn full(now: Instant) -> AdmissionState {
    let mut state = AdmissionState::new(8 << 20, now);
    let mut ids = 0..;
    while let Some(id) = ids.next().filter(|_| state.waiting() < 1000) {
        state.arrive(STREAM, &arrival(id, sender(0, 0)), now);
    }
    state
}

#[test]
fn retry_keeps_its_place() {
    let now = Instant::now();
    let mut state = full(now);
    let retry = Arrival { age: Duration::from_millis(1), ..arrival(9999, sender(0, 0)) };
    assert_eq!(state.arrive(STREAM, &retry, now), None);
    state.finish(STREAM, [(0, false)].into_iter(), now);
    assert_eq!(verdicts(&mut state, STREAM), [(9999, Ok(()))]);
}

#[test]
fn connections_are_served_as_they_came_and_one_that_has_waited_before_goes_first() {
    let now = Instant::now();
    let mut state = AdmissionState::new(8 << 20, now);
    let mut ids = 0..;
    while let Some(id) = ids.next().filter(|_| state.waiting() < 3) {
        state.arrive(STREAM, &arrival(id, sender(1000 - id, 0)), now);
    }
    let first = ids.start - 4;
    let retry = Arrival { age: Duration::from_secs(1), ..arrival(9999, sender(9999, 0)) };
    assert_eq!(state.arrive(STREAM, &retry, now), None);
    state.finish(STREAM, (0..4).map(|id| (id, false)), now);
    let served: Vec<_> = verdicts(&mut state, STREAM).iter().map(|(id, _)| *id).collect();
    assert_eq!(served, [9999, first, first + 1, first + 2]);
}

#[test]
fn large_request_gets_a_turn_among_small_ones() {
    let now = Instant::now();
    let mut state = full(now);
    state.arrive(2, &Arrival { cost: 10_000, ..arrival(0, sender(0, 0)) }, now);
    state.finish(STREAM, [(0, true), (1, true)].into_iter(), now);
    assert_eq!(verdicts(&mut state, 2), [(0, Ok(()))]);
}

#[test]
fn stream_that_ends_leaves_its_room_to_others() {
    let now = Instant::now();
    let mut state = full(now);
    assert_eq!(state.arrive(2, &arrival(0, sender(0, 0)), now), None);
    state.close(STREAM, now);
    assert_eq!((verdicts(&mut state, 2), state.waiting()), (vec![(0, Ok(()))], 0));
}

#[test]
fn id_that_is_used_twice_leaks_no_room() {
    let now = Instant::now();
    let mut state = AdmissionState::new(0, now);
    for _ in 0..1000 {
        assert_eq!(state.arrive(STREAM, &arrival(7, sender(0, 0)), now), Some(Ok(())));
    }
}

#[test]
fn members_of_a_request_fill_the_window_and_leave_it_one_by_one() {
    let now = Instant::now();
    let mut state = AdmissionState::new(1 << 20, now);
    let part = Arrival { cost: 100 * COST, members: 100, ..arrival(1, sender(0, 0)) };
    assert_eq!(state.arrive(STREAM, &part, now), Some(Ok(())));
    assert_eq!(state.arrive(STREAM, &arrival(2, sender(0, 0)), now), None);
    // The window has room for 32 such transactions, and failures do not widen it.
    state.finish_members(STREAM, std::iter::repeat_n((1, false), 68), now);
    assert_eq!(state.waiting(), 1);
    state.finish_members(STREAM, std::iter::once((1, false)), now);
    assert_eq!(state.waiting(), 0);
    state.finish(STREAM, std::iter::once((1, false)), now);
    let others =
        (3..40).filter(|id| state.arrive(STREAM, &arrival(*id, sender(0, 0)), now).is_some());
    assert_eq!(others.count(), 31);
}
