//! The prompt of `sql`. An error or Ctrl-C ends only the current statement.

use std::io;

use onebox_sql::is_blank;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::{Session, split_command, unreadable_input};
use crate::terminal::escaped;

pub(super) async fn run(session: &mut Session<'_>, name: &str) -> Result<(), String> {
    let mut interrupts = signal(SignalKind::interrupt())
        .map_err(|error| format!("cannot receive Ctrl-C: {error}"))?;
    let (mut lines, mut input) = (read_lines(), String::new());
    eprintln!("End a query with a semicolon. .tables lists the tables, and .help the commands.");
    loop {
        eprint!("{:>1$}> ", if input.is_empty() { name } else { "..." }, name.len());
        let step = async {
            let Some(line) = lines.recv().await else { return Ok::<_, String>(false) };
            Ok(enter(session, &mut input, &line.map_err(unreadable_input)?).await)
        };
        let continues = tokio::select! {
            continues = step => Some(continues?),
            _ = interrupts.recv() => None,
        };
        match continues {
            Some(true) => {}
            Some(false) => break,
            None => {
                input.clear();
                eprintln!(" cancelled; Ctrl-D leaves the prompt");
            }
        }
    }
    eprintln!();
    Ok(())
}

/// Adds a line to the input, and runs its complete commands. Returns false to leave the prompt.
async fn enter(session: &mut Session<'_>, input: &mut String, line: &str) -> bool {
    let word = line.trim().trim_matches(['.', ';']);
    if input.is_empty() && matches!(word, "quit" | "exit" | "\\q") {
        return false;
    }
    *input += &format!("{line}\n");
    while let Some((command, rest)) = split_command(input) {
        if let Err(error) = session.execute(command).await {
            eprintln!("error: {}", escaped(&error));
        }
        *input = rest.to_owned();
    }
    // A comment that is still open would hide the semicolon.
    if is_blank(input) && split_command(&format!("{input};")).is_some() {
        input.clear();
    }
    true
}

/// Reads on another thread, so that the runtime can close the connection of a cancelled query.
fn read_lines() -> mpsc::Receiver<io::Result<String>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    receiver
}
