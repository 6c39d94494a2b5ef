//! Writes log lines on a thread of their own.
//!
//! Invariant: no condition of the output stops or delays the thread that logs. Lines that do not fit
//! into the queue, or that cannot be written, are dropped and counted.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use onebox_api::terminal_text::escaped_except_colours;

/// The bytes of lines that wait for the output.
const QUEUED_BYTES_MAX: usize = 4 << 20;
/// The time for which an ending process waits for the output.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(1);

/// The queue of an output. Each call of `write` is one line.
#[derive(Default)]
pub(super) struct Output {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    lines: Vec<Vec<u8>>,
    /// Includes the lines that are being written.
    bytes: usize,
    dropped: u64,
}

impl Output {
    /// Starts the thread. It passes the number of dropped lines to `report` once `to` works again.
    pub(super) fn start(
        mut to: impl Write + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Arc<Output>> {
        let output = Arc::new(Output::default());
        let own = Arc::clone(&output);
        let thread = std::thread::Builder::new().name("log-output".to_owned());
        thread.spawn(move || {
            loop {
                own.write_waiting_lines(&mut to, &report);
            }
        })?;
        Ok(output)
    }

    fn write_waiting_lines(&self, to: &mut dyn Write, report: &dyn Fn(u64)) {
        let queue = self.changed.wait_while(self.lock(), |queue| queue.lines.is_empty());
        let lines = std::mem::take(&mut queue.unwrap_or_else(PoisonError::into_inner).lines);
        let failed = lines.iter().filter(|line| to.write_all(line).is_err()).count() as u64;
        let mut queue = self.lock();
        queue.bytes -= lines.iter().map(Vec::len).sum::<usize>();
        queue.dropped += failed;
        let dropped = if failed == 0 { std::mem::take(&mut queue.dropped) } else { 0 };
        drop(queue);
        if dropped > 0 {
            report(dropped);
        }
        self.changed.notify_all();
    }

    pub(super) fn push(&self, line: &[u8]) {
        let mut queue = self.lock();
        if queue.bytes + line.len() > QUEUED_BYTES_MAX {
            queue.dropped += 1;
            return;
        }
        queue.bytes += line.len();
        queue.lines.push(line.to_vec());
        self.changed.notify_all();
    }

    /// Waits for the queued lines, but not for ever.
    pub(super) fn wait(&self) {
        drop(self.changed.wait_timeout_while(self.lock(), FLUSH_TIME_MAX, |queue| queue.bytes > 0));
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Write for &Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(escaped_except_colours(&String::from_utf8_lossy(line)).as_bytes());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn lines_beyond_the_limit_are_dropped_and_counted() {
        let ((mut reader, writer), (sender, reports)) = (io::pipe().unwrap(), mpsc::channel());
        let output = Output::start(writer, move |dropped| sender.send(dropped).unwrap()).unwrap();
        // No pipe takes a whole line without a reader.
        let line = vec![b'x'; QUEUED_BYTES_MAX / 2];
        (0..5).for_each(|_| output.push(&line));
        reader.read_exact(&mut vec![0; QUEUED_BYTES_MAX]).unwrap();
        assert_eq!(reports.recv(), Ok(3));
    }
}
