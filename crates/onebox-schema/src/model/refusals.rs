//! Validates refusals: their codes and their message templates.

use prost_reflect::{Kind, MessageDescriptor};

use super::{Piece, Refusal, is_optional, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options::{self, Code};

/// Returns the validated refusal, or `None` if the message is not a refusal.
pub(crate) fn read(message: &MessageDescriptor) -> Option<Result<Refusal, SchemaError>> {
    options::refusal(message).map(|options| checked(message, options.code, options.message))
}

fn checked(
    message: &MessageDescriptor,
    code: i32,
    template: String,
) -> Result<Refusal, SchemaError> {
    let fail = |problem: String| {
        message.option_error(options::REFUSAL, format!("refusal {}: {problem}", message.name()))
    };
    if code == 0 {
        return Err(fail(
            "the code is missing; add one, for example `code: FAILED_PRECONDITION`".to_owned(),
        ));
    }
    let Ok(code) = Code::try_from(code) else {
        return Err(fail(format!(
            "code {code} does not exist; use a name from onebox.Code, for example NOT_FOUND"
        )));
    };
    if template.trim().is_empty() {
        return Err(fail(
            "the message is missing; add the text that callers receive, for example \
             `message: \"only {free} left\"`"
                .to_owned(),
        ));
    }
    let pieces = pieces(&template).map_err(fail)?;
    for piece in &pieces {
        if let Piece::Field(name) = piece {
            check_field(message, name).map_err(fail)?;
        }
    }
    Ok(Refusal { message: message.clone(), code, template, pieces })
}

fn check_field(message: &MessageDescriptor, name: &str) -> Result<(), String> {
    let Some(field) = message.fields().find(|field| field.name() == name) else {
        return Err(format!(
            "the message contains {{{name}}}, but {} has no field `{name}`; write `{{{{` for a \
             literal brace",
            message.name()
        ));
    };
    let printable = !matches!(field.kind(), Kind::Message(_) | Kind::Enum(_) | Kind::Bytes);
    if !printable || !is_singular(&field) || is_optional(&field) {
        return Err(format!(
            "the message contains {{{name}}}; only single numbers, bools and strings can be \
             inserted"
        ));
    }
    if options::field(&field).secret {
        return Err(format!(
            "the message contains {{{name}}}, which is a secret field; remove it from the message"
        ));
    }
    Ok(())
}

/// Parses a message template.
fn pieces(template: &str) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    let mut text = String::new();
    let mut rest = template;
    while let Some(brace) = rest.find(['{', '}']) {
        let (before, tail) = rest.split_at(brace);
        text.push_str(before);
        if tail.starts_with("{{") || tail.starts_with("}}") {
            text.push_str(&tail[..1]);
            rest = &tail[2..];
            continue;
        }
        let Some((name, after)) = tail.strip_prefix('{').and_then(|tail| tail.split_once('}'))
        else {
            return Err(
                "the message has an unmatched brace; write `{field}` to insert a field, and \
                        `{{` or `}}` for a literal brace"
                    .to_owned(),
            );
        };
        if !text.is_empty() {
            pieces.push(Piece::Text(std::mem::take(&mut text)));
        }
        pieces.push(Piece::Field(name.to_owned()));
        rest = after;
    }
    text.push_str(rest);
    if !text.is_empty() {
        pieces.push(Piece::Text(text));
    }
    Ok(pieces)
}
