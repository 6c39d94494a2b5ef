//! The nested objects of a request, with the input of each member.

use crate::fields::Field;

/// A member of an object in the request.
pub(super) struct Member {
    name: String,
    value: Value,
}

enum Value {
    /// A position in the inputs of the mapping.
    Input(usize),
    Object {
        members: Vec<Member>,
        is_repeated: bool,
    },
}

/// Returns false if the field, or a message around it, has an input already.
pub(super) fn insert(members: &mut Vec<Member>, path: &[&Field], input: usize) -> bool {
    let (Field { name, is_repeated, .. }, rest) = (path[0], &path[1..]);
    let value = match members.iter_mut().find(|member| member.name == *name) {
        Some(Member { value: Value::Object { members, .. }, .. }) if !rest.is_empty() => {
            return insert(members, rest, input);
        }
        Some(_) => return false,
        None if rest.is_empty() => Value::Input(input),
        None => {
            let mut members = Vec::new();
            insert(&mut members, rest, input);
            Value::Object { members, is_repeated: *is_repeated }
        }
    };
    members.push(Member { name: name.clone(), value });
    true
}

/// Omits the members without a value. Returns false if the object is empty.
pub(super) fn write_object(
    members: &[Member],
    write_input: &impl Fn(usize, &mut String) -> Result<bool, String>,
    json: &mut String,
) -> Result<bool, String> {
    let mut has_members = false;
    json.push('{');
    for Member { name, value } in members {
        let start = json.len();
        json.extend([if has_members { ",\"" } else { "\"" }, name, "\":"]);
        let has_value = match value {
            Value::Input(input) => write_input(*input, json)?,
            Value::Object { members, is_repeated } => {
                json.extend(is_repeated.then_some('['));
                let has_value = write_object(members, write_input, json)?;
                json.extend(is_repeated.then_some(']'));
                has_value
            }
        };
        has_members |= has_value;
        if !has_value {
            json.truncate(start);
        }
    }
    json.push('}');
    Ok(has_members)
}
