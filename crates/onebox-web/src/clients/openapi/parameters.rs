//! Describes the path of a route, and its parameters.
//!
//! In OpenAPI, a parameter is one segment, so `{name=shelves/*}` becomes `shelves/{shelvesId}`. For
//! the page `/docs`, `x-field` has the JSON names that lead to the field, and `x-segments` has the
//! arguments of JavaScript's `slice` that select the parameter from the segments of the field.

use onebox_contract::routes::Segment;
use prost_reflect::FieldDescriptor;
use serde_json::{Value, json};

use crate::clients::routes::{ClientRoute, json_names};

/// Returns the path and the parameters. `describe` returns the parameter for a whole field.
pub(super) fn of(
    route: &ClientRoute,
    describe: impl Fn(&FieldDescriptor) -> Value,
) -> (String, Vec<Value>) {
    let whole = |fields: &[FieldDescriptor]| {
        let mut parameter = describe(&fields[fields.len() - 1]);
        parameter["name"] = json!(Vec::from_iter(fields.iter().map(|it| it.name())).join("."));
        parameter["x-field"] = json!(json_names(fields));
        if fields.len() > 1 {
            parameter["required"] = json!(false);
        }
        parameter
    };
    let template = &route.template;
    let mut path = String::new();
    let mut parameters: Vec<Value> = Vec::new();
    for (position, segment) in template.segments.iter().enumerate() {
        if let Segment::Literal(literal) = segment {
            path.extend(["/", *literal]);
            continue;
        }
        let mut variables = template.variables.iter().zip(&route.variables);
        let mut parameter = match variables.find(|(it, _)| it.segments.contains(&position)) {
            Some((it, fields)) if template.pattern(it) == [Segment::One] => whole(fields),
            variable => {
                let name = wildcard_name(&template.segments[..=position], &parameters);
                let mut parameter = json!({ "name": name, "schema": { "type": "string" } });
                if let Some((variable, fields)) = variable {
                    let pattern = template.pattern(variable);
                    describe_part(
                        &mut parameter,
                        fields,
                        pattern,
                        position - variable.segments.start,
                    );
                }
                parameter
            }
        };
        parameter["in"] = json!("path");
        parameter["required"] = json!(true);
        path.extend(["/{", parameter["name"].as_str().unwrap_or_default(), "}"]);
        parameters.push(parameter);
    }
    parameters.extend(route.query.iter().map(|fields| whole(fields)));
    // Generators make positional arguments of the parameters, in the order of the fields.
    if let Some(fields) = route.variables.first() {
        let request = fields[0].parent_message();
        parameters.sort_by_key(|it| {
            request.fields().position(|field| it["x-field"][0] == field.json_name())
        });
    }
    (path + template.action, parameters)
}

/// Names the last segment after the one before it.
fn wildcard_name(segments: &[Segment<'_>], earlier: &[Value]) -> String {
    let name = match segments {
        [.., Segment::Literal(collection), Segment::One] => format!("{collection}Id"),
        [.., Segment::Many] => "segments".to_owned(),
        _ => "segment".to_owned(),
    };
    let is_taken = earlier.iter().any(|it| it["name"] == name);
    if is_taken { format!("{name}{}", earlier.len() + 1) } else { name }
}

fn describe_part(
    parameter: &mut Value,
    fields: &[FieldDescriptor],
    pattern: &[Segment<'_>],
    at: usize,
) {
    let is_many = pattern[at] == Segment::Many;
    parameter["description"] = json!(format!(
        "A part of `{}`, which has the form `{}`.{}",
        json_names(fields).join("."),
        Segment::join(pattern),
        if is_many { " Do not encode its slashes." } else { "" }
    ));
    // After `**`, positions count from the end.
    let index = |position: usize| match pattern[..position].contains(&Segment::Many) {
        true => (position < pattern.len()).then_some(position as i64 - pattern.len() as i64),
        false => Some(position as i64),
    };
    parameter["x-field"] = json!(json_names(fields));
    parameter["x-segments"] = [at, at + 1].into_iter().filter_map(index).collect();
}
