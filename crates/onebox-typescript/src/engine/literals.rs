//! Guesses the properties of the object literals in a script, so that an engine can keep their shapes.
//! QuickJS would otherwise build each shape again in each request.
//!
//! A wrong guess costs only memory, so this file knows neither strings nor comments.

use std::collections::{BTreeMap, BTreeSet};

/// The shapes that an engine keeps. Each request copies them.
const SHAPES_MAX: usize = 160;

/// An open brace.
#[derive(Default)]
struct Literal {
    names: Vec<usize>,
    expects_name: bool,
    /// Something else than a known name has come.
    has_ended: bool,
}

/// Returns the first names of each literal, as positions in `properties`.
pub(super) fn find(script: &str, properties: &[String]) -> Vec<Vec<usize>> {
    let positions = BTreeMap::from_iter(properties.iter().map(String::as_bytes).zip(0..));
    let (mut open, mut found, mut shapes) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut rest = script.as_bytes().trim_ascii_start();
    while !rest.is_empty() && shapes.len() < SHAPES_MAX {
        let is_in_name = |it: &&u8| it.is_ascii_alphanumeric() || b"_$".contains(it);
        let (token, after) = rest.split_at(rest.iter().take_while(is_in_name).count().max(1));
        rest = after.trim_ascii_start();
        if let Some(Some(literal @ Literal { .. })) = open.last_mut() {
            let is_name = rest.first().is_some_and(|it| b":,}".contains(it));
            if std::mem::replace(&mut literal.expects_name, token == b",") && !literal.has_ended {
                let name = positions.get(token).filter(|_| is_name);
                literal.has_ended = name.is_none();
                literal.names.extend(name);
            }
        }
        match token {
            b"{" => open.push(Some(Literal { expects_name: true, ..Literal::default() })),
            b"(" | b"[" => open.push(None),
            b"}" | b")" | b"]" => {
                let Some(Literal { mut names, .. }) = open.pop().flatten() else { continue };
                let ends_pattern = |it: &&str| rest.starts_with(it.as_bytes());
                if !["=", ") =>", "of "].iter().any(ends_pattern) {
                    names.truncate(SHAPES_MAX - shapes.len());
                    shapes.extend((1..=names.len()).map(|count| names[..count].to_vec()));
                    found.extend(Some(names).filter(|it| !it.is_empty() && !found.contains(it)));
                }
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_known_beginnings_of_literals_and_no_patterns() {
        let properties = ["a", "b", "c"].map(str::to_owned);
        let script = "f(({ c, a }) => { const { b, c } = g({ a: h(c, b), b }); \
                      return { b: { c: [a, b] }, a, ...c, c: 'ü' }; }); ({ a, b }, { a, x, b }) ]}";
        assert_eq!(find(script, &properties), [vec![0, 1], vec![2], vec![1, 0], vec![0]]);
    }

    #[test]
    fn the_shapes_are_bounded() {
        let properties = Vec::from_iter((0..1_000).map(|it| format!("p{it}")));
        let script = format!("({{ {0} }}, {{ p1, {0} }})", properties.join(", "));
        assert_eq!(find(&script, &properties).concat().len(), SHAPES_MAX);
    }
}
