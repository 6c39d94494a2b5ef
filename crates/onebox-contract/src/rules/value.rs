//! The rules of `buf.validate` for a single value, such as `int64.gt` or `string.email`.

use std::cmp::Ordering;

use prost::Message;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};
use regex_lite::Regex;

use super::wire::{NANOS_PER_SECOND, Scalar, find, mask_paths};
use super::{Violation, formats};
use crate::options::{items, member};

/// Receives a value and the time in nanoseconds.
type Test = Box<dyn Fn(&Scalar<'_>, i128) -> bool + Send + Sync>;

pub(super) struct Check {
    /// Completes the sentence "The value must ...".
    demand: String,
    test: Test,
    pub(super) depends_on_time: bool,
}

/// The reason why a rule has no check.
pub(super) enum Unsupported {
    Unknown,
    Pattern(regex_lite::Error),
}

impl Check {
    pub(super) fn new(
        demand: impl Into<String>,
        test: impl Fn(&Scalar<'_>) -> bool + Send + Sync + 'static,
    ) -> Check {
        let test: Test = Box::new(move |value, _| test(value));
        Check { demand: demand.into(), test, depends_on_time: false }
    }

    fn of_text(demand: String, test: impl Fn(&str) -> bool + Send + Sync + 'static) -> Check {
        Check::new(demand, move |value| str::from_utf8(value.bytes()).is_ok_and(&test))
    }

    /// `test` receives the nanoseconds from now to the value.
    fn of_time(demand: &str, test: impl Fn(i128) -> bool + Send + Sync + 'static) -> Check {
        let test: Test =
            Box::new(move |value, now| matches!(value, Scalar::Integer(at) if test(at - now)));
        Check { demand: demand.to_owned(), test, depends_on_time: true }
    }

    pub(super) fn apply(&self, value: &Scalar<'_>, now: Option<i128>) -> Result<(), Violation> {
        let Check { demand, test, depends_on_time } = self;
        if (*depends_on_time && now.is_none()) || test(value, now.unwrap_or_default()) {
            return Ok(());
        }
        let violation = Violation::new(format!("must {demand}"));
        Err(Violation { depends_on_time: *depends_on_time, ..violation })
    }
}

/// Returns the member of `buf.validate.field` that has the rules for a type.
pub(super) fn family(kind: &Kind) -> String {
    match kind {
        Kind::Enum(_) => "enum".to_owned(),
        Kind::Message(message) => match message.full_name().strip_prefix("google.protobuf.") {
            Some("FieldMask") => "field_mask".to_owned(),
            Some(name @ ("Timestamp" | "Duration" | "Any")) => name.to_ascii_lowercase(),
            _ => "message".to_owned(),
        },
        // The debug form of a scalar type is its name in a schema.
        scalar => format!("{scalar:?}"),
    }
}

/// Reads the member `name` of the `rules` for a type. Returns `None` if it demands nothing.
pub(super) fn read(
    kind: &Kind,
    rules: &DynamicMessage,
    name: &str,
    value: &Value,
) -> Result<Option<Check>, Unsupported> {
    let text = shown(kind, value);
    let operand = scalar(value);
    Ok(Some(match (family(kind).as_str(), name) {
        (_, "const") => Check::new(format!("be {text}"), move |it| *it == operand),
        (_, "example") => return Ok(None),
        _ if *value == Value::Bool(false) => return Ok(None),
        (family, "in" | "not_in") => membership(family, name, value, &text),
        (_, "gt" | "gte" | "lt" | "lte") => bound(kind, rules, name, value),
        (_, "finite") => {
            Check::new("be finite", |it| matches!(it, Scalar::Float(it) if it.is_finite()))
        }
        (_, "defined_only") => {
            let values = kind.as_enum().ok_or(Unsupported::Unknown)?.values();
            let all = Vec::from_iter(values.map(|it| Scalar::Integer(it.number().into())));
            Check::new("be a value of the enum", move |it| all.iter().any(|known| known == it))
        }
        ("string", "len" | "min_len" | "max_len") => size(name, value, "character", |it| {
            str::from_utf8(it.bytes()).map_or(0, |text| text.chars().count())
        }),
        (_, "len" | "min_len" | "max_len" | "len_bytes" | "min_bytes" | "max_bytes") => {
            size(name, value, "byte", |it| it.bytes().len())
        }
        (_, "pattern") => {
            let pattern = value.as_str().unwrap_or_default();
            let regex = Regex::new(pattern).map_err(Unsupported::Pattern)?;
            Check::of_text(format!("match the pattern {pattern}"), move |it| regex.is_match(it))
        }
        (_, "prefix") => Check::new(format!("begin with {text}"), move |it| {
            it.bytes().starts_with(operand.bytes())
        }),
        (_, "suffix") => {
            Check::new(format!("end with {text}"), move |it| it.bytes().ends_with(operand.bytes()))
        }
        (_, "contains") => Check::new(format!("contain {text}"), move |it| contains(it, &operand)),
        (_, "not_contains") => {
            Check::new(format!("not contain {text}"), move |it| !contains(it, &operand))
        }
        (_, "lt_now") => Check::of_time("not be in the future", |ahead| ahead <= 0),
        (_, "gt_now") => Check::of_time("not be in the past", |ahead| ahead >= 0),
        (_, "within") => Check::of_time(&format!("be within {text} of now"), move |ahead| {
            Scalar::Integer(ahead.abs()) <= operand
        }),
        ("bytes", "ip") => {
            Check::new("have 4 or 16 bytes", |it| matches!(it.bytes().len(), 4 | 16))
        }
        ("bytes", "ipv4") => Check::new("have 4 bytes", |it| it.bytes().len() == 4),
        ("bytes", "ipv6" | "uuid") => Check::new("have 16 bytes", |it| it.bytes().len() == 16),
        ("string", _) => {
            let (noun, test) = formats::named(name).ok_or(Unsupported::Unknown)?;
            Check::of_text(format!("be {noun}"), test)
        }
        _ => return Err(Unsupported::Unknown),
    }))
}

/// Reads a rule like `min_items`, whose check receives the number of elements.
pub(super) fn count(name: &str, value: &Value) -> Check {
    size(name, value, "element", |it| if let Scalar::Integer(it) = it { *it as usize } else { 0 })
}

fn size(name: &str, value: &Value, unit: &str, measure: fn(&Scalar<'_>) -> usize) -> Check {
    let limit = value.as_u64().unwrap_or_default();
    let (words, allowed) = match name.split('_').next() {
        Some("min") => ("at least", limit..=u64::MAX),
        Some("max") => ("at most", 0..=limit),
        _ => ("exactly", limit..=limit),
    };
    let demand = format!("have {words} {limit} {unit}{}", if limit == 1 { "" } else { "s" });
    Check::new(demand, move |it| allowed.contains(&(measure(it) as u64)))
}

fn membership(family: &str, name: &str, list: &Value, text: &str) -> Check {
    let all = Vec::from_iter(items(Some(list)).iter().map(scalar));
    let is_wanted = name == "in";
    let not = if is_wanted { "" } else { "not " };
    match family {
        "field_mask" => Check::new(format!("{not}select from {text}"), move |mask| {
            mask_paths(mask.bytes()).all(|path| {
                let mut rests =
                    all.iter().filter_map(|it| path.as_bytes().strip_prefix(it.bytes()));
                rests.any(|rest| matches!(rest, [] | [b'.', ..])) == is_wanted
            })
        }),
        "any" => Check::new(format!("{not}have one of the types {text}"), move |any| {
            let url = find(any.bytes(), 1).unwrap_or_default().bytes;
            all.iter().any(|it| it.bytes() == url) == is_wanted
        }),
        _ => Check::new(format!("{not}be one of {text}"), move |value| {
            all.iter().any(|it| it == value) == is_wanted
        }),
    }
}

/// An upper bound below the lower one excludes the range between them.
fn bound(kind: &Kind, rules: &DynamicMessage, name: &str, value: &Value) -> Check {
    let first = |names: [&'static str; 2]| {
        names.into_iter().find_map(|name| Some((name, member(rules, name)?)))
    };
    match (first(["lt", "lte"]), first(["gt", "gte"])) {
        (Some(upper), Some(lower)) if scalar(upper.1) < scalar(lower.1) => {
            let [below, above] = [upper, lower].map(|(name, value)| comparison(kind, name, value));
            let demand = format!("{} or {}", below.demand, above.demand);
            Check::new(demand, move |it| (below.test)(it, 0) || (above.test)(it, 0))
        }
        _ => comparison(kind, name, value),
    }
}

fn comparison(kind: &Kind, name: &str, value: &Value) -> Check {
    let (words, holds): (&str, fn(Ordering) -> bool) = match name {
        "gt" => ("greater than", Ordering::is_gt),
        "gte" => ("at least", Ordering::is_ge),
        "lt" => ("less than", Ordering::is_lt),
        _ => ("at most", Ordering::is_le),
    };
    let limit = scalar(value);
    let demand = format!("be {words} {}", shown(kind, value));
    Check::new(demand, move |it| it.partial_cmp(&limit).is_some_and(holds))
}

fn contains(value: &Scalar<'_>, part: &Scalar<'_>) -> bool {
    let part = part.bytes();
    part.is_empty() || value.bytes().windows(part.len()).any(|window| window == part)
}

fn scalar(value: &Value) -> Scalar<'static> {
    match value {
        Value::Bool(it) => Scalar::Integer((*it).into()),
        Value::I32(it) | Value::EnumNumber(it) => Scalar::Integer((*it).into()),
        Value::I64(it) => Scalar::Integer((*it).into()),
        Value::U32(it) => Scalar::Integer((*it).into()),
        Value::U64(it) => Scalar::Integer((*it).into()),
        Value::F32(it) => Scalar::Float((*it).into()),
        Value::F64(it) => Scalar::Float(*it),
        Value::String(it) => Scalar::Bytes(it.clone().into_bytes().into()),
        Value::Bytes(it) => Scalar::Bytes(it.to_vec().into()),
        Value::Message(time) if time.descriptor().get_field_by_name("nanos").is_some() => {
            let seconds = member(time, "seconds").and_then(Value::as_i64).unwrap_or(0);
            let nanos = member(time, "nanos").and_then(Value::as_i32).unwrap_or(0);
            Scalar::Integer(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos))
        }
        Value::Message(it) => Scalar::Bytes(it.encode_to_vec().into()),
        Value::List(_) | Value::Map(_) => Scalar::Bytes(Vec::new().into()),
    }
}

/// Formats the value of a rule for an error.
fn shown(kind: &Kind, value: &Value) -> String {
    use prost_reflect::prost_types::{Duration, Timestamp};
    let special = match value {
        Value::List(all) => Some(Vec::from_iter(all.iter().map(|it| shown(kind, it))).join(", ")),
        Value::String(text) => Some(format!("{text:?}")),
        Value::I32(number) => {
            kind.as_enum().and_then(|it| it.get_value(*number)).map(|it| it.name().to_owned())
        }
        Value::Message(message) => match message.descriptor().name() {
            "Timestamp" => message.transcode_to::<Timestamp>().ok().map(|it| it.to_string()),
            "Duration" => message.transcode_to::<Duration>().ok().map(|it| it.to_string()),
            _ => None,
        },
        _ => None,
    };
    special.unwrap_or_else(|| value.to_string())
}
