//! The loop of a watch.
//!
//! Its state changes only after an await has ended, and it goes back whenever it drops changes that it has read. So a call that
//! fails or is dropped loses nothing, and the next one repeats its reads.

use super::hints::Hints;
use super::history::check_history;
use super::memory::{RoundMemory, WatchPool};
use super::quiet::Quiet;
use super::ready::{Ready, Source};
use super::recording::Recording;
use super::round::{Gathered, Round, SORTED_BYTES_MAX, Sorted};
use super::types::{Change, ChangeKind, Changes, WatchOptions, WatchStart};
use crate::client::Client;
use crate::{ClientError, Entry, ErrorKind, ProtectedTimestamp, Scan, ScanOptions};
use futures::future::BoxFuture;
use isotherm_types::limits::CHANGE_PAGE_BYTES;
use isotherm_types::{Key, KeyRange, RangeId, Timestamp, fault};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Number of changes in a round from which the next one pauses, so that rounds cost the writers little.
const BUSY_CHANGES: usize = 8;
const BUSY_PAUSE: Duration = Duration::from_millis(10);
/// Number of changes from which the pause grows with them up to a limit, and no hint is needed to know that more will follow.
const HEAVY_CHANGES: usize = 200;
const HEAVY_PAUSE_MAX: Duration = Duration::from_millis(40);
/// A round costs about 50 µs for each range that it reads, changed or not. Each range beyond this number adds to the pause, which
/// keeps that below a twentieth of a core.
const RANGES_WITHOUT_PAUSE: usize = 16;
const PAUSE_PER_RANGE: Duration = Duration::from_micros(1250);
/// The pause for each quiet range, at which only the wait for a hint looks.
const PAUSE_PER_QUIET_RANGE: Duration = Duration::from_micros(20);

/// A watch that begins further back may have to scan.
const BACKLOG_MS: u64 = 10_000;

/// The history after a snapshot is kept for at most this time after its last row. A slow consumer must not fill the disks.
const CATCH_UP_MAX: Duration = Duration::from_secs(600);

/// What a watch does when it has returned all that it has read.
enum Phase {
    Begin,
    Snapshot(Box<Scan>),
    /// The last round has not reached the present. The number is the most timestamps that the next one covers.
    Behind(u64),
    /// The next round waits for this time, and then for a hint.
    Live(Instant),
    /// The next round waits only for this time.
    Heavy(Instant),
    /// It reads the keys that are left of a round, page by page.
    Streaming {
        left: KeyRange,
        until: Timestamp,
    },
}

/// A watch in progress. It sends requests only while [`Watch::next`] is called, so a slow consumer costs the cluster nothing.
pub struct Watch {
    client: Client,
    options: WatchOptions,
    memory: RoundMemory,
    message_bytes: usize,
    phase: Phase,
    /// The changes up to this timestamp are returned or `ready`.
    after: Timestamp,
    /// With the time at which the last message was taken.
    ready: Option<(Ready, Instant)>,
    hints: Hints,
    recording: Recording,
    quiet: Quiet,
    /// Ranges that no recovery after `after` has created.
    known: BTreeSet<RangeId>,
    /// Keeps the history after a snapshot, until the watch has caught up or the time has come.
    hold: Option<(ProtectedTimestamp, Option<Instant>)>,
}

impl Client {
    /// Creates a watch. No request is sent before the first call of [`Watch::next`]. Needs cluster version 10.
    ///
    /// ```no_run
    /// # use isotherm_client::{Client, ClientError, KeyRange, WatchOptions};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let mut watch = client.watch(WatchOptions::new(KeyRange::prefix(b"orders/")).snapshot());
    /// while let Some(message) = watch.next().await? {
    ///     for change in &message.changes {
    ///         println!("{:?} {:?}", change.kind, change.key);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self, options: WatchOptions) -> Watch {
        Watch {
            client: self.clone(),
            hints: Hints::new(self.connection.clone(), options.span.clone()),
            recording: Recording::default(),
            options,
            memory: RoundMemory::default(),
            message_bytes: CHANGE_PAGE_BYTES,
            phase: Phase::Begin,
            after: Timestamp::ZERO,
            ready: None,
            quiet: Quiet::default(),
            known: BTreeSet::new(),
            hold: None,
        }
    }
}

