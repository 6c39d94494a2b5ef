//! `onebox dev`: builds and runs the service of a folder, again after each change of a file.
//!
//! The service keeps its data in the folder `data`. Its requests are printed from its log lines,
//! and the events from `SERVICE log --follow`. A TypeScript service is pushed, and not restarted.

use std::fs;
use std::io::{BufRead, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use onebox_input::error_tags::{DRAFT_CHANGED, OTHER_SCHEMA};

use self::build::Build;
use self::service::{Running, Start};
use self::stop::Stop;
use crate::{schema, server};

mod build;
pub(crate) mod clock;
mod files;
mod isolation;
mod push;
mod service;
mod stop;

/// The time without a further change after which a build begins. Editors write several files.
const QUIET: Duration = Duration::from_millis(30);
/// The time before a service that ended by itself starts again.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The folder with the data of the service.
const DATA: &str = "data";

const PROTECTED_DATA: &str = "./data may be real, so `onebox dev` neither loses its rows nor \
    advances its clock. To start with disposable data, stop that command, and move the folder.";
const FOREIGN_KEYRING: &str = "./data-keys belongs to data that is not in ./data, and an erasure would \
    destroy its keys; move that folder to its data, or delete it if no data or backup needs it";

/// What the command waits for.
enum Event {
    /// A file of the project has changed.
    Changed,
    /// The user has entered a line.
    Line(String),
    /// The log of a service has ended.
    ServiceEnded,
    /// The command has received SIGTERM or Ctrl-C.
    Signal,
}

/// What the user can decide after a failure.
#[derive(Clone, Copy)]
enum Question {
    /// The schema has changed in a way that stored data does not survive.
    AcceptSchema,
    /// The data was written with another schema.
    DeleteData,
}

/// Runs until the process is interrupted. Sends the requests of `preset` to a service without data.
pub(crate) fn run(folder: &Path, preset: Option<&PathBuf>) -> Result<String, String> {
    let (sender, events) = mpsc::channel();
    let stop = Stop::catch_signals(sender.clone())
        .map_err(|error| format!("cannot handle signals: {error}"))?;
    let result = develop(folder, preset, sender, events, &stop);
    stop.deliver();
    result
}

/// Returns after an error or a signal, once all child processes have ended.
fn develop(
    folder: &Path,
    preset: Option<&PathBuf>,
    sender: Sender<Event>,
    events: Receiver<Event>,
    stop: &Stop,
) -> Result<String, String> {
    let is_pushed = server::is_typescript(folder);
    if !is_pushed && !folder.join("Cargo.toml").exists() {
        return Err(format!(
            "{} has no Cargo.toml or package.json; run the command in the folder of a service, or \
             create one with `onebox new NAME`",
            folder.display()
        ));
    }
    let mut watcher = files::Watcher::start(folder, sender.clone())?;
    read_lines(sender.clone());
    let data = folder.join(DATA);
    if isolation::has_foreign_keyring(&data) {
        return Err(FOREIGN_KEYRING.to_owned());
    }
    let mut running: Option<Running> = None;
    let mut is_first = true;
    loop {
        stop.check()?;
        let started = Instant::now();
        // The old service stays until a new one can start.
        let has_old_clock = running.as_ref().is_some_and(Running::has_old_clock);
        let needs_start = running.is_none() || has_old_clock;
        watcher.widen_after_failure();
        let mut inputs = if is_pushed { push::inputs()? } else { watcher.inputs_of_cargo(None) };
        watcher.add(&inputs);
        let build = match (is_pushed, needs_start) {
            (false, _) => build::build(folder, is_first, stop)?,
            (true, false) => Build::Done { binary: server::path(), is_unchanged: true },
            (true, true) => match push::run(&["build"], None)? {
                Ok(_) => Build::Done { binary: server::path(), is_unchanged: false },
                Err(question) => Build::Failed(question),
            },
        };
        stop.check()?;
        let mut has_failed = matches!(build, Build::Failed(_));
        if let (false, Build::Done { binary, .. }) = (is_pushed, &build) {
            inputs = watcher.inputs_of_cargo(Some(binary));
        }
        let mut question = match build {
            Build::Failed(question) => question,
            Build::Done { is_unchanged: true, .. } if !needs_start => None,
            Build::Done { binary, .. } => {
                // The service releases its port and its data.
                let next_entry = running.take().and_then(Running::stop);
                let is_new = !data.exists();
                let start = Running::start(&binary, &data, next_entry, &sender)?;
                if is_new {
                    isolation::mark_as_disposable(&data);
                }
                match start {
                    Start::Ready(service) => {
                        let url = service.url();
                        print(&format!(
                            "ready after {:.1} s: {url}, and {url}/docs describes it",
                            started.elapsed().as_secs_f64()
                        ));
                        if let Some(preset) = preset.filter(|_| is_new) {
                            service.send_requests(preset)?;
                        }
                        running = Some(service);
                        stop.check()?;
                        if !is_pushed {
                            service::run_specs(&binary)?;
                        }
                        None
                    }
                    Start::Failed(question) => question,
                }
            }
        };
        if let Some(service) = running.as_mut().filter(|_| is_pushed && !has_failed) {
            let failure = push_and_check(service, &data, started, stop)?.err();
            (has_failed, question) = (failure.is_some(), failure.flatten());
        }
        inputs.extend(clock::file(&data));
        watcher.finish(inputs, has_failed);
        // The clock may have advanced before its file was watched.
        if !has_old_clock && running.as_ref().is_some_and(Running::has_old_clock) {
            continue;
        }
        is_first = false;
        if (has_failed || question.is_some()) && isolation::may_be_real(&data) {
            question = None;
            print(PROTECTED_DATA);
        }
        if let Some(question) = question {
            print(match question {
                Question::AcceptSchema => {
                    "Accept the change and delete all data of this service in ./data? [y/N]"
                }
                Question::DeleteData => {
                    "The schema of the data in ./data is another one. Delete the data? [y/N]"
                }
            });
        }
        if wait(&events, question.is_some(), &mut running, stop) {
            drop(running.take());
            if matches!(question, Some(Question::AcceptSchema)) {
                schema::accept(folder)?;
            }
            if data.exists() {
                fs::remove_dir_all(&data)
                    .map_err(|error| format!("cannot delete {}: {error}", data.display()))?;
            }
        }
    }
}

/// Returns the question that the errors of a build, a push or a start raise.
fn question_for(errors: &str) -> Option<Question> {
    if errors.contains(DRAFT_CHANGED) {
        return Some(Question::AcceptSchema);
    }
    errors.contains(OTHER_SCHEMA).then_some(Question::DeleteData)
}

/// The new code serves before its types and specs are checked.
fn push_and_check(
    service: &mut Running,
    data: &Path,
    started: Instant,
    stop: &Stop,
) -> Result<Result<(), Option<Question>>, String> {
    let mut warnings = String::new();
    // The socket in the directory needs no token.
    let at = data.to_string_lossy();
    let mut push = vec!["push", "--at", &at];
    if !isolation::may_be_real(data) {
        push.extend(["--dev", "--unchecked"]);
    }
    match push::run(&push, Some(&mut warnings))? {
        Ok(result) => print(&format!("{result} after {:.1} s", started.elapsed().as_secs_f64())),
        Err(question) => return Ok(Err(question)),
    }
    stop.check()?;
    service.follow_schema()?;
    Ok(push::run(&["check"], Some(&mut warnings))?.map(|summary| print(&summary)))
}

/// Waits for a change of the files, for the end of the service, for a signal, or for the answer `y`
/// to a question. Returns true for the answer.
fn wait(
    events: &Receiver<Event>,
    is_asked: bool,
    running: &mut Option<Running>,
    stop: &Stop,
) -> bool {
    loop {
        match events.recv().expect("the watcher holds a sender") {
            Event::Line(line) if is_asked && line.trim().eq_ignore_ascii_case("y") => return true,
            Event::Line(_) => {}
            Event::Signal => return false,
            // Ctrl-C ends the service, too.
            Event::ServiceEnded if stop.check().is_err() => return false,
            Event::ServiceEnded => {
                // A service that this command has stopped is not running any more.
                if let Some(status) = running.as_mut().and_then(Running::ended) {
                    print(&format!("the service has ended ({status}); starting it again"));
                    *running = None;
                    thread::sleep(RESTART_DELAY);
                    return false;
                }
            }
            Event::Changed => break,
        }
    }
    while !matches!(events.recv_timeout(QUIET), Err(RecvTimeoutError::Timeout)) {}
    false
}

/// Passes the lines of standard input to the channel.
fn read_lines(events: Sender<Event>) {
    if std::io::stdin().is_terminal() {
        thread::spawn(move || {
            for line in std::io::stdin().lock().lines().map_while(Result::ok) {
                if events.send(Event::Line(line)).is_err() {
                    return;
                }
            }
        });
    }
}

#[expect(clippy::print_stdout, reason = "a command for people")]
fn print(line: &str) {
    println!("{line}");
}
