//! Tells the reader of a pipe that it is being kept waiting, so that it does not hold back rows for a full sample.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

const CHUNK_BYTES: usize = 64 << 10;
const PAUSE: Duration = Duration::from_millis(if cfg!(test) { 10 } else { 1000 });

/// Returns [`io::ErrorKind::Interrupted`] whenever its waits add up to a second.
pub struct Pipe {
    chunks: Receiver<io::Result<Vec<u8>>>,
    chunk: Cursor<Vec<u8>>,
    waited: Duration,
}

impl Pipe {
    /// Starts a thread, which ends with `input`, or at its first read after the pipe was dropped.
    pub fn new(mut input: impl Read + Send + 'static) -> Self {
        let (sender, chunks) = sync_channel(2);
        std::thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let read = input.read(&mut buffer);
                if matches!(read, Ok(0))
                    || sender.send(read.map(|end| buffer[..end].to_vec())).is_err()
                {
                    break;
                }
            }
        });
        Self { chunks, chunk: Cursor::default(), waited: Duration::ZERO }
    }
}

impl Read for Pipe {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let start = Instant::now();
            match self.chunks.recv_timeout(PAUSE.saturating_sub(self.waited)) {
                Ok(chunk) => self.chunk = Cursor::new(chunk?),
                Err(RecvTimeoutError::Disconnected) => return Ok(0),
                Err(RecvTimeoutError::Timeout) => {
                    self.waited = Duration::ZERO;
                    return Err(io::ErrorKind::Interrupted.into());
                }
            }
            self.waited += start.elapsed();
        }
        self.chunk.read(into)
    }
}
