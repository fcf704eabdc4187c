//! The connection of one client, with its limits in bytes and time.

pub(crate) use crate::end::End;
use crate::frames::{self, HEADER_BYTES, Incoming, LENGTH_BYTES, MESSAGE_BYTES_MAX, Opening};
use bytes::BytesMut;
use isotherm_memory::BufferAccount;
use isotherm_net::{Buffered, Connection, READ_BYTES, is_secured};
use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use pgwire::messages::copy::CopyData;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{Message, PgWireFrontendMessage};
use std::future::poll_fn;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The message for a prepared statement whose columns have changed. It begins with the words of PostgreSQL.
pub(crate) const STALE_STATEMENT: &str = "cached plan must not change result type: the fields of a table have changed, so prepare the statement again, or name and cast its columns";

/// Unsent output at which the session waits for the client.
const UNSENT_BYTES_MAX: usize = 64 << 10;
/// Longest text of an error. Errors quote what the client has sent, and libpq takes a very long one for a broken connection.
const REPORT_BYTES_MAX: usize = 8 << 10;
/// Enough for Bind, Describe and Execute without parameters.
const LOOKAHEAD_BYTES: usize = 256;
/// Time for which a write waits to learn whether it is the last one before Sync.
const SYNC_TIMEOUT: Duration = Duration::from_millis(50);
/// Time for the rest of a message, and for the memory that it needs.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for a client to send or to read while others lack the memory that it holds.
const SCARCE_TIMEOUT: Duration = Duration::from_secs(2);
/// Intervals at which a connection checks its rights and limits: while idle, while in use, and while it lacks memory.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
const BUSY_INTERVAL: Duration = Duration::from_millis(500);
const MEMORY_INTERVAL: Duration = Duration::from_millis(20);
/// Time for which a connection with outdated certificates may finish its statement or transaction.
const OUTDATED_GRACE: Duration = Duration::from_secs(60);
/// Time for the last messages.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sending only appends to a buffer, and always whole messages, so that a fatal error can follow at any time.
pub(crate) struct Socket {
    buffers: Buffered<Connection>,
    memory: BufferAccount,
    /// The size of the message that the session is handling.
    handled_bytes: usize,
    /// What is left of a message with data of `COPY`. Those can have any size, so they are taken in pieces.
    copy_bytes: usize,
    /// How long the client may read nothing, and how long it has read nothing.
    stream_idle: Duration,
    unread_for: Duration,
    /// How long the current message has waited for the client, and for memory.
    incomplete_for: Duration,
    starved_for: Duration,
    outdated_since: Option<Instant>,
    /// Why a message could not be encoded. None may follow, or the client would not notice the gap.
    failure: Option<PgError>,
}

impl Socket {
    pub fn new(client: Connection, memory: BufferAccount, stream_idle: Duration) -> Self {
        Self {
            buffers: Buffered::new(client),
            memory,
            handled_bytes: 0,
            copy_bytes: 0,
            stream_idle,
            unread_for: Duration::ZERO,
            incomplete_for: Duration::ZERO,
            starved_for: Duration::ZERO,
            outdated_since: None,
            failure: None,
        }
    }

    pub fn client(&self) -> &Connection {
        &self.buffers.stream
    }

    pub fn send(&mut self, message: &impl Message) {
        let mut bytes = BytesMut::with_capacity(message.message_length() + 1);
        match message.encode(&mut bytes) {
            Ok(()) => self.send_raw(&bytes),
            Err(error) => {
                self.failure = Some(SqlState::PROGRAM_LIMIT_EXCEEDED.error(error.to_string()))
            }
        }
    }

    pub fn send_raw(&mut self, bytes: &[u8]) {
        if self.failure.is_none() {
            self.buffers.push(|output| output.extend_from_slice(bytes));
            self.record_memory();
        }
    }

    pub fn send_error(&mut self, error: &PgError) {
        let mut fields = fields("ERROR", error);
        if STALE_STATEMENT
            .split_once(':')
            .is_some_and(|(words, _)| error.message.starts_with(words))
        {
            // JDBC and asyncpg prepare a statement again if this function of PostgreSQL has refused it.
            fields.push((b'R', "RevalidateCachedQuery".into()));
        }
        self.send(&ErrorResponse::new(fields));
    }

    pub fn send_notice(&mut self, notice: &PgError) {
        let severity =
            if notice.state == SqlState::SUCCESSFUL_COMPLETION { "NOTICE" } else { "WARNING" };
        self.send(&NoticeResponse::new(fields(severity, notice)));
    }

