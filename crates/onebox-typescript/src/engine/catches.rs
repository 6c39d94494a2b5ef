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
    let watched = |line: &str, number: u32| {
        let head = line.strip_suffix(" {")?;
        // The brace of a block has a token, and one in the text of a template has none.
        let token = last_tokens.get(&number)?;
        if token.get_dst_col() as usize != head.encode_utf16().count() + 1 {
            return None;
        }
        let file = map.get_source(token.get_source_id()?)?;
        with_call(head, &format!("{file}:{}", token.get_src_line() + 1))
    };
    let lines = script.split('\n').zip(0..);
    let lines =
        lines.map(|(line, number)| watched(line, number).unwrap_or_else(|| line.to_owned()));
    Cow::Owned(Vec::from_iter(lines).join("\n"))
}

/// Takes the line of a block without its brace. Returns `None` unless it is a `try` or a `catch`.
fn with_call(head: &str, place: &str) -> Option<String> {
    let events = format!("onebox$events{}", head.len() - head.trim_start().len());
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
        let result =
            tx.run_or_undo(|trial| match self.enter(Entry::Work, [work], &mut Scope::Feature(trial)) {
                Ok(returned) if returned.kind() == JsKind::Boolean(true) => Ok(()),
                ended => Err(ended.err()),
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
