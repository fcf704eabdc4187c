//! Decides when a connection reads, when its requests may run, and when its client has taken too long.
//!
//! Some clients write a whole pipeline before they read a reply. So when replies pile up, execution pauses but reading
//! continues: requests are usually much smaller than the replies that they would add.

use super::end::End;
use crate::resp::{Parser, ProtocolError, Reply, Version, request_bytes};
use bytes::Bytes;
use isotherm_memory::BufferAccount;
use isotherm_net::{Buffered, READ_BYTES, STEP_BYTES};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep, timeout};

/// With more unsent replies, no further request runs.
const UNSENT_BYTES_MAX: usize = 4 << 20;
/// Input that is read meanwhile.
const BACKLOG_BYTES_MAX: usize = 16 << 20;
/// Parsing pauses at this many requests or bytes.
const PARSED_MAX: usize = 1000;
const PARSED_BYTES_MAX: usize = 1 << 20;
/// A client with an incomplete request or unsent replies has this time to finish, or to transfer `PROGRESS_BYTES`.
/// A request waits as long for memory.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for the client while memory is scarce.
const SCARCE_STALL_TIMEOUT: Duration = Duration::from_secs(2);
const PROGRESS_BYTES: usize = 64 << 10;
/// Intervals at which a connection looks at the budget while it waits for its client, and for memory.
const STALL_INTERVAL: Duration = Duration::from_millis(500);
const MEMORY_INTERVAL: Duration = Duration::from_millis(20);
/// After an unconfirmed write, this much silence counts as the end of its pipeline.
const HALT_SILENCE: Duration = Duration::from_millis(50);
/// Time to wait for that silence. With that of the write, it stays below the five seconds of common clients.
const HALT_TIMEOUT: Duration = Duration::from_millis(400);
/// A client that has only stopped sending, as `nc` does, looks like one that has left. So each query gets this time.
const DEPARTURE_GRACE: Duration = Duration::from_secs(1);
/// Time for the last replies of a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The requests and replies of a connection that are under way.
pub(super) struct Pipeline<S> {
    socket: Buffered<S>,
    parser: Parser,
    /// Complete requests that have not run.
    pub requests: VecDeque<Vec<Bytes>>,
    /// Their memory, until the last of them has run.
    parsed_bytes: usize,
    /// They were sent before their client could know that an earlier write was not confirmed.
    pub is_halted: bool,
    /// The same holds for requests that begin in this many bytes of input.
    halted_bytes: usize,
    /// What follows `requests`. It is reported when they have run.
    error: Option<ProtocolError>,
    memory: BufferAccount,
    waited: Waited,
    /// `STALL_TIMEOUT`, except in tests.
    pub stall_timeout: Duration,
}

