//! One direction of a connection.

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Bytes that can be on their way. The writer waits when there are more.
const CAPACITY: usize = 1 << 20;

/// Bytes on their way from one host to another.
#[derive(Debug, Default)]
pub struct Pipe(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// What was written, each part with the time at which it arrives.
    parts: VecDeque<(Duration, Bytes)>,
    bytes: usize,
    /// The writer has finished: after the last part comes the end of the stream.
    is_finished: bool,
    /// One of the processes has ended or closed its socket.
    is_broken: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// What a reader gets.
#[derive(Debug)]
pub enum Read {
    /// What was put into the buffer; nothing at the end of the stream.
    Ready,
    /// Nothing before this time.
    Later(Duration),
    /// Nothing until the reader is woken.
    Waits,
    /// The connection is broken.
    Reset,
}

impl Pipe {
    /// Writes `bytes`, which arrive at `arrival`, or later if earlier ones do.
    pub fn write(
        &self,
        bytes: &[u8],
        arrival: Duration,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let mut state = self.0.lock();
        if state.is_broken || state.is_finished {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.bytes >= CAPACITY {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let arrival = state.parts.back().map_or(arrival, |(last, _)| arrival.max(*last));
        state.parts.push_back((arrival, Bytes::copy_from_slice(bytes)));
        state.bytes += bytes.len();
        wake(&mut state.reader);
        Poll::Ready(Ok(bytes.len()))
    }

    /// Reads into `buffer` what has arrived at `now`. With `is_cut` nothing arrives.
    pub fn read(
        &self,
        buffer: &mut tokio::io::ReadBuf<'_>,
        now: Duration,
        is_cut: bool,
        cx: &mut Context<'_>,
    ) -> Read {
        let mut state = self.0.lock();
        let state = &mut *state;
        if is_cut {
            state.reader = Some(cx.waker().clone());
            return Read::Waits;
        }
        match state.parts.front_mut() {
            Some((arrival, _)) if *arrival > now => Read::Later(*arrival),
            Some((_, part)) => {
                let count = part.len().min(buffer.remaining());
                buffer.put_slice(&part[..count]);
                part.advance(count);
                if part.is_empty() {
                    state.parts.pop_front();
                }
                state.bytes -= count;
                wake(&mut state.writer);
                Read::Ready
            }
            None if state.is_broken => Read::Reset,
            None if state.is_finished => Read::Ready,
            None => {
                state.reader = Some(cx.waker().clone());
                Read::Waits
            }
        }
    }

    /// The writer has no more data.
    pub fn finish(&self) {
        let mut state = self.0.lock();
        state.is_finished = true;
        wake(&mut state.reader);
    }

    /// One of the two sockets is gone.
    pub fn break_off(&self) {
        let mut state = self.0.lock();
        state.is_broken = true;
        wake(&mut state.reader);
        wake(&mut state.writer);
    }

    /// The way is repaired: what was sent before arrives at `arrival` at the earliest, when the sender repeats it.
    pub fn repair(&self, arrival: Duration) {
        let mut state = self.0.lock();
        state.parts.iter_mut().for_each(|(time, _)| *time = arrival.max(*time));
        wake(&mut state.reader);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}
