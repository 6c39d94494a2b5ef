//! Decodes requests from JSON and encodes responses as JSON (the canonical JSON of proto3). Errors
//! name the field and the position.
//!
//! Unknown fields, trailing text and deep nesting are errors. The variables of the path and the
//! query string are set after the body and must not contradict it.

use std::marker::PhantomData;

use onebox_service::{BadRequest, Duration, Method, RefusalMessage, Text, Timestamp};
use prost::Message;
use serde::de::value::StrDeserializer;
use serde::de::{Deserialize, DeserializeOwned, DeserializeSeed};
use serde::ser::Serialize;
use serde_json::error::Category;

use crate::json_values::{Base64, Numeric};
use crate::rules::Rules;

// Checked before parsing, to bound the recursion of the parser.
// Real requests have fewer than 10 levels. The binary decoder stops at 100.
/// Levels of nested objects and arrays in a JSON request.
const NESTING_MAX: usize = 64;

/// Sets the fields of a request by name. Generated code implements it.
pub trait Variables {
    /// Parses `text` and sets the field with this name in the schema or in JSON.
    ///
    /// # Errors
    /// Returns the reason if the field cannot be set.
    fn set(&mut self, name: &str, text: &str) -> Result<(), VariableError>;
}

/// The reason why a variable of the URL cannot be set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VariableError {
    /// The request has no field of that name.
    Unknown,
    /// The field is a map, a message, a list of messages, or in a oneof.
    NotScalar,
    /// The text is not a valid value of the field. Contains a description of valid values.
    Wanted(&'static str),
    /// The body or an earlier variable sets the field to another value.
    Contradiction,
}

/// Decodes a request of `M` from JSON and returns its canonical encoding. An empty body stands for
/// an empty object.
///
/// # Errors
/// Returns the reason and the position if the request is invalid or breaks a rule of the schema.
pub fn request_from_json<M>(body: &[u8], variables: &[(&str, &str)]) -> Result<Vec<u8>, BadRequest>
where
    M: Method<Request: Variables + DeserializeOwned + Rules>,
{
    let mut request =
        if body.is_empty() { M::Request::default() } else { parse::<M::Request>(body)? };
    for (name, text) in variables {
        request.set(name, text).map_err(|error| bad_variable(name, text, &error))?;
    }
    request.check_rules()?;
    Ok(encode_request_of::<M>(&request, body.len()))
}

/// Decodes a request of `M` from protobuf and returns its canonical encoding.
///
/// # Errors
/// Returns the reason if the bytes are invalid or break a rule of the schema.
pub fn request_from_binary<M: Method<Request: Rules>>(body: &[u8]) -> Result<Vec<u8>, BadRequest> {
    let request = decode_request_of::<M>(body);
    let request = request.map_err(|error| BadRequest {
        problem: format!("the bytes are not a {} request: {error}", M::NAME),
        ..BadRequest::default()
    })?;
    request.check_rules()?;
    Ok(encode_request_of::<M>(&request, body.len()))
}

#[doc(hidden)]
pub fn decode_request_of<M: Method>(bytes: &[u8]) -> Result<M::Request, prost::DecodeError> {
    M::read_request(bytes).map_or_else(|| M::Request::decode(bytes), Ok)
}

fn encode_request_of<M: Method>(request: &M::Request, bytes_expected: usize) -> Vec<u8> {
    // A codec needs a few spare bytes.
    let mut bytes = Vec::with_capacity(bytes_expected + 16);
    M::write_request(request, &mut bytes);
    bytes
}

/// Converts an encoded response of `M` to JSON.
///
/// # Errors
/// Returns a description if the bytes cannot be decoded.
pub fn response_to_json<M: Method<Response: Serialize>>(
    response: &[u8],
) -> Result<Vec<u8>, String> {
    let response = M::Response::decode(response)
        .map_err(|error| format!("the bytes are not a response of {}: {error}", M::NAME))?;
    serde_json::to_vec(&response)
        .map_err(|error| format!("the response of {} cannot be written as JSON: {error}", M::NAME))
}

