//! Generates documentation from specs: a Markdown page for each method, and an index page.

use std::fmt::Write;

use onebox_service::Spec;
use onebox_service::service::MethodInfo;

use crate::{Catalogue, text};

/// A Markdown page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The file name, for example `reserve.md`.
    pub file: String,
    /// The contents in Markdown.
    pub text: String,
}

/// Returns the index page, then a page for each method that has specs, in the order of the schema.
#[must_use]
pub fn pages(catalogue: &Catalogue, specs: &[Spec]) -> Vec<Page> {
    let schema = catalogue.schema;
    let mut index = format!(
        "# {}\n\nThe methods of `{}`, with examples. Written by `{} spec \
         --markdown` from the specs, which are run\n\
         with every test.\n\n| method | what it does | specs |\n|---|---|---|\n",
        title(schema.name),
        schema.service,
        schema.name
    );
    let mut pages = Vec::new();
    for method in schema.methods {
        let own: Vec<&Spec> =
            specs.iter().filter(|spec| schema.info(spec.method).name == method.name).collect();
        if own.is_empty() {
            continue;
        }
        let file = format!("{}.md", snake(method.name));
        let first = comment(catalogue, method).lines().next().unwrap_or("").to_owned();
        let _ = writeln!(
            index,
            "| [{}]({file}) | {} | {} |",
            method.name,
            first.replace('|', "\\|"),
            own.len()
        );
        pages.push(Page { file, text: page(catalogue, method, &own) });
    }
    pages.insert(0, Page { file: "README.md".to_owned(), text: index });
    pages
}

fn page(catalogue: &Catalogue, method: &MethodInfo, specs: &[&Spec]) -> String {
    let mut out = format!("# {}\n", method.name);
    let comment = comment(catalogue, method);
    if !comment.is_empty() {
        let _ = write!(out, "\n{comment}\n");
    }
    for route in method.routes {
        let _ = write!(out, "\n`{} {}`\n", route.verb.name(), route.path);
    }
    let example = |spec: &&Spec| {
        let whole = text::print(catalogue, &Spec { about: String::new(), ..(*spec).clone() });
        whole.split_once('\n').map_or_else(String::new, |(_, steps)| steps.to_owned())
    };
    let examples: Vec<String> = specs.iter().map(example).collect();
    let common = common_events(&examples);
    if !common.is_empty() {
        let _ = write!(out, "\n`COMMON EVENTS` in the examples are:\n\n```text\n{common}```\n");
    }
    for (spec, example) in specs.iter().zip(&examples) {
        let _ = write!(out, "\n## {}\n", title(&spec.name));
        if !spec.about.is_empty() {
            let _ = write!(out, "\n{}\n", spec.about.trim_end());
        }
        let steps = match example.split_once(&format!("GIVEN\n{common}")) {
            Some((before, after)) if !common.is_empty() => {
                format!("{before}GIVEN\n  COMMON EVENTS\n{after}")
            }
            Some(_) | None => example.clone(),
        };
        let _ = write!(out, "\n```text\n{steps}```\n");
    }
    out
}

/// Returns the first GIVEN lines that examples share, chosen to save the most lines.
fn common_events(examples: &[String]) -> &str {
    let steps = examples.iter().filter_map(|example| example.split_once("GIVEN\n"));
    let givens = steps.filter_map(|(_, steps)| steps.split_inclusive("\nWHEN\n").next());
    let givens: Vec<&str> = givens.map(|given| given.trim_end_matches("WHEN\n")).collect();
    // A prefix ends where the next line starts another event.
    let prefixes = givens.iter().flat_map(|given| {
        let ends = given.match_indices('\n').map(|(at, _)| given.split_at(at + 1));
        ends.filter(|(_, rest)| !rest.starts_with("   ") && !rest.starts_with("  }"))
            .map(|(prefix, _)| prefix)
    });
    let saved = |prefix: &str| {
        let sharing = givens.iter().filter(|given| given.starts_with(prefix)).count();
        (sharing - 1) * prefix.lines().count()
    };
    prefixes.max_by_key(|prefix| saved(prefix)).filter(|prefix| saved(prefix) > 0).unwrap_or("")
}

/// Returns the comment above a method in the schema.
fn comment(catalogue: &Catalogue, method: &MethodInfo) -> String {
    let service = catalogue.pool().get_service_by_name(catalogue.schema.service);
    let Some(found) =
        service.and_then(|service| service.methods().find(|found| found.name() == method.name))
    else {
        return String::new();
    };
    let file = found.parent_file();
    let path = found.path();
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let location =
        info.and_then(|info| info.location.iter().find(|location| location.path == path));
    let comment =
        location.and_then(|location| location.leading_comments.clone()).unwrap_or_default();
    comment.lines().map(|line| line.trim()).collect::<Vec<_>>().join("\n").trim().to_owned()
}

fn title(words: &str) -> String {
    let mut characters = words.chars();
    characters
        .next()
        .map_or_else(String::new, |first| first.to_uppercase().chain(characters).collect())
}

/// Converts `UpdateStock` to `update_stock`.
fn snake(name: &str) -> String {
    let mut out = String::new();
    for (position, character) in name.chars().enumerate() {
        if character.is_uppercase() && position > 0 {
            out.push('_');
        }
        out.extend(character.to_lowercase());
    }
    out
}
