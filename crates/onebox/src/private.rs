//! Support for the code that `onebox-schema` generates. Not a public API: it changes together with
//! the generator.
//!
//! Functions here are generic over the traits that generated code implements, so that the generated
//! code stays short.

pub mod amounts;

use std::borrow::Cow;
use std::fmt::{Display, Write};

pub use onebox_api::contract_rules::ContractRules;
pub use onebox_api::field_mask::MaskPaths;
use onebox_api::json::decode_request_of;
pub use onebox_api::json::{
    VariableError, Variables, add_enumeration, add_scalar, refusal_to_json, request_from_binary,
    request_from_json, response_to_json, set_enumeration, set_scalar,
};
pub use onebox_api::json_values::{Base64, EnumValue, Fields, Floats, Number, Numeric, OrNumber};
pub use onebox_api::outside_call::{
    CallDeclaration, CallDescriptors, Lists, Times as CallTimes, descriptors_of, parse_call_error,
};
pub use onebox_api::personal::{
    StoredBytes, StoredText, base64_of, with_string as prost_with_personal,
    with_text as prost_with_text_and_personal,
};
pub use onebox_api::rules::{FieldRules, Pattern, Rules, Value, check_each, check_nested};
pub use onebox_api::times::{Times, check_request_times, check_times_in};
pub use onebox_service::added_index::AddedIndex;
pub use onebox_service::compaction::{CompactionRule, rule_of};
use onebox_service::expected_keys;
pub use onebox_service::expected_keys::EachKey;
use onebox_service::function::Runtime;
pub use onebox_service::function::{
    FunctionInfo, RefusalDecoder, decode_refusal, record, unimplemented,
};
use onebox_service::key_fields::KeyFields;
pub use onebox_service::migration::{Conversion, Lifetime, Origin, Source};
pub use onebox_service::outside_call::{EndpointRequest, HttpCall};
pub use onebox_service::prepare::{Preparation, Prepare, PreparedMethod};
pub use onebox_service::table::{Absence, AbsentKey, NumberEncoding};
pub use onebox_service::untyped::RequestAccess;
use onebox_service::workflow::{Wake, Workflow};
pub use onebox_service::{
    self, Apply, BadRequest, Canvas, Code, Event, EventId, EventInfo, Feature, FieldInfo, Hook,
    IndexInfo, Method, MethodId, MethodInfo, MethodLimits, Outcome, Query, Read, Reader, Refusal,
    RefusalInfo, RefusalMessage, ReplyRequest, Request, Route, Row, Rows, Scan, Schema, Sendable,
    Service, Spec, SqlQuery, Table, TableInfo, Timestamp, Tx, Verb, prost_with_text, wire,
    workflow,
};
pub use onebox_sql::DeclaredQueries;
pub use pbjson;
pub use prost;
use prost::Message;
pub use serde;
pub use serde_json;

/// The runtime of functions.
#[cfg(feature = "functions")]
pub const FUNCTION_RUNTIME: Option<fn() -> &'static dyn Runtime> = Some(onebox_wasm::of_process);
/// This build has no runtime of functions.
#[cfg(not(feature = "functions"))]
pub const FUNCTION_RUNTIME: Option<fn() -> &'static dyn Runtime> = None;

/// Returns the canonical encoding of a function's response.
///
/// # Errors
/// The bytes are not such a message.
pub fn canonical<M: Message + Default>(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let message = M::decode(bytes).map_err(|error| error.to_string())?;
    Ok(message.encode_to_vec())
}

/// Converts a request to the message from which the build has copied it.
///
/// # Panics
/// If the request has more than the 100 levels that a received request can have.
pub fn original_of<M: Message + Default>(request: &impl Message) -> M {
    M::decode(&request.encode_to_vec()[..]).expect("both messages have the same fields")
}

/// Returns the name in the rows that the caller owns.
///
/// # Errors
/// The token has no subject. Such callers would share the rows of all callers without a name.
pub fn owner<'r>(reader: &Reader<'r>) -> Outcome<&'r str> {
    let caller = reader.caller();
    if caller.name.is_empty() && !caller.has_all_roles {
        let message = "the caller has no name, and owns no rows; use a token with a subject";
        return Err(Refusal::platform(Code::PermissionDenied, message));
    }
    Ok(&caller.name)
}

/// Checks a field by which a declared `get` or `list` selects.
///
/// # Errors
/// The request omits the field, and would thus select no row.
pub fn require_filter<T>(name: &str, value: Option<&T>) -> Outcome<()> {
    value.map(drop).ok_or_else(|| {
        let message = format!("the request lacks `{name}`, which selects the rows; set this field");
        Refusal::platform(Code::InvalidArgument, message)
    })
}

/// Returns the row of a declared `get`.
///
/// # Errors
/// NOT_FOUND. The row of another owner gives the same refusal as a missing one.
pub fn found<R: Row>(row: Option<R>) -> Outcome<R> {
    row.ok_or_else(|| Refusal::platform(Code::NotFound, format!("{} has no such row", R::NAME)))
}

