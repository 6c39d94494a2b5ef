//! Waits for the request to stop this process.

use tokio::signal::unix::{SignalKind, signal};

/// Completes when the process must stop: after a signal, or when its standard input is closed.
pub(crate) async fn stop_requested(at_end_of_input: bool) {
    if !at_end_of_input {
        return stop_signal().await;
    }
    let (sender, ended) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        // The input is closed when the parent process ends. Its content is ignored.
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        let _ = sender.send(());
    });
    tokio::select! {
        () = stop_signal() => {}
        _ = ended => {}
    }
}

/// Completes at SIGTERM or Ctrl-C.
pub(crate) async fn stop_signal() {
    let (Ok(mut terminate), Ok(mut interrupt)) =
        (signal(SignalKind::terminate()), signal(SignalKind::interrupt()))
    else {
        tracing::warn!(
            "cannot receive signals; stop the process with kill -9, which loses nothing \
             acknowledged"
        );
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
