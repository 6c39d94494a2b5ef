//! Finds the lines of a script that use a built-in, directly or through other declarations.
//!
//! It relies on the output of esbuild: a statement of the top level is indented by two spaces, and
//! no local name hides its name. The result is an estimate, so an error needs a narrow pattern.

use std::collections::BTreeSet;

use super::missing_globals::{Position, is_in_name};

const TOP_LEVEL_INDENT: usize = 2;

/// The statements of the top level.
pub(super) struct Outline<'s>(Vec<Statement<'s>>);

struct Statement<'s> {
    declared: Option<&'s str>,
    lines: Vec<Line<'s>>,
}

struct Line<'s> {
    start: Position,
    code: &'s str,
    variables: Vec<&'s str>,
}

impl<'s> Outline<'s> {
    pub(super) fn of(script: &'s str) -> Outline<'s> {
        let mut statements: Vec<Statement<'s>> = Vec::new();
        let mut may_begin = true;
        for (text, number) in script.lines().zip(0..) {
            let code = text.trim_start();
            if code.is_empty() || ["//", "/**", "* "].iter().any(|it| code.starts_with(it)) {
                continue;
            }
            let indent = text.len() - code.len();
            let begins =
                may_begin && indent == TOP_LEVEL_INDENT && !code.starts_with(['}', ']', ')']);
            // A line of a template can have any indentation.
            may_begin = code.ends_with([';', '{', '}']);
            let line = Line { start: (number, indent as u32), code, variables: variables(code) };
            if begins {
                statements.push(Statement { declared: line.declared(), lines: vec![line] });
            } else if let Some(statement) = statements.last_mut() {
                statement.lines.push(line);
            }
        }
        Outline(statements)
    }

    /// Returns the lines that contain one of the texts.
    pub(super) fn uses(&self, texts: &[&str]) -> Vec<Position> {
        let lines = self.0.iter().flat_map(|it| &it.lines);
        lines.filter(|it| it.contains(texts)).map(|it| it.start).collect()
    }

    /// Returns the lines that lead to one of the texts, in the code of roles such as `feature`.
    pub(super) fn uses_by(&self, roles: &[&str], texts: &[&str]) -> Vec<Position> {
        let users = self.users(texts);
        let registrations =
            self.0.iter().filter(|it| it.lines.iter().any(|line| line.calls(roles)));
        let lines = registrations.flat_map(|it| &it.lines);
        lines.filter(|it| it.contains(texts) || it.mentions(&users)).map(|it| it.start).collect()
    }

    /// Returns the names of the declarations that lead to one of the texts.
    fn users(&self, texts: &[&str]) -> BTreeSet<&'s str> {
        let mut users = self.declarations_with(|line| line.contains(texts));
        loop {
            let indirect = self.declarations_with(|line| line.mentions(&users));
            if indirect.is_subset(&users) {
                return users;
            }
            users.extend(indirect);
        }
    }

    fn declarations_with(&self, test: impl Fn(&Line<'s>) -> bool) -> BTreeSet<&'s str> {
        self.0.iter().filter(|it| it.lines.iter().any(&test)).filter_map(|it| it.declared).collect()
    }
}

impl<'s> Line<'s> {
    fn declared(&self) -> Option<&'s str> {
        match self.variables[..] {
            ["var" | "let" | "const" | "class" | "function", name, ..]
            | ["async", "function", name, ..] => Some(name),
            _ => None,
        }
    }

    /// `RegExp.input` does not count in `myRegExp.input`.
    fn contains(&self, texts: &[&str]) -> bool {
        let mut found = texts.iter().flat_map(|text| self.code.match_indices(*text));
        found.any(|(at, text)| text.starts_with('.') || !self.code[..at].ends_with(is_in_name))
    }

    fn mentions(&self, names: &BTreeSet<&str>) -> bool {
        self.variables.iter().any(|it| names.contains(*it))
    }

    /// esbuild appends a number to a name that a library has, too.
    fn calls(&self, functions: &[&str]) -> bool {
        self.variables.iter().any(|name| {
            functions.contains(&name.trim_end_matches(char::is_numeric))
                && self.code.contains(&format!("{name}("))
        })
    }
}

/// Returns the words of a line, without strings and the names of properties.
fn variables(code: &str) -> Vec<&str> {
    let mut names = Vec::new();
    // In a template, quotes can surround code.
    for part in code.split('"').step_by(if code.contains('`') { 1 } else { 2 }) {
        let paths = part.split(|it: char| !is_in_name(it) && it != '.' && it != ':');
        let values = paths.filter(|it| !it.ends_with(':'));
        let heads = values.filter_map(|it| it.trim_start_matches("...").split('.').next());
        names.extend(heads.filter(|it| !it.is_empty()));
    }
    names
}
