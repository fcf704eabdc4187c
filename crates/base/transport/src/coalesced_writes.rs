//! Lets the responses that are ready at the same time share one write to their connection.
//!
//! Each unary call has its own task. When a log entry completes many calls, each of them wakes the task of the
//! connection, which tokio runs next, so every response would take a system call on both sides. A write that is
//! pending for one turn lets the other calls run first, and HTTP/2 adds their frames to its buffer.

use crate::yielding_reads::YieldingReads;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// A connection that yields to other tasks before a write, and before a read if it brings many calls.
pub(crate) struct CoalescedWrites<S> {
    stream: S,
    reads: YieldingReads,
    is_paused: bool,
}

impl<S> CoalescedWrites<S> {
    pub fn new(stream: S, reads: YieldingReads) -> Self {
        Self { stream, reads, is_paused: false }
    }

    /// Pending once before each write.
    fn poll_pause(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.is_paused = !self.is_paused;
        if self.is_paused {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

impl<S: Connected> Connected for CoalescedWrites<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescedWrites<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.reads.poll_slot(cx));
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        self.reads.note_read(read.is_pending());
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescedWrites<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_pause(cx));
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_pause(cx));
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn each_write_pauses_once() {
        let reads = YieldingReads::new(Default::default(), crate::yielding_reads::slots());
        let mut connection = CoalescedWrites::new(Vec::<u8>::new(), reads);
        let written = ["a", "ab", "c", "cd"]
            .map(|text| connection.write_all(text.as_bytes()).now_or_never().is_some());
        assert_eq!(written, [false, true, false, true]);
        connection.write_all(b"e").await.expect("a paused write wakes its task");
        assert_eq!(connection.stream, b"abcde");
    }
}
