//! Moves bytes between a stream and two buffers, which exist only while they have content.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::mem::{self, MaybeUninit};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// Bytes of one read.
pub const READ_BYTES: usize = 16 << 10;
/// Bytes that are read before the memory budget is consulted again.
pub const STEP_BYTES: usize = 256 << 10;
/// A client that is silent for this long after its last reply is taken to have stopped sending.
const LINGER: Duration = Duration::from_millis(250);

/// A stream with its buffers.
pub struct Buffered<S> {
    /// The connection.
    pub stream: S,
    input: VecDeque<u8>,
    /// The client sends nothing more. It may still read.
    pub is_input_closed: bool,
    output: Vec<u8>,
    /// Bytes at the beginning of `output` that are written.
    written: usize,
    /// All replies have left this process. TLS has a buffer of its own.
    pub is_flushed: bool,
    /// Bytes read and written since `take_transferred`.
    transferred: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Buffered<S> {
    /// Begins with empty buffers.
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            input: VecDeque::new(),
            is_input_closed: false,
            output: Vec::new(),
            written: 0,
            is_flushed: true,
            transferred: 0,
        }
    }

    /// The beginning of the input; empty only if there is none.
    pub fn input(&self) -> &[u8] {
        self.input.as_slices().0
    }

    /// A copy of the first `bytes` of the input; `None` if it is shorter.
    pub fn peek(&self, bytes: usize) -> Option<Vec<u8>> {
        let (front, back) = self.input.as_slices();
        let front = &front[..bytes.min(front.len())];
        Some([front, back.get(..bytes - front.len())?].concat())
    }

    /// The length of the input.
    pub fn input_bytes(&self) -> usize {
        self.input.len()
    }

    /// Removes `bytes` from the beginning of the input.
    pub fn consume(&mut self, bytes: usize) {
        self.input.drain(..bytes);
        if self.input.is_empty() {
            self.input = VecDeque::new();
        } else if self.input.capacity() > STEP_BYTES.max(4 * self.input.len()) {
            self.input.shrink_to_fit();
        }
    }

    /// Lets `append` add to the output.
    pub fn push(&mut self, append: impl FnOnce(&mut Vec<u8>)) {
        if self.written > self.unsent_bytes() {
            self.output.drain(..mem::take(&mut self.written));
        }
        append(&mut self.output);
        self.is_flushed &= self.output.is_empty();
    }

    /// The output that the stream has not taken yet.
    pub fn unsent_bytes(&self) -> usize {
        self.output.len() - self.written
    }

    /// The memory of both buffers.
    pub fn size_bytes(&self) -> usize {
        self.input.capacity() + self.output.capacity()
    }

    /// Bytes read and written since the last call.
    pub fn take_transferred(&mut self) -> usize {
        mem::take(&mut self.transferred)
    }

    /// Writes, and reads until the input has `input_max` bytes. Ready if anything has changed.
    pub fn poll_transfer(
        &mut self,
        cx: &mut Context<'_>,
        input_max: usize,
    ) -> Poll<io::Result<()>> {
        let state = |socket: &Self| (socket.transferred, socket.is_flushed, socket.is_input_closed);
        let before = state(self);
        let _ = self.poll_send(cx)?;
        let _ = self.poll_receive(cx, input_max.min(self.input.len() + STEP_BYTES))?;
        if state(self) == before { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.unsent_bytes() > 0 {
            let unsent = &self.output[self.written..];
            let bytes = ready!(Pin::new(&mut self.stream).poll_write(cx, unsent))?;
            if bytes == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += bytes;
            self.transferred += bytes;
        }
        if !self.is_flushed {
            (self.output, self.written) = (Vec::new(), 0);
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// After a short read, Tokio knows without a system call that the next one has to wait.
    fn poll_receive(&mut self, cx: &mut Context<'_>, input_max: usize) -> Poll<io::Result<()>> {
        // On the stack, so that a waiting connection needs no buffer.
        let mut space = [MaybeUninit::<u8>::uninit(); READ_BYTES];
        while !self.is_input_closed && self.input.len() < input_max {
            let length = self.input.len();
            let mut buffer = ReadBuf::uninit(&mut space[..READ_BYTES.min(input_max - length)]);
            match ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer)) {
                // Many clients close TLS without notice. A truncated request is never executed.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                other => other?,
            }
            let bytes = buffer.filled();
            if bytes.is_empty() {
                self.is_input_closed = true;
            } else {
                // The limits are powers of two, so the capacity stays within them.
                self.input.reserve_exact((length + bytes.len()).next_power_of_two() - length);
                self.input.extend(bytes);
                self.transferred += bytes.len();
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Waits until the stream is broken or its input has ended. An end behind `READ_BYTES` of input is not seen.
    pub async fn input_closed(&mut self) {
        while !self.is_input_closed
            && poll_fn(|cx| self.poll_transfer(cx, READ_BYTES)).await.is_ok()
        {}
    }

    /// Sends the output and ends the stream. It discards input meanwhile and for a moment afterwards: closing a socket
    /// with unread input resets the connection, which can lose replies. The caller limits the time.
    pub async fn finish(&mut self) -> io::Result<()> {
        while !self.is_flushed {
            self.discard().await?;
        }
        self.stream.shutdown().await?;
        while !self.is_input_closed {
            timeout(LINGER, self.discard()).await??;
        }
        Ok(())
    }

    async fn discard(&mut self) -> io::Result<()> {
        self.input = VecDeque::new();
        poll_fn(|cx| self.poll_transfer(cx, READ_BYTES)).await
    }
}
