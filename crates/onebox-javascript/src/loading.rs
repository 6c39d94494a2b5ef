//! Prepares the script of a stored bundle for an engine.
//!
//! Each `try` and each `catch` begins with a call of `runtime/catches.js`, which keeps a caught
//! refusal from leaving half of its work behind. The engine also keeps the shapes of the object
//! literals, which QuickJS would otherwise build again in each request.
//!
//! Invariant: nothing here fails, because a stored bundle must always load.

use std::collections::{BTreeMap, BTreeSet};

use oxc_ast::ast::{CatchClause, ObjectExpression};
use oxc_span::{GetSpan, SourceType, Span};

use crate::edits::{Edits, quoted};
use crate::source_map::{Lines, Place, SourceMap};
use crate::syntax::{Node, nodes, parse};

/// The shapes that an engine keeps. Each request copies them.
const SHAPES_MAX: usize = 160;
/// The variable of each `catch` that onebox has written, or whose pattern it has moved.
const ERROR: &str = "onebox$error";

/// The additions to a script.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The script with the calls. `None` if it needs none, or cannot be parsed.
    pub script: Option<String>,
    /// The first names of each object literal, as positions in the list of properties.
    pub literals: Vec<Vec<usize>>,
}

/// Analyzes a script that QuickJS has compiled, which bounds the recursion of the parser.
pub fn load(text: &str, map: &SourceMap, properties: &[String]) -> Loaded {
    let loaded = parse(text, SourceType::script(), |program| {
        let nodes = nodes(program);
        let objects = nodes.iter().filter_map(|it| it.as_object_expression());
        Loaded {
            script: Some(watch_catches(text, map, &nodes)).filter(|it| it != text),
            literals: literals(text, objects, properties),
        }
    });
    loaded.unwrap_or_default()
}

fn watch_catches(text: &str, map: &SourceMap, nodes: &[Node<'_>]) -> String {
    let lines = Lines::of(text);
    let mut edits = Edits::of(text);
    for statement in nodes.iter().filter_map(|it| it.as_try_statement()) {
        let Some(handler) = &statement.handler else { continue };
        let is_of_build =
            handler.param.as_ref().is_some_and(|it| it.span.source_text(text) == ERROR);
        // The helpers of esbuild have no place.
        if !is_of_build && let Some(place) = map.place(lines.position(handler.body.span.start)) {
            let events = format!("onebox$events{}", statement.span.start);
            edits.insert(statement.block.span.start + 1, format!(" var {events} = onebox$try();"));
            watch_handler(text, handler, &events, &place, &mut edits);
        }
    }
    edits.apply()
}

fn watch_handler(
    text: &str,
    handler: &CatchClause<'_>,
    events: &str,
    place: &Place,
    edits: &mut Edits<'_>,
) {
    let call = |error| format!(" onebox$catch({error}, {events}, {});", quoted(&place.to_string()));
    let brace = Span::sized(handler.body.span.start, 1);
    match handler.param.as_ref().map(|it| &it.pattern) {
        None => edits.replace(brace, format!("({ERROR}) {{{}", call(ERROR))),
        Some(name) if name.is_binding_identifier() => {
            edits.insert(brace.end, call(name.span().source_text(text)));
        }
        Some(pattern) => {
            edits.insert(pattern.span().start, format!("{ERROR}) {{{} let ", call(ERROR)));
            edits.replace(Span::new(pattern.span().end, brace.end), format!(" = {ERROR};"));
        }
    }
}

fn literals<'a>(
    text: &str,
    objects: impl Iterator<Item = &'a ObjectExpression<'a>>,
    properties: &[String],
) -> Vec<Vec<usize>> {
    let positions = BTreeMap::from_iter(properties.iter().map(String::as_str).zip(0..));
    let mut shapes = BTreeSet::new();
    let mut found = Vec::new();
    for object in objects {
        let known = object.properties.iter().map_while(|it| {
            let key = Some(&it.as_property()?.key).filter(|key| !key.is_computed())?;
            positions.get(key.span().source_text(text)).copied()
        });
        let names = Vec::from_iter(known.take(SHAPES_MAX - shapes.len()));
        let earlier = shapes.len();
        shapes.extend((1..=names.len()).map(|count| names[..count].to_vec()));
        found.extend((shapes.len() > earlier).then_some(names));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watched(script: &str) -> Option<String> {
        let watched = load(script, &SourceMap::of_lines(script), &[]).script;
        watched.map(|it| it.replace("onebox$", "$"))
    }

    fn literals(script: &str, properties: &[String]) -> Vec<Vec<usize>> {
        load(script, &SourceMap::default(), properties).literals
    }

    #[test]
    fn each_form_of_catch_calls_the_runtime_and_keeps_its_lines() {
        let start = "try { var $events0 = $try();} catch ";
        for (handler, expected) in [
            ("{}", r#"($error) { $catch($error, $events0, "a.ts:1");}"#),
            ("(e) {f()}", r#"(e) { $catch(e, $events0, "a.ts:1");f()}"#),
            (
                "({\na }\n) {}",
                "($error) { $catch($error, $events0, \"a.ts:3\"); let {\na } = $error;\n}",
            ),
        ] {
            let script = format!("try {{}} catch {handler}");
            assert_eq!(watched(&script), Some(format!("{start}{expected}")));
        }
    }

    #[test]
    fn other_scripts_stay_as_they_are() {
        for script in ["`try {} catch {}`", "try {} finally {}", "try {} catch (onebox$error) {}"] {
            assert_eq!(watched(script), None);
        }
        assert_eq!(watched("try {} catch {} ("), None);
        assert_eq!(load("try {} catch {}", &SourceMap::default(), &[]).script, None);
    }

    #[test]
    fn deep_code_does_not_overflow_the_stack() {
        let brackets = format!("{}{}", "[".repeat(5_000), "]".repeat(5_000));
        let script = format!("try {{ {brackets}; a{}; }} catch {{}}", " + a".repeat(200_000));
        assert!(watched(&script).is_some());
    }

    #[test]
    fn the_known_beginnings_of_literals_are_found_and_no_patterns() {
        let properties = ["a", "b", "c"].map(str::to_owned);
        let script = "f(({ c, a }) => { const { b, c: d } = g({ a: h(c, b), b }); \
                      return { b: { c: [a, b] }, a, ...c, c: 'ü' }; }); ({ a, b }, { [c]: 1 })";
        assert_eq!(literals(script, &properties), [vec![0, 1], vec![1, 0], vec![2]]);
    }

    #[test]
    fn the_shapes_are_bounded() {
        let properties = Vec::from_iter((0..1_000).map(|it| format!("p{it}")));
        let script = format!("({{ {0} }}, {{ p1, {0} }})", properties.join(", "));
        assert_eq!(literals(&script, &properties).concat().len(), SHAPES_MAX);
    }
}
