//! Wakes the task that writes the packets of an outbox.
//!
//! That task runs on another thread than the calls of clients. If each call woke it, each would
//! cost both nodes system calls and a switch of threads.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Wake, Waker};

use onebox_gateway::erased;

use crate::machine::mutex::lock;

/// A waker that can hold back its wake-ups.
#[derive(Debug, Default)]
pub(super) struct Wakeup {
    writer: Mutex<Option<Waker>>,
    is_deferred: AtomicBool,
}

/// Ends a deferral when it is dropped, so also when its runtime stops.
struct Deferral(Arc<Wakeup>);

impl Wakeup {
    /// Returns the waker that the writer passes to its channel.
    pub(super) fn register(self: &Arc<Self>, writer: &Waker) -> Waker {
        *lock(&self.writer) = Some(writer.clone());
        Waker::from(Arc::clone(self))
    }

    /// Holds back wake-ups until the calling thread has run its other ready tasks. Returns false if
    /// the thread has no tasks.
    pub(super) fn defer(self: &Arc<Self>) -> bool {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return false };
        if !self.is_deferred.swap(true, Ordering::SeqCst) {
            let deferral = Deferral(Arc::clone(self));
            runtime.spawn(erased::task(async move {
                tokio::task::yield_now().await;
                drop(deferral);
            }));
        }
        true
    }

    /// Wakes the writer, even during a deferral.
    pub(super) fn wake_now(&self) {
        let writer = lock(&self.writer).take();
        writer.into_iter().for_each(Waker::wake);
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        if !self.is_deferred.load(Ordering::SeqCst) {
            self.wake_now();
        }
    }
}

impl Drop for Deferral {
    fn drop(&mut self) {
        self.0.is_deferred.store(false, Ordering::SeqCst);
        self.0.wake_now();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tonic::codegen::tokio_stream::Stream;

    use super::*;
    use crate::peers::Outbox;
    use crate::peers::wire::{Body, Packet, PeerResponse};

    #[derive(Default)]
    struct Writer(AtomicBool);

    impl Wake for Writer {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::SeqCst);
        }
    }

    #[tokio::test]
    async fn responses_leave_together_and_delay_no_other_packet() {
        let (outbox, mut batches) = Outbox::new();
        let writer = Arc::new(Writer::default());
        let waker = Waker::from(Arc::clone(&writer));
        let mut next_length = || {
            let next = Pin::new(&mut batches).poll_next(&mut Context::from_waker(&waker));
            next.map(|batch| batch.unwrap().packets.len())
        };
        let is_woken = || writer.0.swap(false, Ordering::SeqCst);
        let respond = || outbox.send(Packet::of(Body::Response(PeerResponse::default()))).unwrap();

        assert_eq!(next_length(), Poll::Pending);
        respond();
        assert!(!is_woken());
        outbox.send(Packet::of(Body::Ping(()))).unwrap();
        assert!(is_woken());
        assert_eq!(next_length(), Poll::Ready(2));

        respond();
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        assert!(is_woken());
        assert_eq!(next_length(), Poll::Ready(1));
    }
}
