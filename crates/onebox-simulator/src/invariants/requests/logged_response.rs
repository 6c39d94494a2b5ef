//! Compares the response to a client with the one in the log. An erasure changes the personal values
//! of a repeated response, so the fields with sealed values do not count.

use onebox_service::personal::{is_envelope, sealed_field_numbers, without_header};
use prost::encoding::{DecodeContext, decode_key, skip_field};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

#[derive(Debug, Clone, Copy)]
pub(crate) struct LoggedResponse {
    hash: u64,
    /// One bit for each of the omitted field numbers, modulo 64.
    sealed: u64,
}

impl LoggedResponse {
    pub(crate) fn of(stored: &[u8]) -> LoggedResponse {
        let sealed = sealed_field_numbers(stored).into_iter().fold(0, |all, it| all | bit(it));
        LoggedResponse { hash: hash(without_header(stored), sealed), sealed }
    }

    pub(crate) fn matches(self, response: &[u8]) -> bool {
        !is_envelope(response) && hash(response, self.sealed) == self.hash
    }
}

fn bit(number: u32) -> u64 {
    1 << (number % 64)
}

fn hash(mut message: &[u8], omitted: u64) -> u64 {
    if omitted == 0 {
        return xxh3_64(message);
    }
    let mut hash = Xxh3::new();
    let mut rest = message;
    while let Ok((number, wire)) = decode_key(&mut rest)
        && skip_field(wire, number, &mut rest, DecodeContext::default()).is_ok()
    {
        if omitted & bit(number) == 0 {
            hash.update(&message[..message.len() - rest.len()]);
        }
        message = rest;
    }
    hash.digest()
}
