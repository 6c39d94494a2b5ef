//! The page of verbs, from clap's model of the command line.

use clap::{Arg, Command};

use super::{check, wrapped};

#[test]
fn the_page_of_verbs_is_current() {
    let binary = onebox::command_line("SERVICE");
    let pause = binary.find_subcommand("pause").expect("the verb exists");
    // This verb has only the flags that name a cluster.
    let shared = Vec::from_iter(pause.get_arguments().map(describe));
    let mut page = wrapped(
        "",
        "The binary of every service has these commands. A TypeScript service runs them with \
         `onebox`. In both languages, `onebox new NAME` creates a project, and `onebox dev` runs it \
         after each change. The exit code is 0 for success, 1 for a \
         failure that standard error explains, and 2 for a wrong command line. A flag that several \
         subcommands share is described at the first one. `--at`, `--token` and `--tenant` of a \
         command also apply to its subcommands. `[CLUSTER]` stands for these flags:",
    ) + "\n";
    page.extend(shared.iter().map(|flag| wrapped("- ", flag)));
    let connected = binary.find_subcommand("events").expect("the verb exists").get_arguments();
    let for_clients = connected.filter(|it| it.get_id() == "at").map(describe);
    let shared = Vec::from_iter(shared.into_iter().chain(for_clients));
    page +=
        "\n`[CLIENT]` stands for the same flags, with the setting `listen` as the last default.\n";
    page += "\n## Change a TypeScript service\n\n";
    for verb in visible_subcommands(&onebox_typescript::own_verbs()) {
        add(&mut page, verb, "", &shared, &mut Vec::new());
    }
    for (heading, has) in onebox::VERB_GROUPS {
        page += &format!("\n## {heading}\n");
        for verb in visible_subcommands(&binary).filter(|verb| has(verb.get_name())) {
            page += &format!("\n### {}\n\n", verb.get_name());
            add(&mut page, verb, "", &shared, &mut Vec::new());
        }
    }
    check("verbs.md", "Commands", &page);
}

fn visible_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set())
}

/// Adds one item for a command, with its arguments below it, and then those of its subcommands.
/// `seen` has the arguments that the section has described already.
fn add(
    page: &mut String,
    command: &Command,
    parents: &str,
    shared: &[String],
    seen: &mut Vec<String>,
) {
    let name = format!("{parents}{} ", command.get_name());
    let arguments = Vec::from_iter(command.get_arguments().filter(|it| !it.is_hide_set()));
    let mut usage = name.clone();
    for argument in &arguments {
        if argument.is_required_set() {
            usage += &format!("{} ", syntax(argument));
        } else if argument.is_positional() || seen.contains(&describe(argument)) {
            usage += &format!("[{}] ", syntax(argument));
        }
    }
    let described = Vec::from_iter(arguments.into_iter().map(describe));
    if shared.last().is_some_and(|for_clients| described.contains(for_clients)) {
        usage += "[CLIENT]";
    } else if described.iter().any(|argument| shared.contains(argument)) {
        usage += "[CLUSTER]";
    }
    let about = command.get_about().expect("each command has a description");
    *page += &wrapped("- ", &format!("`{}`: {about}", usage.trim_end()));
    for argument in described {
        if !shared.contains(&argument) && !seen.contains(&argument) {
            *page += &wrapped("  - ", &argument);
            seen.push(argument);
        }
    }
    visible_subcommands(command).for_each(|it| add(page, it, &name, shared, seen));
}

fn syntax(argument: &Arg) -> String {
    let value = argument.get_value_names().and_then(<[_]>::first).expect("clap derives a name");
    match argument.get_long() {
        Some(flag) if argument.is_require_equals_set() => format!("--{flag}[={value}]"),
        Some(flag) if argument.get_action().takes_values() => format!("--{flag} {value}"),
        Some(flag) => format!("--{flag}"),
        None => value.to_string(),
    }
}

fn describe(argument: &Arg) -> String {
    let help = argument.get_help().expect("each visible argument has a description");
    let mut text = format!("`{}`: {help}", syntax(argument));
    let values = argument.get_possible_values();
    if argument.get_action().takes_values() && !values.is_empty() {
        text += &format!(" [{}]", Vec::from_iter(values.iter().map(|it| it.get_name())).join(", "));
    }
    if let Some(default) = argument.get_default_values().first() {
        text += &format!(" [default: {}]", default.display());
    }
    if let Some(variable) = argument.get_env() {
        text += &format!(" [variable: {}]", variable.display());
    }
    text
}
