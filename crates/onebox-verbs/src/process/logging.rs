//! Sets up logging to standard error: text on a terminal, JSON otherwise.

mod output;

use std::io::{IsTerminal, Write};
use std::sync::{Arc, OnceLock};

use onebox_api::terminal_text::escaped;
use onebox_node::{LogFormat, Settings};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use self::output::Output;

/// Modules of release 0.3.0, whose level would be ignored without an error.
const MISSING_MODULES: [&str; 5] =
    ["onebox::api", "onebox::cli", "onebox::mirror", "onebox_node::roles", "onebox_node::tools"];

/// Set once this process logs.
static OUTPUT: OnceLock<Arc<Output>> = OnceLock::new();

/// Starts logging to standard error.
///
/// # Errors
/// Returns a description if the setting `log_level` is invalid.
pub(crate) fn start(settings: &Settings) -> Result<(), String> {
    let levels = levels(&settings.log_level)
        .map_err(|cause| format!("log_level {:?}: {cause}", settings.log_level))?;
    let text = match settings.log_format {
        LogFormat::Auto => std::io::stderr().is_terminal(),
        LogFormat::Text => true,
        LogFormat::Json => false,
    };
    let report = |lines| tracing::warn!(lines, "log lines were dropped: standard error has failed");
    let output = Output::start(std::io::stderr(), report)
        .map_err(|error| format!("cannot start the thread of the log: {error}"))?;
    let builder = tracing_subscriber::fmt()
        .with_max_level(LevelFilter::TRACE)
        .with_writer(Arc::clone(OUTPUT.get_or_init(|| output)))
        .with_target(false);
    let started = if text {
        builder.with_ansi(std::io::stderr().is_terminal()).finish().with(levels).try_init()
    } else {
        builder.json().flatten_event(true).with_span_list(false).finish().with(levels).try_init()
    };
    // In a test, logging may be set up already. Keep that configuration.
    if started.is_ok() {
        log_panics();
    }
    Ok(())
}

/// Parses the setting `log_level`. Modules without a level log their errors.
fn levels(setting: &str) -> Result<Targets, String> {
    let level = |word: &str| match &word.trim().to_lowercase()[..] {
        "warning" => Some(LevelFilter::WARN),
        word => word.parse().ok(),
    };
    // A word on its own is a misspelled level, unless it is clearly a module.
    let has_level = onebox_input::list(setting).any(|item| level(item).is_some());
    let is_module = |item: &str| has_level || item.starts_with("onebox") || item.contains("::");
    let default = Targets::new().with_default(LevelFilter::ERROR);
    onebox_input::list(setting).try_fold(default, |levels, item| {
        if MISSING_MODULES.iter().any(|module| item.starts_with(module)) {
            return Err(format!(
                "{item:?} names no module; use onebox_api, onebox_node, onebox_tools or onebox_verbs"
            ));
        }
        let with_level = match item.split_once('=') {
            Some((module, word)) => level(word).map(|it| levels.with_target(module.trim(), it)),
            None if level(item).is_none() && is_module(item) => {
                Some(levels.with_target(item, LevelFilter::TRACE))
            }
            None => level(item).map(|level| levels.with_default(level)),
        };
        with_level.ok_or_else(|| format!("{item:?} has no level; use error, warn, info or debug"))
    })
}

/// Gives the log a moment to reach standard error. Call it before the process ends.
pub(crate) fn flush() {
    OUTPUT.get().into_iter().for_each(|output| output.wait());
}

/// Prints a line to standard error, after the log. Never fails, and never blocks a node.
pub(crate) fn print_error(line: &str) {
    let line = format!("{}\n", escaped(line));
    match OUTPUT.get() {
        Some(output) => output.push(line.as_bytes()),
        None => drop(std::io::stderr().write_all(line.as_bytes())),
    }
}

/// Logs each panic with its source location, which the response to the request does not contain.
fn log_panics() {
    std::panic::set_hook(Box::new(|info| {
        let location = info.location().map_or_else(String::new, ToString::to_string);
        let message = info.payload_as_str().unwrap_or("no message");
        let thread = std::thread::current();
        tracing::error!(location, thread = thread.name(), "panic: {message}");
        if thread.name() == Some("main") {
            flush();
        }
    }));
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::levels;

    #[test]
    fn the_level_of_a_missing_module_is_refused() {
        for setting in ["onebox::cli=debug", "info, onebox_node::roles::mirror"] {
            assert!(levels(setting).unwrap_err().contains("names no module"), "{setting}");
        }
        assert!(levels("onebox=info,onebox_node::routing=debug").is_ok());
        let of_scripts = levels("warn,onebox::typescript=debug").unwrap();
        assert!(of_scripts.would_enable("onebox::typescript", &Level::DEBUG));
    }

    #[test]
    fn no_spelling_of_a_level_hides_errors() {
        let logs = |setting, level| levels(setting).unwrap().would_enable("onebox_node", &level);
        assert!(logs("warning", Level::WARN) && !logs("WARNING", Level::INFO));
        assert!(logs("onebox_gateway=debug", Level::ERROR) && !logs("off", Level::ERROR));
        assert!(logs("info, onebox_node = debug", Level::DEBUG));
        assert!(levels("info,shop").unwrap().would_enable("shop", &Level::TRACE));
        assert!(levels("verbose").is_err() && levels("onebox_node=loud").is_err());
    }
}