    /// Waits until all output has left this process. Cancel-safe.
    pub async fn flush(&mut self) -> Result<(), End> {
        self.check()?;
        while !self.buffers.is_flushed {
            let is_wanted = self.memory.cannot_keep(self.buffers.unsent_bytes());
            if self.unread_for >= self.stream_idle
                || (is_wanted && self.unread_for >= SCARCE_TIMEOUT)
            {
                return Err(End::Unread);
            }
            let unsent = self.buffers.unsent_bytes();
            let waited = self.transfer(0, BUSY_INTERVAL.min(self.stream_idle)).await?;
            let has_read = self.buffers.unsent_bytes() < unsent;
            self.unread_for = if has_read { Duration::ZERO } else { self.unread_for + waited };
        }
        self.unread_for = Duration::ZERO;
        Ok(())
    }

    /// Like [`Self::flush`], but only if there is much output. Cancel-safe.
    pub async fn flush_if_full(&mut self) -> Result<(), End> {
        if self.buffers.unsent_bytes() < UNSENT_BYTES_MAX {
            self.check()
        } else {
            self.flush().await
        }
    }

    /// Waits until the client has gone or has lost its rights. Cancel-safe.
    pub async fn broken(&mut self) -> End {
        while !self.buffers.is_input_closed {
            if let Err(end) = self.transfer(READ_BYTES, BUSY_INTERVAL).await {
                return end;
            }
        }
        End::Closed
    }

    pub async fn receive_opening(&mut self) -> Result<Opening, End> {
        let size = Opening::size(&self.peek(LENGTH_BYTES).await?).map_err(End::Fatal)?;
        Opening::parse(&self.take(size).await?).map_err(End::Fatal)
    }

    pub async fn receive_password(&mut self) -> Result<String, End> {
        let header = self.peek(HEADER_BYTES).await?;
        // Some clients say goodbye before they ask their user.
        if header[0] == b'X' {
            return Err(End::Closed);
        }
        let size = frames::password_size(&header).map_err(End::Fatal)?;
        Ok(String::from_utf8_lossy(&self.take(size).await?[HEADER_BYTES..size - 1]).into_owned())
    }

    /// The next message after the login. `is_idle` says that the client would lose nothing with its connection.
    pub async fn receive(&mut self, is_idle: bool) -> Result<Incoming, End> {
        let header = self.next_header(is_idle).await?;
        self.message(&header).await
    }

    /// The next message of a `COPY FROM`. Cancel-safe.
    pub async fn receive_copy(&mut self) -> Result<Incoming, End> {
        let header = self.next_header(false).await?;
        if !b"dcfHS".contains(&header[0]) {
            let why = format!("unexpected message type {} during COPY from stdin", header[0]);
            return Err(End::Fatal(frames::violation(why)));
        }
        self.message(&header).await
    }

    /// Whether Sync follows. Drivers send it at once, but the network may have divided their messages.
    pub async fn is_sync_next(&mut self) -> Result<bool, End> {
        let mut waited = Duration::ZERO;
        while self.buffers.input_bytes() < HEADER_BYTES
            && !self.buffers.is_input_closed
            && waited < SYNC_TIMEOUT
        {
            waited += self.transfer(READ_BYTES, SYNC_TIMEOUT - waited).await?;
        }
        let input = self.buffers.peek(self.buffers.input_bytes().min(LOOKAHEAD_BYTES));
        Ok(input.is_some_and(|input| frames::is_sync_next(&input)))
    }

    /// Waits for a message to begin. Within the data of `COPY`, it returns only their tag.
    async fn next_header(&mut self, is_idle: bool) -> Result<Vec<u8>, End> {
        // A long pipeline may never have to wait.
        tokio::task::coop::consume_budget().await;
        (self.handled_bytes, self.incomplete_for, self.starved_for) = Default::default();
        self.record_memory();
        self.flush_if_full().await?;
        while self.buffers.input_bytes() == 0 && !self.buffers.is_input_closed {
            self.flush().await?;
            if is_idle && self.outdated_since.is_some() {
                return Err(End::Outdated);
            }
            self.transfer(READ_BYTES, if is_secured() { IDLE_INTERVAL } else { Duration::MAX })
                .await?;
        }
        if self.copy_bytes > 0 { Ok(b"d".into()) } else { self.peek(HEADER_BYTES).await }
    }

