//! Reads bytes in base64, in hexadecimal, or as Python writes them.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::forms::Form;
use super::python;

pub(super) fn base64(text: &str, form: Option<Form>) -> Result<Cow<'_, str>, &'static str> {
    let bytes = if form == Some(Form::Text) {
        text.into()
    } else if form == Some(Form::Hex) || text.starts_with("\\x") {
        from_hex(text).ok_or("is not hexadecimal")?
    } else if let Some(bytes) = python::bytes(text) {
        bytes
    } else if text.bytes().all(|it| it.is_ascii_alphanumeric() || b"+/-_=\r\n".contains(&it)) {
        // Databases wrap base64 after 76 characters.
        return Ok(if text.contains('\n') {
            text.replace(['\r', '\n'], "").into()
        } else {
            text.into()
        });
    } else {
        return Err("is not base64; see --read-as and --dialect");
    };
    Ok(STANDARD.encode(bytes).into())
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = ["\\x", "0x"].iter().find_map(|it| text.strip_prefix(it)).unwrap_or(text);
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8);
    digits.as_bytes().chunks(2).map(byte).collect()
}
