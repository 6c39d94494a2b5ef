//! The address by which limits tell clients apart.

use std::net::{IpAddr, SocketAddr};

use http::HeaderMap;

/// An IPv4 address, or the first 64 bits of an IPv6 address, because a client usually has such a
/// network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ClientAddress(IpAddr);

impl ClientAddress {
    pub(crate) fn new(address: IpAddr) -> ClientAddress {
        ClientAddress(match address.to_canonical() {
            IpAddr::V6(address) => IpAddr::V6((address.to_bits() & !u128::from(u64::MAX)).into()),
            address @ IpAddr::V4(_) => address,
        })
    }

    /// Reads the first of the `hops` entries that proxies have appended. A client can invent the
    /// earlier ones.
    pub(crate) fn in_header(headers: &HeaderMap, name: &str, hops: usize) -> Option<ClientAddress> {
        let lines = headers.get_all(name).iter().rev();
        let entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
        let last = str::from_utf8(entries.take(hops).last()?).ok()?.trim();
        let with_port = || last.parse::<SocketAddr>().ok().map(|it| it.ip());
        last.trim_matches(['[', ']']).parse().ok().or_else(with_port).map(ClientAddress::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entries_of_the_proxies_count() {
        let mut headers = HeaderMap::new();
        for line in ["192.0.2.1, 192.0.2.2", "192.0.2.3"] {
            headers.append("x-forwarded-for", line.parse().expect("it is ASCII"));
        }
        for (hops, last) in [(1, 3), (2, 2), (9, 1)] {
            let expected = ClientAddress::new([192, 0, 2, last].into());
            assert_eq!(ClientAddress::in_header(&headers, "x-forwarded-for", hops), Some(expected));
        }
    }
}