    async fn message(&mut self, header: &[u8]) -> Result<Incoming, End> {
        if header[0] == b'd' {
            if self.copy_bytes == 0 {
                self.copy_bytes = frames::message_size(header).map_err(End::Fatal)? - HEADER_BYTES;
                self.buffers.consume(HEADER_BYTES);
            }
            let piece = self.take(self.copy_bytes.min(self.buffers.input_bytes().max(1))).await?;
            self.copy_bytes -= piece.len();
            return Ok(Ok(PgWireFrontendMessage::CopyData(CopyData::new(piece.into()))));
        }
        let size = frames::message_size(header).map_err(End::Fatal)?;
        if size <= MESSAGE_BYTES_MAX {
            return Ok(frames::decode(&self.take(size).await?));
        }
        for skipped in (0..size).step_by(READ_BYTES) {
            self.take(READ_BYTES.min(size - skipped)).await?;
        }
        Ok(Err((header[0], frames::too_long(size))))
    }

    /// Whether the next messages have arrived, and execute the unnamed statement.
    pub fn executes_unnamed_next(&self) -> bool {
        let input = self.buffers.peek(self.buffers.input_bytes().min(LOOKAHEAD_BYTES));
        input.is_some_and(|input| frames::executes_unnamed(&input))
    }

    /// Tells the client why its connection ends, unless it does not read.
    pub async fn close(&mut self, end: End) {
        if end == End::Unread {
            return;
        }
        self.failure = None;
        self.memory.end_overdraft();
        if let Some(error) = end.into_error() {
            self.send(&ErrorResponse::new(fields("FATAL", &error)));
        }
        let _ = timeout(CLOSE_TIMEOUT, self.buffers.finish()).await;
    }

    async fn take(&mut self, size: usize) -> Result<Vec<u8>, End> {
        let bytes = self.peek(size).await?;
        self.buffers.consume(size);
        self.handled_bytes = size;
        self.record_memory();
        self.memory.end_overdraft();
        Ok(bytes)
    }

    /// Waits for the next `size` bytes.
    async fn peek(&mut self, size: usize) -> Result<Vec<u8>, End> {
        loop {
            if let Some(bytes) = self.buffers.peek(size) {
                return Ok(bytes);
            }
            self.flush().await?;
            if self.buffers.is_input_closed {
                return Err(End::Closed);
            }
            let is_scarce = self.memory.is_scarce();
            if is_scarce {
                self.memory.try_overdraft();
            }
            if is_scarce && !self.memory.is_exempt() {
                if self.starved_for >= MESSAGE_TIMEOUT {
                    return Err(End::Memory);
                }
                let waited = self.transfer(0, MEMORY_INTERVAL).await?;
                self.starved_for += waited;
                continue;
            }
            if self.incomplete_for >= if is_scarce { SCARCE_TIMEOUT } else { MESSAGE_TIMEOUT } {
                return Err(End::Incomplete);
            }
            let step = size.min(self.buffers.input_bytes() + READ_BYTES);
            let waited = self.transfer(step, BUSY_INTERVAL).await?;
            self.incomplete_for += waited;
        }
    }

    /// Writes, and reads up to `input_max`. Returns the time that it has waited, but at most `limit`: a pause of this
    /// process is not the client's fault.
    async fn transfer(&mut self, input_max: usize, limit: Duration) -> Result<Duration, End> {
        let began = Instant::now();
        let transfer = poll_fn(|cx| self.buffers.poll_transfer(cx, input_max));
        timeout(limit, transfer).await.unwrap_or(Ok(()))?;
        self.record_memory();
        self.check()?;
        Ok(began.elapsed().min(limit))
    }

    fn check(&mut self) -> Result<(), End> {
        let client = &mut self.buffers.stream;
        if client.is_revoked() {
            return Err(End::Revoked);
        }
        if client.is_outdated()
            && self.outdated_since.get_or_insert_with(Instant::now).elapsed() >= OUTDATED_GRACE
        {
            return Err(End::Outdated);
        }
        self.failure.clone().map_or(Ok(()), |error| Err(End::Fatal(error)))
    }

    fn record_memory(&mut self) {
        self.memory.set(self.buffers.size_bytes() + self.handled_bytes);
    }
}

fn fields(severity: &str, error: &PgError) -> Vec<(u8, String)> {
    // A zero byte from a row would end the field.
    let shown =
        |text: &str| text[..text.floor_char_boundary(REPORT_BYTES_MAX)].replace('\0', "\\0");
    let mut fields = vec![
        (b'S', severity.into()),
        (b'V', severity.into()),
        (b'C', error.state.0.into()),
        (b'M', shown(&error.message)),
    ];
    for (field, text) in &error.fields {
        if *field == ErrorField::Table {
            fields.push((b's', "public".into()));
        }
        fields.push((*field as u8, shown(text)));
    }
    fields
}