/// Converts an encoded refusal to JSON. Returns `None` if the bytes cannot be decoded.
pub fn refusal_to_json<R: RefusalMessage + Serialize>(detail: &[u8]) -> Option<Vec<u8>> {
    serde_json::to_vec(&R::decode(detail).ok()?).ok()
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, BadRequest> {
    parse_with(PhantomData, body)
}

/// Parses the JSON of a request.
///
/// # Errors
/// Returns the reason and the position if the JSON is invalid.
pub fn parse_with<'b, S: DeserializeSeed<'b>>(
    seed: S,
    body: &'b [u8],
) -> Result<S::Value, BadRequest> {
    check_nesting(body)?;
    let mut track = serde_path_to_error::Track::new();
    let mut json = serde_json::Deserializer::from_slice(body);
    let value = seed.deserialize(serde_path_to_error::Deserializer::new(&mut json, &mut track));
    let value = value.map_err(|error| bad_json(&error, track.path().to_string()))?;
    json.end().map_err(|error| bad_json(&error, String::new()))?;
    Ok(value)
}

/// Rejects JSON that is nested too deeply. The parser rejects text that is not JSON.
#[inline]
fn check_nesting(body: &[u8]) -> Result<(), BadRequest> {
    if body.iter().filter(|byte| matches!(byte, b'{' | b'[')).count() <= NESTING_MAX {
        return Ok(());
    }
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    let (mut line, mut line_start) = (1, 0);
    for (position, &byte) in body.iter().enumerate() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            b'\n' => (line, line_start) = (line + 1, position + 1),
            b'{' | b'[' if !in_string => depth += 1,
            b'}' | b']' if !in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > NESTING_MAX {
            let problem =
                format!("objects and arrays are nested more than {NESTING_MAX} levels deep");
            return Err(BadRequest {
                problem,
                field: String::new(),
                at: Some((line, position - line_start + 1)),
            });
        }
    }
    Ok(())
}

fn bad_json(error: &serde_json::Error, path: String) -> BadRequest {
    let (line, column) = (error.line(), error.column());
    let words = error.to_string();
    let words = words.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&words);
    let field = match error.classify() {
        // After a syntax error, the path is only the position where the parser stopped.
        Category::Syntax | Category::Eof | Category::Io => String::new(),
        Category::Data if path == "." => String::new(),
        Category::Data => path,
    };
    let at = (line > 0).then_some((line, column.max(1)));
    BadRequest { problem: plain_message(words), field, at }
}

/// Replaces parser messages that describe the parser's internals, not the mistake.
fn plain_message(words: &str) -> String {
    const BYTES: [&str; 4] =
        ["Invalid symbol", "Invalid last symbol", "Invalid input length", "Invalid padding"];
    let begins =
        |beginnings: &[&str]| beginnings.iter().any(|beginning| words.starts_with(beginning));
    match () {
        () if begins(&BYTES) => "expected bytes as base64".to_owned(),
        // The generated code for enums writes the word "expected" twice.
        () => words.replace("expected expected", "expected"),
    }
}

/// Describes a variable of the URL that cannot be set.
pub fn bad_variable(name: &str, text: &str, error: &VariableError) -> BadRequest {
    let problem = match error {
        VariableError::Unknown => "the request has no such field".to_owned(),
        VariableError::NotScalar => {
            "a map or a message cannot be given in the URL; send it in a JSON body".to_owned()
        }
        VariableError::Wanted(what) => format!("`{text}` is not {what}"),
        VariableError::Contradiction => format!(
            "the URL sets `{text}`, but the field has another value elsewhere in the request; set \
             it once"
        ),
    };
    BadRequest { problem, field: name.to_owned(), at: None }
}

