//! Services in TypeScript, on the generic server.

mod absent;
mod amounts;
mod callers;
mod cancellations;
mod compaction_rules;
mod contracts;
mod dues;
mod encoding;
mod engine;
mod erased_person;
mod globals;
mod intl;
mod javascript;
mod kafka;
mod later_versions;
mod library;
mod load;
mod logins;
mod lookups;
mod method_options;
mod migrated_persons;
mod migrations;
mod mistakes;
mod money;
mod nodes;
mod older_values;
mod outer_variables;
mod owners;
mod personal;
mod ports;
mod projects;
mod provider_calls;
mod provider_webhooks;
mod pushes;
mod queries;
mod realworld;
mod repairs;
mod restored_persons;
mod runs;
mod shop;
mod simulation;
mod staging;
mod stored_code;
mod table_changes;
mod timers;
mod upgraded_projects;
mod version_changes;
mod whole_rows;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use onebox_typescript::{Bundle, SchemaSource};
use test_harness::{Server, TestFolder, command_of, try_run};

use crate::setup::programs;

const SERVER: &str = env!("CARGO_BIN_EXE_onebox-server-under-test");

/// A copy of the TypeScript project of a service.
struct Project(TestFolder);

impl Project {
    fn of(service: &str, test: &str) -> Project {
        Project::at(&format!("{service}/typescript"), test)
    }

    fn at(folder: &str, test: &str) -> Project {
        let modules = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("node_modules");
        programs::require("typescript", modules.join(".bin/esbuild"));
        let project = Project(TestFolder::new(&format!("typescript-{test}")));
        let source = format!("{}/../../{folder}", env!("CARGO_MANIFEST_DIR"));
        run(Command::new("cp").args(["-RL", &source]).arg(project.0.join("project"))).unwrap();
        project
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.join("project").join(file)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// Replaces the first occurrence of a text.
    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.path(file)).unwrap();
        assert!(text.contains(old), "{file} lacks {old}");
        self.write(file, &text.replacen(old, new, 1));
    }

    fn command(&self, settings: &[(&str, &str)]) -> Command {
        let server = std::env::var("ONEBOX_TEST_SERVER").unwrap_or(SERVER.to_owned());
        let mut command = command_of(&[], &server, settings);
        command.current_dir(self.path("")).env_remove("CI");
        command
    }

    fn run(&self, words: &str) -> Result<String, String> {
        test_harness::with_consent(words, |words| run(self.command(&[]).args(words.split(' '))))
    }

    fn run_at(&self, server: &Server, words: &str) -> Result<String, String> {
        self.run(&format!("{words} --at http://{}", server.address()))
    }

    /// Starts a single node.
    fn serve(&self, flags: &[&str], settings: &[(&str, &str)]) -> Server {
        let mut command = self.command(settings);
        command.args(["serve", "--listen", "127.0.0.1:0"]).args(flags);
        Server::run(command).until_ready()
    }
}

/// Returns the output of a success, or all that a failure has printed.
fn run(command: &mut Command) -> Result<String, String> {
    try_run(command).map_err(|it| it.stdout + &it.stderr)
}

#[track_caller]
fn check_error(result: Result<String, String>, expected: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "{result:?}");
}

/// Encodes a bundle without the tools.
fn bundle(proto: &str, script: &str) -> Vec<u8> {
    let main = "test.proto".to_owned();
    let schema =
        SchemaSource { files: [(main.clone(), proto.to_owned())].into(), main, lock: None };
    Bundle { schema, script: script.to_owned(), ..Bundle::default() }.to_code().unwrap()
}
