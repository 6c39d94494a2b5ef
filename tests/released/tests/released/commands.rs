//! Checks that the binaries accept the verbs, flags and settings of a release, and that the crate
//! `onebox` has its cargo features. `scripts/list_interfaces.py` states which of them are listed.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::machine::{Machine, output_of};
use crate::release::{Release, tests_since};

tests_since! { f01e182c:
    the_binary_of_a_service_has_its_verbs_and_flags,
    the_binary_of_several_services_has_its_verbs_and_flags,
    the_command_onebox_has_its_verbs_and_flags,
    each_setting_is_accepted_in_a_file_and_in_its_variable,
    the_crate_has_its_cargo_features,
}

fn the_binary_of_a_service_has_its_verbs_and_flags(release: Release) {
    check_commands(release, "rental");
}

fn the_binary_of_several_services_has_its_verbs_and_flags(release: Release) {
    check_commands(release, "chain");
}

fn the_command_onebox_has_its_verbs_and_flags(release: Release) {
    check_commands(release, "onebox");
}

pub(crate) fn check_commands(release: Release, program: &str) {
    let machine = Machine::new(release, program);
    let mut helps: BTreeMap<String, String> = BTreeMap::new();
    let mut gone = Vec::new();
    for line in release.list("commands.txt") {
        let Some(line) = line.strip_prefix(program).filter(|it| it.starts_with(' ')) else {
            continue;
        };
        let (verb, rest) =
            line.split_at(line.find(" :").or(line.find(" -")).expect("a valid line"));
        let checked = match rest.strip_prefix(" :") {
            Some(arguments) => machine.try_run(&format!("{verb} -h")).and_then(|help| {
                // A parent with positional arguments would accept any word.
                let parent = verb.rsplit_once(' ').and_then(|(parent, _)| helps.get(parent));
                let is_parent = parent == Some(&help);
                let checked = check_usage(&help, arguments);
                helps.insert(verb.to_owned(), help);
                if is_parent { Err("the verb is unknown".to_owned()) } else { checked }
            }),
            None => match helps.get(verb) {
                Some(help) => check_flag(&machine, verb, help, rest.trim_start()),
                None => continue,
            },
        };
        // CHANGELOG.md has the upgrade step of each.
        let removed = include_str!("../../f01e182c/upgrade/removed-flags.txt");
        let is_removed = removed.lines().any(|it| it == format!("{program}{line}"));
        assert!(!is_removed || checked.is_err(), "`{program}{line}` still exists");
        if let Err(problem) = checked
            && !is_removed
        {
            gone.push(format!("`{program}{line}`: {}", problem.lines().next().unwrap_or_default()));
        }
    }
    assert!(!helps.is_empty(), "the list has no verb of {program}");
    release.assert_nothing_is_gone(&gone);
}

/// Checks that a verb accepts the same positional arguments, and requires nothing new.
fn check_usage(help: &str, released: &str) -> Result<(), String> {
    let usage = help.lines().find(|line| line.starts_with("Usage:")).unwrap_or_default();
    if let Some(flag) = usage.split(' ').find(|it| it.starts_with("--") && !released.contains(it)) {
        return Err(format!("{flag} has become required"));
    }
    let section = help.split("\n\n").find(|it| it.starts_with("Arguments:")).unwrap_or_default();
    let names = section.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let now: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
    let before: Vec<&str> = released.split_whitespace().filter(|it| !it.starts_with('-')).collect();
    let required = |names: &[&str]| names.iter().filter(|name| name.starts_with('<')).count();
    if now.len() < before.len() || required(&now) > required(&before) {
        return Err(format!("the arguments have become {now:?}"));
    }
    Ok(())
}

/// Checks a flag like `--switch`, `--name=VALUE $VARIABLE` or `--name=one|other`.
fn check_flag(machine: &Machine, verb: &str, help: &str, flag: &str) -> Result<(), String> {
    let (flag, variable) = flag.split_once(" $").unwrap_or((flag, ""));
    if !variable.is_empty() && !help.split_whitespace().any(|word| word.starts_with(variable)) {
        return Err(format!("{variable} does not replace the flag"));
    }
    let (name, values) = flag.split_once('=').unwrap_or((flag, ""));
    let lists = |end: &str| help.contains(&format!("  {name}{end}"));
    // The last flag is invalid, so no verb runs. The error names the first invalid argument.
    let error_of = |argument: &str| {
        let error = machine.try_run(&format!("{verb} {argument} --no-such-flag")).err();
        error.filter(|error| !error.contains("unexpected argument '--no-such-flag'"))
    };
    let error = match values {
        "" if lists("  ") || lists("\n") || lists(", ") => None,
        "" => error_of(name),
        "VALUE" if lists(" <") => None,
        "VALUE" => error_of(&format!("{name}=1")).filter(|error| !error.contains("invalid value")),
        values => values.split('|').find_map(|value| error_of(&format!("{name}={value}"))),
    };
    error.map_or(Ok(()), Err)
}

fn each_setting_is_accepted_in_a_file_and_in_its_variable(release: Release) {
    let (machine, lines) = (Machine::new(release, "rental"), release.list("settings.txt"));
    // The command reads the settings, and then fails because it lacks a keyring.
    let problem = |file: &str, variables: &[(&str, &str)]| {
        fs::write(machine.path("settings.toml"), file).expect("the folder is writable");
        let mut command = machine.command("keyring show");
        command.env("ONEBOX_SETTINGS", "settings.toml").envs(variables.iter().copied());
        let is_about_settings = |error: &String| {
            error.contains("settings.toml") || variables.iter().any(|it| error.contains(it.0))
        };
        output_of(&mut command).err().filter(is_about_settings)
    };
    assert!(problem("gateway.unknown = 1", &[]).is_some(), "an unknown setting is an error");
    assert!(problem("", &[("ONEBOX_UNKNOWN", "1")]).is_some(), "so is an unknown variable");

    let settings: Vec<Vec<&str>> = lines.iter().map(|line| line.split(' ').collect()).collect();
    let mut gone = Vec::new();
    // Each run has the next value of each setting.
    for column in 2..settings.iter().map(Vec::len).max().unwrap_or(0) {
        let (mut file, mut variables) = (String::new(), Vec::new());
        for words in settings.iter().filter(|words| column < words.len()) {
            file += &format!("{} = {}\n", words[0], words[column]);
            variables.push((words[1], words[column].trim_matches('"')));
        }
        gone.extend(problem(&file, &variables));
    }
    release.assert_nothing_is_gone(&gone);
}

fn the_crate_has_its_cargo_features(release: Release) {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version", "1"]);
    let metadata = output_of(cargo.current_dir(env!("CARGO_MANIFEST_DIR"))).expect("cargo runs");
    let metadata: Value = serde_json::from_str(&metadata).expect("the output is JSON");
    let mut packages = metadata["packages"].as_array().into_iter().flatten();
    let onebox = packages.find(|package| package["name"] == "onebox").expect("the crate exists");
    let mut gone = release.list("cargo-features.txt");
    gone.retain(|feature| onebox["features"][feature].is_null());
    release.assert_nothing_is_gone(&gone);
}