/// Parses `text` and sets a field, unless the field already has another value.
///
/// # Errors
/// Returns a description of valid values, or a conflict with another value.
pub fn set_scalar<T: Scalar>(field: &mut T, text: &str) -> Result<(), VariableError> {
    let value = T::parse(text).map_err(VariableError::Wanted)?;
    set_once(field, value)
}

/// Sets a field of an enum type from the name of a value, which `by_name` resolves, or its number.
///
/// # Errors
/// Returns a description of valid values, or a conflict with another value.
pub fn set_enumeration<E>(
    field: &mut i32,
    text: &str,
    by_name: fn(&str) -> Option<E>,
) -> Result<(), VariableError>
where
    E: TryFrom<i32> + Into<i32>,
{
    let by_number = || E::try_from(text.parse().ok()?).ok();
    let value = by_name(text)
        .or_else(by_number)
        .ok_or(VariableError::Wanted("the name or number of a value of the enum"))?;
    set_once(field, value.into())
}

/// Adds an element to a list.
///
/// # Errors
/// Returns a description of valid values.
pub fn add_scalar<T: Scalar>(list: &mut Vec<T>, text: &str) -> Result<(), VariableError> {
    set_scalar(list.push_mut(T::default()), text)
}

/// Adds an element to a list of an enum type, like [`set_enumeration`].
///
/// # Errors
/// Returns a description of valid values.
pub fn add_enumeration<E: TryFrom<i32> + Into<i32>>(
    list: &mut Vec<i32>,
    text: &str,
    by_name: fn(&str) -> Option<E>,
) -> Result<(), VariableError> {
    set_enumeration(list.push_mut(0), text, by_name)
}

fn set_once<T: Default + PartialEq>(field: &mut T, value: T) -> Result<(), VariableError> {
    if *field != T::default() && *field != value {
        return Err(VariableError::Contradiction);
    }
    *field = value;
    Ok(())
}

/// A field type that a variable of the URL can set.
pub trait Scalar: Default + PartialEq {
    /// Parses a value.
    ///
    /// # Errors
    /// A description of valid texts.
    fn parse(text: &str) -> Result<Self, &'static str>;
}

macro_rules! scalars {
    ($($type:ty: |$text:ident| $parse:expr,)*) => {
        $(impl Scalar for $type {
            fn parse($text: &str) -> Result<$type, &'static str> {
                $parse
            }
        })*
    };
}
scalars! {
    bool: |text| text.to_ascii_lowercase().parse().map_err(|_| "true or false"),
    u32: |text| number(text, "a whole number from 0 to 4294967295"),
    u64: |text| number(text, "a whole number from 0 to 18446744073709551615"),
    i32: |text| number(text, "a whole number from -2147483648 to 2147483647"),
    i64: |text| number(text, "a whole number from -9223372036854775808 to 9223372036854775807"),
    f32: |text| number(text, "a number"),
    f64: |text| number(text, "a number"),
    String: |text| Ok(text.to_owned()),
    Text: |text| Ok(text.into()),
    crate::personal::Personal: |text| Ok(text.into()),
    Timestamp: |text| Timestamp::read_time_or_date(text),
    Duration: |text| Duration::read(text).map_err(|_| "a duration in seconds like 90s"),
    Vec<u8>: |text| bytes(text),
    crate::personal::PersonalBytes: |text| bytes(text).map(Into::into),
}

fn number<T: Numeric>(text: &str, wanted: &'static str) -> Result<T, &'static str> {
    T::from_text(text).ok_or(wanted)
}

fn bytes(text: &str) -> Result<Vec<u8>, &'static str> {
    // In a query string, `+` stands for a space.
    let text = text.replace(' ', "+");
    let text: StrDeserializer<'_, serde::de::value::Error> = StrDeserializer::new(&text);
    Base64::deserialize(text).map(|bytes| bytes.0).map_err(|_| "base64")
}
