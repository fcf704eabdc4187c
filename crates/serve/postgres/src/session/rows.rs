//! A result that is being sent, or waits for its client.

use super::halt::{Halt, while_connected};
use crate::socket::Socket;
use futures::StreamExt;
use isotherm_gateway::{Gateway, ResponseStream, SqlValue, StreamLimits, TypedPage, TypedResult};
use isotherm_memory::BytesHeld;
use isotherm_pgtypes::{Column, Datum, PgError, RowEncoder, SqlState};
use isotherm_task::AbortOnDropHandle;
use parking_lot::Mutex;
use std::sync::Arc;
use std::vec::IntoIter;
use tokio::time::Instant;

/// Rows are encoded on an async thread, so the task yields whenever it has encoded this number of bytes.
const YIELD_BYTES: usize = 32 << 10;

pub(super) struct ResultRows {
    pub columns: Vec<Column>,
    pub notices: Vec<String>,
    /// The beginning of the content of the next message.
    pub preamble: Vec<u8>,
    /// The rows that this node has made itself.
    listed: IntoIter<Vec<Datum>>,
    page: IntoIter<Vec<SqlValue>>,
    /// The memory of the list or the page.
    memory: BytesHeld,
    /// When the list or the page arrived.
    taken: Instant,
    /// `None` after the last page.
    pages: Option<ResponseStream<TypedPage, PgError>>,
    limits: StreamLimits,
}

impl ResultRows {
    pub fn of_list(
        gateway: &Gateway,
        columns: Vec<Column>,
        rows: Vec<Vec<Datum>>,
    ) -> Result<Self, PgError> {
        let bytes = rows.iter().flatten().map(|datum| size_of::<Datum>() + datum.heap_bytes());
        Ok(Self {
            memory: gateway.try_reserve(size_of_val(&rows[..]) + bytes.sum::<usize>(), 0)?,
            taken: Instant::now(),
            columns,
            notices: Vec::new(),
            preamble: Vec::new(),
            listed: rows.into_iter(),
            page: IntoIter::default(),
            pages: None,
            limits: gateway.stream_limits(),
        })
    }

    pub fn of_query(gateway: &Gateway, result: TypedResult) -> Result<Self, PgError> {
        Ok(Self {
            pages: Some(result.pages),
            ..Self::of_list(gateway, result.columns, Vec::new())?
        })
    }

    /// The rows that a write returns.
    pub fn of_write(
        gateway: &Gateway,
        columns: Vec<Column>,
        rows: Vec<Vec<SqlValue>>,
    ) -> Result<Self, PgError> {
        let mut this = Self::of_list(gateway, columns, Vec::new())?;
        this.take_page(TypedPage::of(rows));
        Ok(this)
    }

    /// Called when the same amount of memory has just been released.
    fn take_page(&mut self, page: TypedPage) {
        if let Some(pool) = &self.limits.memory {
            (self.memory, self.taken) = (pool.take(page.bytes), Instant::now());
        }
        (self.page, self.notices) = (page.rows.into_iter(), page.notices);
        self.pages.take_if(|_| page.is_last);
    }

    fn has_row(&self) -> bool {
        self.listed.len() + self.page.len() > 0
    }

    /// Waits until there is a row, or the result has ended.
    async fn fill(&mut self, socket: &mut Socket) -> Result<(), Halt> {
        while !self.has_row()
            && let Some(pages) = &mut self.pages
        {
            self.memory.set(0);
            let cut =
                || Err(SqlState::INTERNAL_ERROR.error("the statement ended before its last row"));
            let page =
                while_connected(socket, async { pages.next().await.unwrap_or_else(cut) }).await?;
            self.take_page(page);
        }
        for notice in self.notices.drain(..) {
            socket.send_notice(&SqlState::WARNING.error(notice));
        }
        Ok(())
    }

    /// Sends up to `limit` rows, or skips them without an encoder. It returns a smaller number only at the end of the result.
    pub async fn send(
        &mut self,
        socket: &mut Socket,
        encoder: Option<&RowEncoder>,
        limit: u64,
    ) -> Result<u64, Halt> {
        let (mut count, mut messages) = (0, Vec::new());
        while count < limit {
            self.fill(socket).await?;
            if !self.has_row() {
                break;
            }
            messages.clear();
            while count < limit && messages.len() < YIELD_BYTES {
                match (self.page.next(), self.listed.next(), encoder) {
                    (None, None, _) => break,
                    (Some(row), _, Some(encoder)) => encoder.values(&row, &mut messages)?,
                    (_, Some(row), Some(encoder)) => encoder.datums(&row, &mut messages)?,
                    (_, _, None) => {}
                }
                if !self.preamble.is_empty() {
                    let length = (messages.len() - 1 + self.preamble.len()) as u32;
                    messages.splice(
                        1..5,
                        length.to_be_bytes().into_iter().chain(self.preamble.drain(..)),
                    );
                }
                count += 1;
            }
            socket.send_raw(&messages);
            self.pages.iter().for_each(ResponseStream::note_progress);
            if messages.len() >= YIELD_BYTES {
                messages.clear();
                messages.shrink_to(2 * YIELD_BYTES);
                tokio::task::yield_now().await;
            }
            tokio::select! {
                biased;
                flushed = socket.flush_if_full() => flushed?,
                error = self.limits.unread(&self.memory, self.taken) => return Err(Halt::Failed(error.into())),
            }
        }
        Ok(count)
    }

    /// Lets the remaining rows wait for a later message; `None` if there certainly are none.
    pub fn suspend(self) -> Option<Suspended> {
        (self.has_row() || self.pages.is_some()).then(|| {
            let unread = self.limits.unread(&self.memory, self.taken);
            let rows = Arc::new(Mutex::new(Ok(self)));
            let watched = Arc::downgrade(&rows);
            let watcher = isotherm_task::spawn(async move {
                let error = unread.await.into();
                if let Some(rows) = watched.upgrade() {
                    *rows.lock() = Err(error);
                }
            });
            Suspended { rows, _watcher: AbortOnDropHandle::new(watcher) }
        })
    }
}

/// Rows that turn into an error if their client takes too long, so that an idle portal holds neither history nor memory.
pub(super) struct Suspended {
    rows: Arc<Mutex<Result<ResultRows, PgError>>>,
    _watcher: AbortOnDropHandle<()>,
}

impl Suspended {
    pub fn resume(self) -> Result<ResultRows, PgError> {
        std::mem::replace(&mut *self.rows.lock(), Err(SqlState::INVALID_CURSOR_STATE.error("")))
    }
}
