//! Edits the options of a service in the text of a valid schema. Comments and layout stay.

use std::ops::Range;

use super::tokens::{Token, has_words, level, split};
use crate::model::owners::FIRST_KIND;

const OPTIONS_FILE: &str = "onebox/options.proto";
/// The template of edition 2026 has these comments above the options that the upgrade removes.
const TEMPLATE_COMMENTS: [&str; 2] = [
    "    // Requests must also satisfy rules of buf.validate and google.api.field_behavior.\n",
    "    // Strings have the type `onebox::Text`, which needs no allocation for short texts.\n",
];

pub(super) struct ProtoText {
    text: String,
    service: String,
}

/// The statements that set `(onebox.service)` or `(onebox.method)`, as positions of tokens.
#[derive(Default)]
struct Statements {
    /// The brace of `option (onebox.service) = { … };`.
    brace: Option<usize>,
    /// There is a statement like `option (onebox.service).validate = true;`.
    has_single_members: bool,
    /// The first token and the value of the wanted member.
    member: Option<(usize, usize)>,
}

impl ProtoText {
    pub(super) fn new(text: String, service: &str) -> ProtoText {
        ProtoText { text, service: service.to_owned() }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Sets an option of a method, or of the service. An existing value must be a single word.
    pub(super) fn set(&mut self, method: Option<&str>, member: &str, value: &str) {
        let tokens = split(&self.text);
        let option = if method.is_some() { "method" } else { "service" };
        let service = body(&tokens, 0, ["service", &self.service]);
        let owner = method.map_or(service, |name| body(&tokens, service + 1, ["rpc", name]));
        let found = statements(&tokens, owner, option, member);
        let statement = match found.has_single_members {
            true => format!("option (onebox.{option}).{member} = {value};"),
            false => format!("option (onebox.{option}) = {{ {member}: {value} }};"),
        };
        let (range, new) = if let Some((_, old)) = found.member {
            (tokens[old].start..tokens[old].end, value.to_owned())
        } else if let Some(brace) = found.brace {
            self.insertion(tokens[brace], tokens[brace + 1], &format!("{member}: {value}"))
        } else if tokens[owner].text == ";" {
            let indent = self.indent(tokens[owner]);
            let block = format!(" {{\n{indent}  {statement}\n{indent}}}");
            (tokens[owner].start..tokens[owner].end, block)
        } else {
            self.insertion(tokens[owner], tokens[owner + 1], &statement)
        };
        self.text.replace_range(range, &new);
    }

    /// Adds `fields` after the `table` of a `get` or a `list`.
    pub(super) fn add_published_fields(&mut self, method: &str, fields: &[String]) {
        let tokens = split(&self.text);
        let service = body(&tokens, 0, ["service", &self.service]);
        let mut rest = body(&tokens, service + 1, ["rpc", method])..tokens.len();
        let table = rest.find(|at| tokens[*at].text == "table").expect("the option has a table");
        let (offset, new) = if tokens[table + 1].text == "=" {
            let kind = tokens[table - 2].text;
            let statement = |name| format!(" option (onebox.method).{kind}.fields = {name:?};");
            (tokens[table + 3].end, fields.iter().map(statement).collect())
        } else {
            (tokens[table + 2].end, format!(" fields: {fields:?}"))
        };
        self.text.insert_str(offset, &new);
    }

    /// Removes an option of the service, whose value is a single word.
    pub(super) fn remove(&mut self, member: &str) {
        let tokens = split(&self.text);
        let service = body(&tokens, 0, ["service", &self.service]);
        let Some((first, value)) = statements(&tokens, service, "service", member).member else {
            return;
        };
        let last = value + usize::from(matches!(tokens[value + 1].text, "," | ";"));
        let before = &self.text[..tokens[first].start];
        let after = &self.text[tokens[last].end..];
        let left = before.trim_end_matches([' ', '\t']);
        let right = after.trim_start_matches([' ', '\t']);
        self.text = match right.strip_prefix('\n') {
            Some(rest) if left.ends_with('\n') => {
                let uncommented = TEMPLATE_COMMENTS.iter().find_map(|it| left.strip_suffix(*it));
                [uncommented.unwrap_or(left), rest].concat()
            }
            Some(_) => [left, right].concat(),
            None => [before, right].concat(),
        };
    }

    /// Replaces each mark `person` by the kind that keeps its ids and keys. Returns their number.
    pub(super) fn name_person_kinds(&mut self) -> usize {
        let tokens = split(&self.text);
        let is_mark = |at: &usize| {
            [":", "="].iter().any(|sign| has_words(&tokens, *at, &["person", sign, "true"]))
        };
        let marks = (1..tokens.len())
            .filter(is_mark)
            .map(|at| [at, at + 2].map(|it| tokens[it].start..tokens[it].end));
        let marks = Vec::from_iter(marks);
        for [name, value] in marks.iter().rev().cloned() {
            self.text.replace_range(value, &format!("{FIRST_KIND:?}"));
            self.text.replace_range(name, "person_kind");
        }
        marks.len()
    }

    pub(super) fn import_options(&mut self) {
        let tokens = split(&self.text);
        if tokens.iter().any(|it| it.text.trim_matches(['"', '\'']) == OPTIONS_FILE) {
            return;
        }
        let outer = level(&tokens, 0);
        let last = |word: &str| outer.iter().copied().rfind(|at| tokens[*at].text == word);
        let gap = if last("import").is_some() { "" } else { "\n" };
        let first = last("import").or(last("package")).expect("a schema has a package");
        let end = tokens[first..].iter().find(|it| it.text == ";").expect("a statement ends").end;
        let at = self.free_line_end(end).unwrap_or(end);
        self.text.insert_str(at, &format!("\n{gap}import \"{OPTIONS_FILE}\";"));
    }

    /// Places `new` between an opening brace and the next token.
    fn insertion(&self, brace: Token<'_>, next: Token<'_>, new: &str) -> (Range<usize>, String) {
        match self.free_line_end(brace.end) {
            Some(end) => {
                let deeper = if next.text == "}" { "  " } else { "" };
                (end..end, format!("\n{}{deeper}{new}", self.indent(next)))
            }
            None if next.start == brace.end => (brace.end..brace.end, format!("{new} ")),
            None => (brace.end..brace.end, format!(" {new}")),
        }
    }

    /// Returns the end of the line, if at most a line comment follows the offset.
    fn free_line_end(&self, offset: usize) -> Option<usize> {
        let (rest, _) = self.text[offset..].split_once('\n')?;
        (rest.trim().is_empty() || rest.trim().starts_with("//")).then_some(offset + rest.len())
    }

    fn indent(&self, token: Token<'_>) -> &str {
        let line = self.text[..token.start].rsplit('\n').next().unwrap_or_default();
        &line[..line.len() - line.trim_start().len()]
    }
}

/// Returns the position of the `{` or `;` after the head of a declaration.
fn body(tokens: &[Token<'_>], first: usize, head: [&str; 2]) -> usize {
    let mut rest = level(tokens, first).into_iter().skip_while(|at| !has_words(tokens, *at, &head));
    rest.find(|at| matches!(tokens[*at].text, "{" | ";")).expect("the model has the declaration")
}

fn statements(tokens: &[Token<'_>], owner: usize, option: &str, member: &str) -> Statements {
    let mut found = Statements::default();
    if tokens[owner].text == ";" {
        return found;
    }
    for first in level(tokens, owner + 1) {
        if !has_words(tokens, first, &["option", "("]) {
            continue;
        }
        let name = Vec::from_iter(level(tokens, first + 2).into_iter().map(|at| tokens[at].text));
        if name.concat().trim_start_matches('.') != format!("onebox.{option}") {
            continue;
        }
        let next = first + name.len() + 3;
        if has_words(tokens, next, &["=", "{"]) {
            found.brace = Some(next + 1);
            let mut members = level(tokens, next + 2).into_iter();
            let wanted = members.find(|at| has_words(tokens, *at, &[member, ":"]));
            found.member = found.member.or(wanted.map(|at| (at, at + 2)));
        } else {
            found.has_single_members = true;
            let is_wanted = has_words(tokens, next, &[".", member, "="]);
            found.member = found.member.or(is_wanted.then_some((first, next + 3)));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(text: &str, edit: impl FnOnce(&mut ProtoText)) -> String {
        let mut proto = ProtoText::new(text.to_owned(), "S");
        edit(&mut proto);
        proto.text
    }

    #[test]
    fn published_fields_follow_the_table() {
        for (before, added, after) in [
            (" = { get: { table: 't'", r#" fields: ["a"]"#, ", index: 'i' } };"),
            (".list.table = 't';", r#" option (onebox.method).list.fields = "a";"#, ""),
        ] {
            let head = "service S { rpc M(Q) returns (A) { option (onebox.method)";
            let text = |added| format!("{head}{before}{added}{after} }} }}");
            let new = edited(&text(""), |it| it.add_published_fields("M", &["a".to_owned()]));
            assert_eq!(new, text(added));
        }
    }

    #[test]
    fn each_spelling_of_the_option_keeps_its_layout() {
        for (old, new) in [
            (" // }\n", " // }\n  option (onebox.service) = { edition: 2027 };\n"),
            ("option (onebox.service) = {};", "option (onebox.service) = {edition: 2027 };"),
            (
                "option (.onebox.service) = { validate: true, /* edition: 1 */ edition : 2026 };",
                "option (.onebox.service) = { /* edition: 1 */ edition : 2027 };",
            ),
            (
                "\n\toption (onebox.service).validate = true;\n",
                "\n\toption (onebox.service).edition = 2027;\n",
            ),
            (
                "option (onebox.service) = {\n  validate: true\n  retired_routes: 'GET /{a' };",
                "option (onebox.service) = {\n  edition: 2027\n  retired_routes: 'GET /{a' };",
            ),
        ] {
            let whole =
                |body: &str| format!("// service S {{\nservice R {{}} service S {{{body}}}");
            let found = edited(&whole(old), |proto| {
                proto.set(None, "edition", "2027");
                proto.remove("validate");
            });
            assert_eq!(found, whole(new));
        }
    }

    #[test]
    fn a_missing_body_and_a_missing_import_are_added() {
        let found = edited("package a; // A.\nservice S {\n  rpc M(A) returns (B);\n}", |proto| {
            proto.set(Some("M"), "timer", "{}");
            proto.import_options();
            proto.import_options();
        });
        let expected = "package a; // A.\n\nimport \"onebox/options.proto\";\nservice S {\n  \
            rpc M(A) returns (B) {\n    option (onebox.method) = { timer: {} };\n  }\n}";
        assert_eq!(found, expected);
    }
}
