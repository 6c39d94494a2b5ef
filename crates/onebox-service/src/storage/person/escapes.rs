//! Decodes the escapes with which a provider quotes a value in the text of an error.

/// Remove the escapes of JSON, and those of a form or a URL.
pub(super) const DECODERS: [fn(&str) -> String; 2] =
    [without_json_escapes, without_percent_escapes];

fn without_json_escapes(mut rest: &str) -> String {
    let mut units = Vec::new();
    while let Some((before, after)) = rest.split_once('\\') {
        units.extend(before.encode_utf16());
        let code =
            after.strip_prefix('u').and_then(|it| u16::from_str_radix(it.get(..4)?, 16).ok());
        let (unit, length) = match (code, after.bytes().next()) {
            (Some(code), _) => (code, 5),
            (None, Some(b'n')) => (b'\n'.into(), 1),
            (None, Some(literal @ (b'/' | b'"' | b'\\'))) => (literal.into(), 1),
            (None, _) => (b'\\'.into(), 0),
        };
        units.push(unit);
        rest = &after[length..];
    }
    units.extend(rest.encode_utf16());
    String::from_utf16_lossy(&units)
}

fn without_percent_escapes(text: &str) -> String {
    let spaced = text.replace('+', " ");
    let mut pieces = spaced.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        match piece.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([&[byte], &piece.as_bytes()[2..]].concat()),
            None => bytes.extend([b"%", piece.as_bytes()].concat()),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use crate::storage::person::owners::Owners;

    #[test]
    fn a_value_is_removed_in_each_spelling() {
        let mut owners = Owners::default();
        for value in ["Jürgen Müller", "zed+1@example.com", "1/2 \"Elm\" 🌳"] {
            owners.note(value.as_bytes(), []);
        }
        for (text, expected) in [
            (r#"{"to":"J\u00fcrgen M\u00FCller"}"#, r#"{"to":"(personal)"}"#),
            (r#"at 1\/2 \"Elm\" \ud83c\udf33."#, "at (personal)."),
            ("to=zed%2B1%40example.com&by=J%C3%BCrgen+M%C3%BCller", "to=(personal)&by=(personal)"),
            ("zed+1@example.com is J%C3%BCrgen%20M%C3%BCller", "(personal) is (personal)"),
            (r"100% of a+b, \u00fc, \ü, %ü and \", r"100% of a+b, \u00fc, \ü, %ü and \"),
        ] {
            assert_eq!(owners.scrub(text), expected);
        }
    }
}