impl Watch {
    /// Takes the memory of its rounds from `pool`, and ends its messages at `message_bytes`. For the client inside of a node; not a
    /// stable API.
    #[doc(hidden)]
    pub fn within(self, pool: &WatchPool, message_bytes: usize) -> Self {
        Self { memory: RoundMemory::of(pool), message_bytes, ..self }
    }

    /// To be awaited while the consumer takes no message. Drops the changes that were read ahead when another watch needs their
    /// memory. For the client inside of a node; not a stable API.
    #[doc(hidden)]
    pub async fn give_way(&mut self) {
        if let Some((_, since)) = &self.ready {
            self.memory.wanted(*since).await;
            self.unread();
        }
    }

    /// Drops the changes that are ready, and goes back to the first of them.
    fn unread(&mut self) {
        let Some((ready, _)) = self.ready.take_if(|(ready, _)| !ready.changes.is_empty()) else {
            return;
        };
        let Change { key, ts, .. } = &ready.changes[0];
        // A copy, because the key shares memory with its whole page.
        let left = KeyRange::new(Key::copy_from_slice(key), self.options.span.end().clone())
            .expect("the key is in the span");
        let before = Timestamp(ts.get().saturating_sub(1));
        (self.after, self.phase) = match ready.source {
            Source::Snapshot => (self.after, self.snapshot(left, self.after)),
            Source::ByKey { after, until } => (after, Phase::Streaming { left, until }),
            Source::ByTime if ready.is_within_timestamp => {
                (before, Phase::Streaming { left, until: *ts })
            }
            Source::ByTime => (before, Phase::Behind(self.after.get() - before.get())),
        };
        // A range that sleeps now may have had some of these changes.
        self.quiet = Quiet::default();
        self.memory.release();
    }

    fn snapshot(&self, span: KeyRange, at: Timestamp) -> Phase {
        let (keys_only, at) = (self.options.keys_only, Some(at));
        let options = ScanOptions { span, keys_only, at, ..ScanOptions::default() };
        Phase::Snapshot(Box::new(self.client.scan(options)))
    }

