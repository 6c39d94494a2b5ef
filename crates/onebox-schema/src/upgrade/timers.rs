//! Gives each scheduled or cancelled method the key that its timers have had in edition 2026.
//!
//! The search reads only the words of the code. The compiler reports a method that it misses.

use std::collections::BTreeSet;

use super::proto_text::ProtoText;
use super::tokens::{Token, has_words, level, split};
use super::{Language, SchemaFiles, files};
use crate::SchemaError;
use crate::model::{Method, Model, contains_secret};

const FUNCTIONS: [&str; 5] = ["schedule", "scheduleOn", "schedule_on", "schedule_every", "cancel"];

/// Adds the option `timer`, and returns a line for each method.
pub(super) fn declare(
    schema: &SchemaFiles,
    model: &Model,
    proto: &mut ProtoText,
) -> Result<Vec<String>, SchemaError> {
    let mut words = BTreeSet::<String>::new();
    for path in files::code_in(&schema.sources)? {
        words.extend(words_in_calls(&files::read(&path)?).into_iter().map(str::to_owned));
    }
    let is_named = |Method { descriptor, .. }: &Method| match schema.language {
        Language::Rust => {
            let path = model.rust_path(descriptor.input().full_name());
            words.contains(path.rsplit(':').next().unwrap_or_default())
        }
        // The suffix distinguishes a method from a message with the same name.
        Language::TypeScript => {
            ["", "Method"].iter().any(|end| words.contains(&format!("{}{end}", descriptor.name())))
        }
    };
    let mut edits = Vec::new();
    for method in &model.methods {
        let request = method.descriptor.input();
        let can_be_timer = !method.read_only && !contains_secret(&request);
        if !can_be_timer || method.timer_key().is_some() || !is_named(method) {
            continue;
        }
        let name = method.descriptor.name();
        let key = Vec::from_iter(request.fields().map(|field| field.name().to_owned()));
        let value = format!("{{ key: {key:?} }}");
        proto.set(Some(name), "timer", &value);
        edits.push(format!("gave {name} `timer: {value}`, which is the whole request, as before"));
    }
    Ok(edits)
}

/// Returns the words in the arguments of [`FUNCTIONS`], and the names for which these words stand.
fn words_in_calls(code: &str) -> BTreeSet<&str> {
    let tokens = split(code);
    let is_call = |at: &usize| FUNCTIONS.iter().any(|it| has_words(&tokens, *at, &[".", *it, "("]));
    let mut words = BTreeSet::new();
    for at in (0..tokens.len()).filter(is_call).flat_map(|call| level(&tokens, call + 3)) {
        words.insert(tokens[at].text);
        // The request is not meant in `request.until`.
        if !has_words(&tokens, at + 1, &["."]) {
            words.extend(origin(&tokens[..at], tokens[at].text));
        }
    }
    words
}

/// Returns `Name` from the last `word = Name`, `word: &Name` or `Name as word`.
fn origin<'t>(earlier: &[Token<'t>], word: &str) -> Option<&'t str> {
    let is_word = word.starts_with(char::is_alphabetic);
    earlier.windows(4).rev().find_map(|it| match [it[0].text, it[1].text, it[2].text, it[3].text] {
        [own, "=" | ":", "&", name] if is_word && own == word => Some(name),
        [own, "=" | ":", name, _] | [name, "as", own, _] if is_word && own == word => Some(name),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scheduled_and_cancelled_methods_are_found() {
        for (code, expected) in [
            ("tx.scheduleOn(tx.now(), days[f(a)], Bill, {})", true),
            ("import { Bill as B } from '#schema'; tx.cancel(B, {})", true),
            ("let next = Bill { id }; tx\n.schedule(at, &next);", true),
            ("fn f(tx: &mut Tx<'_>, it: &Bill) { tx.cancel(it) }", true),
            ("fn f(it: Bill) { tx.schedule(it.at, &Other {}) }", false),
            ("tx.cancel(Other, {}); tx.continueWith(Bill, {}); // tx.cancel(Bill, {})", false),
        ] {
            assert_eq!(words_in_calls(code).contains("Bill"), expected, "{code}");
        }
    }
}
