//! Shows the progress of long work on standard error: a bar on a terminal, and lines otherwise.

use std::io::Write;
use std::time::{Duration, Instant};

use indicatif::{ProgressDrawTarget, ProgressStyle};

/// The interval between two updates of the bar.
const BAR_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between two lines.
const LINE_INTERVAL: Duration = Duration::from_secs(2);

/// The state of the work.
pub(crate) struct Step {
    /// The finished and the total units of work, if the total is known.
    pub(crate) share: Option<(u64, u64)>,
    /// One line, without its end.
    pub(crate) text: String,
}

impl Step {
    pub(crate) fn of(done: u64, total: u64, text: String) -> Step {
        Step { share: Some((done, total)), text }
    }

    pub(crate) fn without_total(text: String) -> Step {
        Step { share: None, text }
    }
}

/// Shows nothing if the work ends quickly. Drop it before other output, which removes the bar.
pub(crate) struct ProgressBar {
    /// `None` without a terminal.
    bar: Option<indicatif::ProgressBar>,
    shown_at: Instant,
}

impl ProgressBar {
    pub(crate) fn begin() -> ProgressBar {
        let bar = indicatif::ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        ProgressBar { bar: Some(bar).filter(|bar| !bar.is_hidden()), shown_at: Instant::now() }
    }

    /// Removes the bar while `print` runs.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Calls `step` only if an update is due, so a loop may call this function often.
    pub(crate) fn show(&mut self, step: impl FnOnce() -> Step) {
        let interval = if self.bar.is_some() { BAR_INTERVAL } else { LINE_INTERVAL };
        if self.shown_at.elapsed() < interval {
            return;
        }
        self.shown_at = Instant::now();
        let Step { share, text } = step();
        let Some(bar) = &self.bar else {
            // A closed pipe must not end the work.
            let _ = writeln!(std::io::stderr(), "{text}");
            return;
        };
        let template = match share {
            Some(_) => "[{bar:16}] {percent:>3}% {wide_msg}",
            None => "[{elapsed}] {wide_msg}",
        };
        let style = ProgressStyle::with_template(template).expect("the template is valid");
        bar.set_style(style.progress_chars("=> "));
        let (done, total) = share.unwrap_or_default();
        bar.update(|state| {
            state.set_len(total);
            state.set_pos(done);
        });
        bar.set_message(text);
    }
}
