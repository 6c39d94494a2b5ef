//! Keeps a caught refusal from leaving half of its work behind.
//!
//! `tx.runOrUndo` undoes that work. A plain `catch` cannot, so the refusal ends the request if
//! the `try` block has recorded an event. Each `try` and `catch` therefore begins with a call of
//! `runtime/catches.js`. Invariant: the added code moves no statement, so the source map stays valid.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::Tx;
use oxc_sourcemap::SourceMap;

use super::host::{Arguments, Scope};
use super::operation::Entry;
use super::session::Session;

/// Adds the calls to the output of esbuild, in which a `try` and its `catch` have the same
/// indentation, and end their lines.
pub(super) fn watch<'s>(script: &'s str, source_map: &str) -> Cow<'s, str> {
    let Ok(map) = SourceMap::from_json_string(source_map) else { return Cow::Borrowed(script) };
    let last_tokens = BTreeMap::from_iter(map.get_tokens().map(|it| (it.get_dst_line(), it)));
    let place_of_block = |head: &str, number: u32| {
        // The brace of a block has a token, and one in the text of a template has none.
        let token = last_tokens.get(&number)?;
        if token.get_dst_col() as usize != head.encode_utf16().count() + 1 {
            return None;
        }
        let file = map.get_source(token.get_source_id()?)?;
        Some(format!("{file}:{}", token.get_src_line() + 1))
    };
    let mut lines: Vec<String> = Vec::new();
    for (line, number) in script.split('\n').zip(0..) {
        let watched = line.strip_suffix(" {").and_then(|head| {
            let place = place_of_block(head, number)?;
            let first = start_of_pattern(&lines, head).unwrap_or(lines.len());
            let parts = Vec::from_iter(lines[first..].iter().map(String::as_str).chain([head]));
            Some((first, with_call(&parts.join("\n"), &place)?))
        });
        let (first, text) = watched.unwrap_or_else(|| (lines.len(), line.to_owned()));
        lines.truncate(first);
        lines.push(text);
    }
    Cow::Owned(lines.join("\n"))
}

/// Returns the line of the `catch`, if `head` ends a pattern of several lines.
fn start_of_pattern(earlier: &[String], head: &str) -> Option<usize> {
    let continues = |line: &str| {
        let code = line.trim_start();
        code.starts_with(['}', ']'])
            && !["} catch", "} else", "} finally"].iter().any(|it| code.starts_with(it))
    };
    if !continues(head) {
        return None;
    }
    let first = earlier.iter().rposition(|it| indent(it) <= indent(head) && !continues(it))?;
    let pattern = earlier[first].trim_start().strip_prefix("} catch (")?;
    pattern.starts_with(['{', '[']).then_some(first)
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// Takes the head of a block without its brace. Returns `None` unless it is a `try` or a `catch`.
fn with_call(head: &str, place: &str) -> Option<String> {
    let events = format!("onebox$events{}", indent(head));
    if head.ends_with(" try") {
        return Some(format!("{head} {{ var {events} = onebox$try();"));
    }
    let binding = head.trim_start().strip_prefix("} catch")?.trim_matches([' ', '(', ')']);
    let place = serde_json::json!(place);
    let begin = |error: &str| {
        format!("}} catch ({error}) {{ var {events}; onebox$catch({error}, {events}, {place});")
    };
    Some(match binding.chars().next() {
        None => begin("onebox$error"),
        // The brace belongs to the pattern, which continues in the next line.
        Some('{' | '[') if !head.ends_with("})") && !head.ends_with("])") => return None,
        Some('{' | '[') => format!("{} let {binding} = onebox$error;", begin("onebox$error")),
        Some(_) => begin(binding),
    })
}

impl Session {
    /// Runs a function, and undoes its effects unless it returns true.
    pub(super) fn attempt<'m>(
        self: &'m Rc<Self>,
        tx: &mut Tx<'_>,
        work: &Js<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let earlier = self.refusal.take();
        let last_scan = self.scans.borrow().count;
        let result = tx.run_or_undo(|trial| {
            match self.enter(Entry::Work, [work], &mut Scope::Feature(trial)) {
                Ok(returned) if returned.kind() == JsKind::Boolean(true) => Ok(()),
                ended => Err(ended.err()),
            }
        });
        let kept = self.refusal.take().filter(|_| result.is_ok());
        self.refusal.set(earlier.or(kept));
        if let Err(stopped) = result {
            stopped.map_or(Ok(()), Err)?;
            // The scans of the function may have read ahead into undone rows.
            for scans in self.scans.borrow_mut().open.values_mut() {
                scans.retain(|number, _| *number <= last_scan);
            }
        }
        Ok(self.machine().undefined())
    }

    /// Ends the feature with a caught refusal, unless it throws another one.
    pub(super) fn keep_refusal<'m>(
        &'m self,
        [name, detail, place, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let mut refusal = self.refusal_of(name, detail)?;
        refusal.message = format!(
            "{} (the catch at {} cannot undo the events of its try block; use tx.runOrUndo there)",
            refusal.message,
            self.text(place)?
        );
        let earlier = self.refusal.take();
        self.refusal.set(earlier.or(Some(refusal)));
        Ok(self.machine().undefined())
    }
}