/// Appends the encoding of a key.
#[inline]
pub fn pack<K: KeyFields>(key: &K, out: &mut Vec<u8>) {
    key.append_to(out);
}

/// Returns the encoding of a key. Its capacity is large enough for the rest of an index entry.
pub fn packed<K: KeyFields>(key: &K) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    pack(key, &mut out);
    out
}

/// Appends the value of a field to the message of a refusal.
pub fn fill(sentence: &mut String, value: &impl Display) {
    // Writing into a string cannot fail.
    let _ = write!(sentence, "{value}");
}

/// Runs the feature `F` on an encoded request.
///
/// # Errors
/// Returns the refusal, or INVALID_ARGUMENT if the bytes cannot be decoded.
pub fn run_feature<F: Feature>(tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
    if let Some(wake) = Wake::of(request) {
        return workflow::resume_without_code(tx, &wake).map(|()| Vec::new());
    }
    let ask = decode_request::<F>(request)?;
    expected_keys::of_request::<F>(tx, &ask);
    Ok(F::run(tx, ask)?.encode_to_vec())
}

/// Starts or resumes a run of the workflow `W`.
///
/// # Errors
/// Returns the refusal of a start.
pub fn run_workflow<W: Workflow + Feature>(tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
    let Some(wake) = Wake::of(request) else { return run_feature::<W>(tx, request) };
    workflow::resume::<W>(tx, wake);
    Ok(Vec::new())
}

/// Runs the query `Q` on an encoded request.
///
/// # Errors
/// Returns the refusal, or INVALID_ARGUMENT if the bytes cannot be decoded.
pub fn run_query<Q: Query>(reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
    let ask = decode_request::<Q>(request)?;
    Ok(Q::run(reader, ask)?.encode_to_vec())
}

/// Runs the statements of the method `M`, which has the option `sql`.
///
/// # Errors
/// A single row is missing, or a value does not fit its field.
pub fn run_sql<M: Method>(
    queries: &DeclaredQueries,
    access: &dyn RequestAccess,
    request: &M::Request,
) -> Outcome<M::Response> {
    let response = queries.run(M::NAME, access, &request.encode_to_vec())?;
    Ok(M::Response::decode(&response[..]).expect("the response has the method's type"))
}

/// Runs the step `read` of the feature `P` on an encoded request.
///
/// # Errors
/// Returns INVALID_ARGUMENT if the bytes cannot be decoded.
pub fn run_read<P: Prepare>(reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
    Ok(P::read(reader, decode_request::<P>(request)?).encode_to_vec())
}

fn decode_request<M: Method>(request: &[u8]) -> Outcome<M::Request> {
    decode_request_of::<M>(request).map_err(|error| {
        Refusal::platform(
            Code::InvalidArgument,
            format!("the body is not an encoded request of {}: {error}", M::NAME),
        )
    })
}

/// Applies the encoded event `E`.
///
/// # Errors
/// Returns a description if the bytes cannot be decoded.
pub fn apply_event<E: Apply>(bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
    let event = E::read_event(bytes).map_or_else(|| E::decode(bytes), Ok);
    let event = event.map_err(|error| format!("the event does not decode: {error}"))?;
    expected_keys::of_event(rows, &event);
    rows.apply(event);
    Ok(())
}

/// The result of `apply` for an event that the schema does not have.
///
/// # Errors
/// Always.
pub fn no_such_event(event: EventId) -> Result<(), String> {
    Err(format!("this build's schema has no event number {}; a newer build recorded it", event.0))
}

/// Reports that a read-only method was executed.
///
/// # Panics
/// Always, because onebox checks the schema first.
pub fn only_reads(method: &str) -> ! {
    panic!("{method} is read-only; use query, not execute")
}

/// Reports that a method that may record events was queried.
///
/// # Panics
/// Always, because onebox checks the schema first.
pub fn not_read_only(method: &str) -> ! {
    panic!("{method} is not read-only; use execute, not query")
}

/// Reports a method id that the schema does not have.
///
/// # Panics
/// Always, because ids come from the schema of this build.
pub fn no_such_method(method: MethodId, schema: &Schema) -> ! {
    panic!("the generated code lacks the method {}", schema.info(method).name)
}

/// A message of an event with fields that older versions of `apply` do not know.
pub trait NewerFields {
    /// Returns the newest `since_version` among the fields that are set.
    fn newest_field(&self) -> u32;
}

/// Returns true if a field differs from its default.
pub fn is_set<T: Default + PartialEq>(field: &T) -> bool {
    *field != T::default()
}

/// A message with secret fields, in the message itself or in nested messages.
pub trait Secrets {
    /// Sets every secret field to its default.
    fn clear_secrets(&mut self);
}

/// Returns an encoded message without its secret fields. Returns no bytes if they cannot be
/// decoded, because they may contain secrets.
pub fn without_secrets<T: Message + Default + Secrets>(bytes: &[u8]) -> Cow<'static, [u8]> {
    let Ok(mut message) = T::decode(bytes) else { return Cow::Owned(Vec::new()) };
    message.clear_secrets();
    Cow::Owned(message.encode_to_vec())
}
