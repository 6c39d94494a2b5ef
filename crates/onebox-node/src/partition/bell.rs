//! Wakes a thread that has stopped polling. While that thread polls, a ring costs one atomic read.

use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, Sender, bounded};

pub(crate) struct Bell {
    is_armed: AtomicBool,
    channel: (Sender<()>, Receiver<()>),
}

impl Default for Bell {
    fn default() -> Bell {
        Bell { is_armed: AtomicBool::new(false), channel: bounded(1) }
    }
}

impl Bell {
    /// Arm the bell before the last check for work, or a ring in between is lost.
    pub(crate) fn set_armed(&self, is_armed: bool) {
        self.is_armed.store(is_armed, Ordering::SeqCst);
    }

    pub(crate) fn rings(&self) -> &Receiver<()> {
        &self.channel.1
    }

    pub(crate) fn ring(&self) {
        if self.is_armed.load(Ordering::SeqCst) {
            // A full channel has a ring already.
            let _ = self.channel.0.try_send(());
        }
    }
}
