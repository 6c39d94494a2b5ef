//! Waits for the request to stop this process. docs/reference/deployment.md#signals lists the signals.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use tokio::signal::unix::{SignalKind, signal};

/// Completes when the process must stop: after a signal, or when its standard input is closed.
pub(crate) fn stop_requested(at_end_of_input: bool) -> impl Future<Output = ()> + Send {
    let stop_signal = stop_signal();
    async move {
        if !at_end_of_input {
            return stop_signal.await;
        }
        let (sender, ended) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            // The input is closed when the parent process ends. Its content is ignored.
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            let _ = sender.send(());
        });
        tokio::select! {
            () = stop_signal => {}
            _ = ended => {}
        }
    }
}

/// From this call on, the signals with which other servers reload or reopen their logs have no
/// effect. They would otherwise end the process, also during a long start.
pub(crate) fn ignore_reload_signals() {
    let hangup = (!std::io::stderr().is_terminal()).then_some(SIGHUP);
    record([SIGUSR1, SIGUSR2].into_iter().chain(hangup));
}

/// Returns a flag that these signals set, instead of ending the process.
fn record(signals: impl IntoIterator<Item = i32>) -> Arc<AtomicBool> {
    let flag = Arc::default();
    for number in signals {
        // Without the handler, the signal keeps its default effect.
        let _ = signal_hook::flag::register(number, Arc::clone(&flag));
    }
    flag
}

/// Completes at SIGTERM, SIGQUIT or Ctrl-C, or when the terminal closes.
///
/// A signal counts from this call on, also before the first poll. Call this before the process
/// opens a port or starts a child.
pub(crate) fn stop_signal() -> impl Future<Output = ()> + Send {
    ignore_reload_signals();
    let mut stopping = vec![SIGTERM, SIGINT, SIGQUIT];
    stopping.extend(std::io::stderr().is_terminal().then_some(SIGHUP));
    let has_arrived_early = record(stopping.clone());
    async move {
        let streams = stopping.into_iter().map(|number| signal(SignalKind::from_raw(number)));
        let Ok(mut streams) = streams.collect::<Result<Vec<_>, _>>() else {
            tracing::warn!(
                "cannot receive signals; stop the process with kill -9, which loses nothing \
                 acknowledged"
            );
            return std::future::pending().await;
        };
        if has_arrived_early.load(Ordering::SeqCst) {
            return;
        }
        std::future::poll_fn(|context| {
            let has_arrived = streams.iter_mut().any(|it| it.poll_recv(context).is_ready());
            if has_arrived { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn a_signal_before_the_first_poll_requests_a_stop() {
        let stop = std::pin::pin!(stop_signal());
        signal_hook::low_level::raise(SIGTERM).unwrap();
        let later = std::pin::pin!(stop_signal());

        let runtime = crate::process::runtime().unwrap();
        let (_entered, mut context) = (runtime.enter(), Context::from_waker(Waker::noop()));
        assert!(stop.poll(&mut context).is_ready());
        assert!(later.poll(&mut context).is_pending());
    }
}
