//! Reads and checks refusals: their codes and their message templates.

use prost_reflect::{Kind, MessageDescriptor};

use super::{Model, Piece, Refusal, is_optional, is_singular};
use crate::declaration::Declaration;
use crate::options::{self, Code, RefusalOptions};
use crate::{SchemaError, keep};

/// Returns all refusals, in declaration order.
pub(super) fn read(messages: &[MessageDescriptor], errors: &mut Vec<SchemaError>) -> Vec<Refusal> {
    let read = |message| keep(read_one(message, options::refusal(message)?), errors);
    messages.iter().filter_map(read).collect()
}

fn read_one(message: &MessageDescriptor, options: RefusalOptions) -> Result<Refusal, SchemaError> {
    let RefusalOptions { code, message: template, .. } = options;
    let Ok(code) = Code::try_from(code) else {
        let advice = "use a name from onebox.Code, for example NOT_FOUND";
        return Err(error(message, &format!("code {code} does not exist; {advice}")));
    };
    let pieces = pieces(&template).map_err(|problem| error(message, &problem))?;
    Ok(Refusal { message: message.clone(), code, template, pieces })
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for refusal in &model.refusals {
        keep(check_one(refusal), errors);
    }
}

fn check_one(Refusal { message, code, template, pieces }: &Refusal) -> Result<(), SchemaError> {
    if *code as i32 == 0 {
        let problem = "the code is missing; add one, for example `code: FAILED_PRECONDITION`";
        return Err(error(message, problem));
    }
    if template.trim().is_empty() {
        let problem = "the message is missing; add the text that callers receive, for example \
                       `message: \"only {free} left\"`";
        return Err(error(message, problem));
    }
    for piece in pieces {
        if let Piece::Field(name) = piece {
            check_field(message, name).map_err(|problem| error(message, &problem))?;
        }
    }
    Ok(())
}

fn error(refusal: &MessageDescriptor, problem: &str) -> SchemaError {
    refusal.option_error(options::REFUSAL, format!("refusal {}: {problem}", refusal.name()))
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
