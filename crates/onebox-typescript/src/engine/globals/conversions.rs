//! The conversions of texts behind `url.js` and `encoding.js`.
//!
//! Invalid input results in `undefined`, because a script cannot catch an error of the host.

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use encoding_rs::{DecoderResult, Encoding};
use onebox_quickjs::{Kind, Stopped, Value as Js};
use url::{Url, form_urlencoded, quirks};

use crate::engine::host::Arguments;
use crate::engine::session::Session;
use crate::limits::CONVERTED_BYTES_MAX;

/// `atob` has removed the padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireNone),
);

impl Session {
    /// Takes the name of a conversion, and its arguments.
    pub(in crate::engine) fn convert_text<'m>(
        &'m self,
        [name, first, second, third, fourth, fifth, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let machine = self.machine();
        let text = |value: &Js<'m>| self.within_size(self.text(value)?);
        let converted: Option<String> = match &self.text(name)?[..] {
            "parseUrl" => {
                let base = self.optional(second, |_, base| text(base))?;
                return self.parts_of(parse_url(&text(first)?, base.as_deref()));
            }
            "changeUrl" => {
                return self.parts_of(change_url(&text(first)?, &text(second)?, &text(third)?));
            }
            "parseForm" => {
                let form = text(first)?;
                let pairs = form_urlencoded::parse(form.as_bytes());
                return machine.array(pairs.map(|(name, value)| {
                    machine.array([machine.string(&name), machine.string(&value)])
                }));
            }
            "encode" => return machine.bytes(text(first)?.as_bytes()),
            "escape" => Some(form_urlencoded::byte_serialize(text(first)?.as_bytes()).collect()),
            "encoding" => Encoding::for_label_no_replacement(text(first)?.as_bytes())
                .map(|it| it.name().to_ascii_lowercase()),
            "decode" => {
                let [is_fatal, keeps_mark, is_last] =
                    [third, fourth, fifth].map(|it| it.kind() == Kind::Boolean(true));
                let bytes = self.within_size(first.to_bytes()?)?;
                Decoding { is_fatal, keeps_mark, is_last }.run(&bytes, &text(second)?)
            }
            "atob" => {
                BASE64.decode(text(first)?).ok().map(|it| it.into_iter().map(char::from).collect())
            }
            "btoa" => {
                let bytes: Result<Vec<u8>, _> = text(first)?.chars().map(u8::try_from).collect();
                bytes.ok().map(|it| BASE64.encode(it))
            }
            other => unreachable!("{other} is no conversion"),
        };
        converted.map_or(Ok(machine.undefined()), |it| machine.string(&it))
    }

    fn within_size<T: AsRef<[u8]>>(&self, input: T) -> Result<T, Stopped> {
        match input.as_ref().len() {
            ..=CONVERTED_BYTES_MAX => Ok(input),
            bytes => self.fail(format!(
                "cannot convert a text of {bytes} bytes; the limit is {CONVERTED_BYTES_MAX}"
            )),
        }
    }

    /// Returns the values of `PARTS` in `url.js`.
    fn parts_of(&self, url: Option<Url>) -> Result<Js<'_>, Stopped> {
        let machine = self.machine();
        let Some(url) = &url else { return Ok(machine.undefined()) };
        let origin = quirks::origin(url);
        let parts = [
            quirks::href(url),
            &origin,
            quirks::protocol(url),
            quirks::username(url),
            quirks::password(url),
            quirks::host(url),
            quirks::hostname(url),
            quirks::port(url),
            quirks::pathname(url),
            quirks::search(url),
            quirks::hash(url),
        ];
        machine.array(parts.map(|part| machine.string(part)))
    }
}

fn parse_url(text: &str, base: Option<&str>) -> Option<Url> {
    let base = base.map(Url::parse).transpose().ok()?;
    Url::options().base_url(base.as_ref()).parse(text).ok()
}

/// The standard ignores an invalid value, except for `href`.
fn change_url(href: &str, part: &str, value: &str) -> Option<Url> {
    let mut url = Url::parse(href).ok()?;
    match part {
        "href" => quirks::set_href(&mut url, value).ok()?,
        "protocol" => _ = quirks::set_protocol(&mut url, value),
        "username" => _ = quirks::set_username(&mut url, value),
        "password" => _ = quirks::set_password(&mut url, value),
        "host" => _ = quirks::set_host(&mut url, value),
        "hostname" => _ = quirks::set_hostname(&mut url, value),
        "port" => _ = quirks::set_port(&mut url, value),
        "pathname" => quirks::set_pathname(&mut url, value),
        "search" => quirks::set_search(&mut url, value),
        "hash" => quirks::set_hash(&mut url, value),
        _ => return None,
    }
    Some(url)
}

struct Decoding {
    is_fatal: bool,
    /// A byte order mark stays in the text.
    keeps_mark: bool,
    is_last: bool,
}

impl Decoding {
    fn run(self, bytes: &[u8], encoding: &str) -> Option<String> {
        let encoding = Encoding::for_label(encoding.as_bytes())?;
        let mut decoder = match self.keeps_mark {
            true => encoding.new_decoder_without_bom_handling(),
            false => encoding.new_decoder_with_bom_removal(),
        };
        let mut text = String::with_capacity(decoder.max_utf8_buffer_length(bytes.len())?);
        if self.is_fatal {
            let (result, _) =
                decoder.decode_to_string_without_replacement(bytes, &mut text, self.is_last);
            return (result == DecoderResult::InputEmpty).then_some(text);
        }
        let _ = decoder.decode_to_string(bytes, &mut text, self.is_last);
        Some(text)
    }
}