/// What has happened since the last progress.
#[derive(Default)]
struct Waited {
    for_client: Duration,
    for_memory: Duration,
    transferred: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Pipeline<S> {
    pub fn new(stream: S, memory: BufferAccount) -> Self {
        Self {
            socket: Buffered::new(stream),
            parser: Parser::default(),
            requests: VecDeque::new(),
            parsed_bytes: 0,
            is_halted: false,
            halted_bytes: 0,
            error: None,
            memory,
            waited: Waited::default(),
            stall_timeout: STALL_TIMEOUT,
        }
    }

    pub fn stream(&mut self) -> &mut S {
        &mut self.socket.stream
    }

    /// Sends replies and reads until there are `requests` that may run. Cancel-safe.
    pub async fn ready(&mut self, is_authenticated: bool) -> Result<(), End> {
        // A long pipeline may never have to wait.
        tokio::task::coop::consume_budget().await;
        // Replies leave before the next group runs, as far as the socket takes them.
        let _ = poll_fn(|cx| Poll::Ready(self.socket.poll_transfer(cx, 0))).await?;
        self.record_memory();
        if self.memory.cannot_keep(self.socket.unsent_bytes()) {
            return Err(End::Unread);
        }
        loop {
            let is_scarce = self.memory.is_scarce();
            let may_buffer = is_authenticated && !is_scarce;
            let unsent_max = if may_buffer { UNSENT_BYTES_MAX } else { 0 };
            let may_run = self.socket.unsent_bytes() <= unsent_max;
            if may_run && self.requests.is_empty() {
                self.parse(is_authenticated);
            }
            self.record_memory();
            self.record_progress();
            if may_run {
                if !self.requests.is_empty() {
                    return Ok(());
                }
                self.check_input()?;
                if is_scarce {
                    self.memory.try_overdraft();
                }
            }
            let input_max = match (may_buffer, may_run) {
                (true, true) => STEP_BYTES,
                (true, false) => BACKLOG_BYTES_MAX,
                (false, true) if !is_scarce || self.memory.is_exempt() => READ_BYTES,
                (false, true) => {
                    self.wait_for_memory().await?;
                    continue;
                }
                (false, false) => 0,
            };
            self.wait_for_client(input_max, is_scarce).await?;
        }
    }

    /// The requests, and a future that ends when their client seems to have left.
    pub fn requests_and_departure(
        &mut self,
    ) -> (&mut VecDeque<Vec<Bytes>>, impl Future<Output = ()>) {
        let socket = &mut self.socket;
        let departure = async move {
            // Boxed, because every command carries this future, and few poll it.
            Box::pin(sleep(DEPARTURE_GRACE)).await;
            socket.input_closed().await;
        };
        (&mut self.requests, departure)
    }

    /// Receives the rest of the client's pipeline, and marks it as halted.
    ///
    /// RESP does not say where a pipeline ends. So this comes before the reply to the unconfirmed write: what arrives
    /// until then cannot be a reaction to it.
    pub async fn halt(&mut self) -> Result<(), End> {
        let began = Instant::now();
        while began.elapsed() < HALT_TIMEOUT {
            let input_max = if self.memory.is_scarce() { READ_BYTES } else { BACKLOG_BYTES_MAX };
            let transfer = poll_fn(|cx| self.socket.poll_transfer(cx, input_max));
            let Ok(transferred) = timeout(HALT_SILENCE, transfer).await else { break };
            transferred?;
            self.record_memory();
        }
        self.is_halted = true;
        self.set_halted_bytes(self.socket.input_bytes());
        Ok(())
    }

    /// A request that has begun stays halted until it is complete.
    fn set_halted_bytes(&mut self, bytes: usize) {
        self.halted_bytes = bytes.max(usize::from(self.parser.is_inside_request()));
    }

    /// Takes the replies to the requests that were removed from `requests`.
    pub fn reply(&mut self, replies: &[Reply], version: Version) {
        self.socket.push(|output| {
            output.reserve(replies.iter().map(Reply::size_bytes).sum());
            for reply in replies {
                reply.encode(version, output);
            }
        });
        if self.requests.is_empty() {
            (self.requests, self.parsed_bytes) = (VecDeque::new(), 0);
        }
        self.memory.end_overdraft();
    }

    /// Sends the replies to all requests that have run, unless the client does not read them.
    pub async fn close(&mut self, end: End) {
        if end != End::Unread {
            self.parser = Parser::default();
            self.requests.clear();
            // Errors are the same in both versions.
            self.reply(end.reply().as_slice(), Version::Resp2);
            self.record_memory();
            let _ = timeout(CLOSE_TIMEOUT, self.socket.finish()).await;
        }
    }

    /// Whether nothing is under way.
    pub fn is_idle(&self) -> bool {
        self.socket.is_flushed && self.requests.is_empty() && !self.parser.is_inside_request()
    }

    fn parse(&mut self, is_authenticated: bool) {
        // The limits of the request after `AUTH` depend on its result.
        let requests_max = if is_authenticated { PARSED_MAX } else { 1 };
        while self.error.is_none()
            && !self.socket.input().is_empty()
            && self.requests.len() < requests_max
            && self.parsed_bytes < PARSED_BYTES_MAX
        {
            if self.requests.is_empty() {
                self.is_halted = self.halted_bytes > 0;
            } else if self.is_halted && self.halted_bytes == 0 {
                break;
            }
            let mut rest = self.socket.input();
            match self.parser.parse(&mut rest, is_authenticated) {
                Ok(Some(request)) => {
                    self.parsed_bytes += request_bytes(&request);
                    self.requests.push_back(request);
                }
                Ok(None) => {}
                Err(error) => self.error = Some(error),
            }
            let consumed = self.socket.input().len() - rest.len();
            self.socket.consume(consumed);
            if self.is_halted {
                self.set_halted_bytes(self.halted_bytes.saturating_sub(consumed));
            }
        }
    }

    /// Fails if no further request can arrive.
    fn check_input(&self) -> Result<(), End> {
        match self.error {
            Some(error) => Err(End::Protocol(error)),
            None if self.socket.is_input_closed && self.socket.is_flushed => Err(End::Closed),
            None => Ok(()),
        }
    }

    fn record_memory(&mut self) {
        self.memory.set(self.socket.size_bytes() + self.parser.size_bytes() + self.parsed_bytes);
    }

    fn record_progress(&mut self) {
        self.waited.transferred += self.socket.take_transferred();
        let has_caught_up = self.is_idle() || (self.socket.is_flushed && !self.requests.is_empty());
        if has_caught_up || self.waited.transferred >= PROGRESS_BYTES {
            self.waited = Waited::default();
        }
    }

    async fn wait_for_client(&mut self, input_max: usize, is_scarce: bool) -> Result<(), End> {
        if self.is_idle() {
            self.memory.end_overdraft();
            return Ok(poll_fn(|cx| self.socket.poll_transfer(cx, input_max)).await?);
        }
        let limit = if is_scarce { SCARCE_STALL_TIMEOUT } else { self.stall_timeout };
        if self.waited.for_client >= limit {
            return Err(if self.socket.is_flushed { End::Incomplete } else { End::Unread });
        }
        let waited = self.transfer_within(input_max, STALL_INTERVAL).await?;
        self.waited.for_client += waited;
        Ok(())
    }

    async fn wait_for_memory(&mut self) -> Result<(), End> {
        if self.waited.for_memory >= self.stall_timeout {
            return Err(End::Memory);
        }
        let waited = self.transfer_within(0, MEMORY_INTERVAL).await?;
        self.waited.for_memory += waited;
        Ok(())
    }

    /// Returns the time that it has waited, but at most `limit`: a pause of this process is not the client's fault.
    async fn transfer_within(
        &mut self,
        input_max: usize,
        limit: Duration,
    ) -> Result<Duration, End> {
        let began = Instant::now();
        let transfer = poll_fn(|cx| self.socket.poll_transfer(cx, input_max));
        timeout(limit, transfer).await.unwrap_or(Ok(()))?;
        Ok(began.elapsed().min(limit))
    }
}
