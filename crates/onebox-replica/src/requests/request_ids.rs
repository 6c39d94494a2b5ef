//! Request ids as clients see them.
//!
//! A request id gives access to the response of the request. It therefore ends with a MAC, and is
//! valid only for the tenant and the caller of the request.

use std::fmt::Write;

use constant_time_eq::constant_time_eq;
use onebox_service::Time;
use onebox_service::attempt::{RequestId, Sequence, SessionId};
use onebox_service::mutant::mutant;

/// The purpose of the MAC in request ids.
const REQUEST_ID: &str = "request id";

/// Formats and parses request ids with the secret key of a cluster.
#[derive(Clone, Copy)]
pub struct RequestIds(pub [u8; 32]);

/// The tenant and the caller of a request. Only this caller may see its outcome.
#[derive(Debug, Clone, Copy)]
pub struct RequestOwner<'o> {
    /// The name of the tenant.
    pub tenant: &'o str,
    /// The name of the caller. Empty without authentication.
    pub caller: &'o str,
}

impl RequestIds {
    /// Formats the id of a request: partition, session, sequence, deadline and MAC, in hexadecimal.
    pub fn write(self, owner: RequestOwner<'_>, partition: u32, id: RequestId) -> String {
        // `format!` would enlarge its text several times.
        let mut text = String::with_capacity(80);
        write!(text, "{partition:x}-{id}").expect("a string takes any text");
        let tenant = if mutant("request id valid for any tenant") { "" } else { owner.tenant };
        let caller = if mutant("request id valid for any caller") { "" } else { owner.caller };
        let mac = self.mac(&[REQUEST_ID, tenant, caller, &text]);
        write!(text, "-{mac:032x}").expect("a string takes any text");
        text
    }

    /// Returns the partition and the request of an id. Returns `None` unless a node of this cluster
    /// issued the id for a request of this owner.
    pub fn read(self, owner: RequestOwner<'_>, text: &str) -> Option<(u32, RequestId)> {
        let mut numbers = text.split('-').map(|number| u64::from_str_radix(number, 16).ok());
        let partition = u32::try_from(numbers.next()??).ok()?;
        let id = RequestId {
            session: SessionId(numbers.next()??),
            sequence: Sequence(numbers.next()??),
            not_after: Time(numbers.next()??),
        };
        // The duration must not reveal how much of a guessed MAC is right.
        let expected = self.write(owner, partition, id);
        constant_time_eq(expected.as_bytes(), text.as_bytes()).then_some((partition, id))
    }

    /// Returns the MAC of some fields. The first field names the purpose, so that no MAC is valid
    /// for two purposes.
    fn mac(&self, fields: &[&str]) -> u128 {
        let mut hasher = blake3::Hasher::new_keyed(&self.0);
        for field in fields {
            // The length marks the end of the field, so that bytes cannot move between fields.
            hasher.update(&(field.len() as u64).to_le_bytes());
            hasher.update(field.as_bytes());
        }
        let mut mac = [0; 16];
        hasher.finalize_xof().fill(&mut mac);
        u128::from_be_bytes(mac)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: RequestId =
        RequestId { session: SessionId(0xa), sequence: Sequence(1), not_after: Time(0x5f5e100) };

    const ACME: RequestOwner<'static> = RequestOwner { tenant: "acme", caller: "ada" };

    #[test]
    fn a_request_id_is_valid_for_its_owner_and_cluster_only() {
        let text = RequestIds([1; 32]).write(ACME, 3, ID);
        assert_eq!(text.rsplit_once('-').map(|(fields, _)| fields), Some("3-a-1-5f5e100"));
        assert_eq!(RequestIds([1; 32]).read(ACME, &text), Some((3, ID)));
        let other = RequestOwner { tenant: "default", ..ACME };
        assert_eq!(RequestIds([1; 32]).read(other, &text), None, "another tenant");
        let other = RequestOwner { caller: "eve", ..ACME };
        assert_eq!(RequestIds([1; 32]).read(other, &text), None, "another caller");
        assert_eq!(RequestIds([2; 32]).read(ACME, &text), None, "another key");
    }

    #[test]
    fn a_request_id_with_a_changed_character_is_rejected() {
        let text = RequestIds([1; 32]).write(ACME, 3, ID);
        for at in 0..text.len() {
            for character in " +-0123456789abcdefABCDEFgz".chars() {
                let mut changed = text.clone();
                changed.replace_range(at..=at, &character.to_string());
                let expected = (changed == text).then_some((3, ID));
                assert_eq!(RequestIds([1; 32]).read(ACME, &changed), expected, "{changed}");
            }
        }
        let (fields, mac) = text.rsplit_once('-').expect("an id has a MAC");
        for other in [
            "",
            "-",
            fields,
            &text[1..],
            &text[..text.len() - 1],
            &format!("{text}-"),
            &format!("0{text}"),
            &format!("3-a-2-5f5e100-{mac}"),
            &format!("3-a-1-{mac}"),
        ] {
            assert_eq!(RequestIds([1; 32]).read(ACME, other), None, "{other}");
        }
    }

    #[test]
    fn the_mac_depends_on_where_each_field_ends() {
        let key = RequestIds([1; 32]);
        assert_ne!(key.mac(&["id", "ab", "c"]), key.mac(&["id", "a", "bc"]));
        assert_ne!(key.mac(&["id", "ab"]), key.mac(&["id", "ab", ""]));
        assert_ne!(key.mac(&["id"]), RequestIds([2; 32]).mac(&["id"]));
    }
}