    /// The next message; `None` after [`WatchOptions::until`]. Without changes, one comes about every ten seconds.
    ///
    /// It fails with [`ErrorKind::SnapshotTooOld`] if the cluster does not know all further changes: begin again with a
    /// snapshot. After [`ErrorKind::Unavailable`], [`ErrorKind::Unreachable`] and [`ErrorKind::Busy`], and after the future was
    /// dropped, another call continues the watch without a gap.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> BoxFuture<'_, Result<Option<Changes>, ClientError>> {
        Box::pin(async move {
            let next = self.advance().await;
            if self.ready.is_none() {
                self.memory.release();
                self.hold.take_if(|_| matches!(self.phase, Phase::Live(_) | Phase::Heavy(_)));
            }
            next
        })
    }

    async fn advance(&mut self) -> Result<Option<Changes>, ClientError> {
        loop {
            if let Some((ready, since)) = &mut self.ready {
                *since = Instant::now();
                let message = ready.take(self.message_bytes);
                self.ready.take_if(|(ready, _)| ready.changes.is_empty());
                return Ok(Some(message));
            }
            self.memory.release();
            self.hold.take_if(|(_, end)| end.is_some_and(|end| end < Instant::now()));
            self.recording.renew(&self.client.connection, &self.options.span);
            let is_complete = self.options.until.is_some_and(|until| until <= self.after);
            match self.phase {
                Phase::Begin => self.begin().await?,
                Phase::Snapshot(_) => self.read_snapshot().await?,
                _ if is_complete => {
                    self.hold = None;
                    return Ok(None);
                }
                Phase::Behind(width) => self.read_round(None, width).await?,
                Phase::Live(not_before) => {
                    if not_before > Instant::now() {
                        sleep_until(not_before).await;
                    }
                    let hint = self.hints.wait(&self.quiet, self.after, self.options.until).await;
                    self.read_round(hint, u64::MAX).await?;
                }
                Phase::Heavy(not_before) => {
                    sleep_until(not_before).await;
                    self.read_round(None, u64::MAX).await?;
                }
                Phase::Streaming { ref left, until } => self.stream(left.clone(), until).await?,
            }
        }
    }

    async fn begin(&mut self) -> Result<(), ClientError> {
        let connection = self.client.connection.clone();
        // First, because an older cluster refuses this with a useful message.
        check_history(&connection, Timestamp::MAX).await?;
        let now = self.now().await?;
        if let WatchStart::After(after) = self.options.start {
            if after > now {
                let message = format!(
                    "timestamp {} lies in the future: watch after one that was issued",
                    after.get()
                );
                return Err(ClientError::new(ErrorKind::TsTooNew, message));
            }
            self.check_until(after)?;
            check_history(&connection, after).await?;
            if after < now.minus_ms(BACKLOG_MS) {
                // The changes during a scan of one range must not cost the others a second one.
                self.read_nothing(now).await?;
            }
            (self.after, self.phase) = (after, Phase::Behind(u64::MAX));
            return Ok(());
        }
        self.check_until(now)?;
        // An empty round makes the leaders record their changes, so that the first real one scans nothing.
        if let Gathered::Sorted(sorted) = self.read_nothing(now).await? {
            self.quiet.add(sorted.promises);
        }
        let at = self.now().await?.min(self.options.until.unwrap_or(Timestamp::MAX));
        if self.options.start == WatchStart::Snapshot {
            self.hold = Some((self.client.hold(at).await?, None));
            (self.after, self.phase) = (at, self.snapshot(self.options.span.clone(), at));
        } else {
            // Only a timestamp that the leaders have seen is sure to lie below their later writes (ADR 0001).
            self.read_nothing(at).await?;
            self.set_ready(Vec::new(), Some(at), Source::ByTime);
            (self.after, self.phase) = (at, Phase::Live(Instant::now()));
        }
        Ok(())
    }

    /// An empty round at all leaders.
    async fn read_nothing(&mut self, at: Timestamp) -> Result<Gathered, ClientError> {
        let connection = &self.client.connection;
        let round = Round { connection, options: &self.options, after: at, until: at };
        round.gather(vec![self.options.span.clone()], &mut self.memory).await
    }

    fn check_until(&self, begin: Timestamp) -> Result<(), ClientError> {
        match self.options.until.filter(|until| *until < begin) {
            Some(_) => {
                Err(ClientError::new(ErrorKind::Invalid, "the watch would end before it begins"))
            }
            None => Ok(()),
        }
    }

    async fn now(&mut self) -> Result<Timestamp, ClientError> {
        let now = self.client.timestamp().await?;
        self.hints.set_clock(now, Instant::now());
        Ok(now)
    }

    async fn read_snapshot(&mut self) -> Result<(), ClientError> {
        let Phase::Snapshot(scan) = &mut self.phase else { return Ok(()) };
        self.memory.prepare().await;
        let put = |(key, entry): (Key, Entry)| Change {
            key,
            ts: entry.ts,
            kind: ChangeKind::Put,
            entry: Some(entry),
            previous: None,
        };
        let (changes, resolves) = match self.memory.during(scan.next_entries(), || ()).await? {
            Some(page) if page.entries.is_empty() => return Ok(()),
            Some(page) => (page.entries.into_iter().map(put).collect(), None),
            None => {
                self.memory.release();
                // A recovery between two pages would have mixed two histories.
                check_history(&self.client.connection, self.after).await?;
                self.phase = Phase::Behind(u64::MAX);
                if let Some((_, end)) = &mut self.hold {
                    *end = Some(Instant::now() + CATCH_UP_MAX);
                }
                (Vec::new(), Some(self.after))
            }
        };
        self.set_ready(changes, resolves, Source::Snapshot);
        Ok(())
    }

    /// Reads the changes up to `hint` or to a new timestamp, but of at most `width` timestamps.
    async fn read_round(&mut self, hint: Option<Timestamp>, width: u64) -> Result<(), ClientError> {
        let now = match hint {
            Some(hint) => hint,
            None => self.now().await?,
        };
        let (after, end) = (self.after, now.min(self.options.until.unwrap_or(Timestamp::MAX)));
        let until = end.min(Timestamp(after.get().saturating_add(width)));
        if until <= after {
            self.phase = Phase::Live(Instant::now() + BUSY_PAUSE);
            return Ok(());
        }
        // If this fails, the next call does not wait for a further hint.
        self.phase = Phase::Behind(width);
        let connection = self.client.connection.clone();
        if !fault!(WatchAsksEarly) {
            let woken = self.quiet.check(&connection, &self.options.span, until).await;
            self.known.extend(woken);
        }
        let (spans, skipped) = (self.quiet.unread(&self.options.span), self.quiet.count());
        let round = Round { connection: &connection, options: &self.options, after, until };
        self.memory.prepare().await;
        let mut sorted = match round.gather(spans, &mut self.memory).await? {
            Gathered::Sorted(sorted) => sorted,
            Gathered::Dropped => return Ok(()),
            Gathered::TooMany(until) => {
                self.phase = Phase::Streaming { left: self.options.span.clone(), until };
                return Ok(());
            }
        };
        if !sorted.ranges.is_subset(&self.known) {
            check_history(&connection, after).await?;
        }
        self.quiet.add(std::mem::take(&mut sorted.promises));
        let awake = sorted.ranges.len().saturating_sub(self.quiet.count() - skipped);
        let pause = pause_after(sorted.changes.len(), awake, self.quiet.count());
        if fault!(WatchAsksEarly) {
            self.quiet.check(&connection, &self.options.span, until).await;
        }
        if sorted.until < end {
            self.phase = Phase::Behind(next_width(&sorted, after));
        } else {
            let phase =
                if sorted.changes.len() >= HEAVY_CHANGES { Phase::Heavy } else { Phase::Live };
            self.phase = phase(Instant::now() + pause);
        }
        (self.after, self.known) = (sorted.until, sorted.ranges);
        let by_key = Source::ByKey { after, until: sorted.until };
        let source = if self.options.coalesce { by_key } else { Source::ByTime };
        self.set_ready(sorted.changes, Some(sorted.until), source);
        Ok(())
    }

    /// Reads the next page of a round that needs no sorting.
    async fn stream(&mut self, left: KeyRange, until: Timestamp) -> Result<(), ClientError> {
        let (connection, source) =
            (self.client.connection.clone(), Source::ByKey { after: self.after, until });
        self.memory.prepare().await;
        let round =
            Round { connection: &connection, options: &self.options, after: self.after, until };
        let page = self.memory.during(round.read_page(left), || ()).await?;
        if !self.known.contains(&page.range) {
            check_history(&connection, self.after).await?;
            self.known.insert(page.range);
        }
        let resolves = page.left.is_none().then_some(until);
        match page.left {
            Some(left) => self.phase = Phase::Streaming { left, until },
            None => (self.after, self.phase) = (until, Phase::Behind(u64::MAX)),
        }
        if resolves.is_some() || !page.changes.is_empty() {
            self.set_ready(page.changes, resolves, source);
        }
        Ok(())
    }

    fn set_ready(&mut self, changes: Vec<Change>, resolves: Option<Timestamp>, source: Source) {
        let bytes = changes.iter().map(Change::size_bytes).sum();
        let ready = Ready { changes: changes.into(), resolves, source, is_within_timestamp: false };
        self.ready = Some((ready, Instant::now()));
        if self.memory.admit(bytes) { self.memory.keep(bytes) } else { self.unread() }
    }
}

/// How many timestamps will probably fill most of the memory, if changes stay as dense as those of `sorted`. A few say nothing.
fn next_width(sorted: &Sorted, after: Timestamp) -> u64 {
    if sorted.bytes < SORTED_BYTES_MAX / 4 {
        return u64::MAX;
    }
    let width = (sorted.until.get() - after.get()) as f64;
    ((width * 0.9 * SORTED_BYTES_MAX as f64 / sorted.bytes as f64) as u64).max(1)
}

/// The pause after a round with a number of `changes`, if the next one will read `awake` ranges and leave out `quiet` ones.
fn pause_after(changes: usize, awake: usize, quiet: usize) -> Duration {
    let beyond = |ranges: usize| ranges.saturating_sub(RANGES_WITHOUT_PAUSE) as u32;
    let for_ranges = PAUSE_PER_RANGE * beyond(awake) + PAUSE_PER_QUIET_RANGE * beyond(quiet);
    let for_changes = BUSY_PAUSE
        .mul_f64(changes as f64 / HEAVY_CHANGES as f64)
        .clamp(BUSY_PAUSE, HEAVY_PAUSE_MAX);
    if changes >= BUSY_CHANGES { for_ranges.max(for_changes) } else { for_ranges }
}
