//! Checks that the rules of a field accept each request that the release has accepted.

use crate::lock::{FieldApi, LockedField};

/// Returns the problem and its remedy if the rules of a field have become stricter. `old` is `None`
/// for a new field, which released clients do not send.
pub(super) fn stricter(old: Option<&LockedField>, new: &LockedField) -> Option<String> {
    if rejects_absence(new) && !old.is_some_and(rejects_absence) {
        return Some(
            "has rules that reject a request without it, which released clients can send; remove \
             `required`, declare the field `optional`, or refuse such requests in the feature"
                .to_owned(),
        );
    }
    let old = old?;
    // `required` accepts a zero only in an optional field.
    let lost_zero = new.api.required && old.label == "optional" && new.label != "optional";
    let rule = stricter_rule(&old.api, &new.api)
        .or((new.api.required && !old.api.required || lost_zero).then_some("required"))?;
    let widen = match rule {
        "pattern" => "keep the released pattern, and append alternatives with `|`",
        _ => "restore the rule",
    };
    Some(format!(
        "has a stricter rule `{rule}` than in the release, so requests of clients would be \
         rejected; {widen}, or refuse such requests in the feature"
    ))
}

fn stricter_rule(old: &FieldApi, new: &FieldApi) -> Option<&'static str> {
    let is_lower =
        |old: Option<f64>, new: Option<f64>| new.is_some_and(|new| old.is_none_or(|old| new < old));
    let negated = |bound: Option<f64>| bound.map(|bound| -bound);
    let extends = |new: &String| {
        let added = old.pattern.as_ref().and_then(|old| new.strip_prefix(old));
        added.is_some_and(|added| added.is_empty() || added.starts_with('|'))
    };
    let rules = [
        ("min", is_lower(negated(old.min), negated(new.min))),
        ("max", is_lower(old.max, new.max)),
        ("max_length", is_lower(old.max_length.map(f64::from), new.max_length.map(f64::from))),
        ("max_items", is_lower(old.max_items.map(f64::from), new.max_items.map(f64::from))),
        ("pattern", !new.pattern.as_ref().is_none_or(extends)),
    ];
    rules.into_iter().find_map(|(rule, is_stricter)| is_stricter.then_some(rule))
}

/// An absent single field has its default, to which the rules apply.
fn rejects_absence(LockedField { label, api, .. }: &LockedField) -> bool {
    let matches_empty =
        |pattern: &String| regex_lite::Regex::new(pattern).is_ok_and(|regex| regex.is_match(""));
    let rejects_default = api.min.is_some_and(|min| min > 0.0)
        || api.max.is_some_and(|max| max < 0.0)
        || !api.pattern.as_ref().is_none_or(matches_empty);
    api.required || label == "single" && rejects_default
}
