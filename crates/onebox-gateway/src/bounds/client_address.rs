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

    /// Reads the address that the nearest proxy has appended. A client can invent the earlier ones.
    pub(crate) fn in_header(headers: &HeaderMap, name: &str) -> Option<ClientAddress> {
        let line = headers.get_all(name).iter().next_back()?.as_bytes();
        let last = str::from_utf8(line.rsplit(|byte| *byte == b',').next()?).ok()?.trim();
        let with_port = || last.parse::<SocketAddr>().ok().map(|it| it.ip());
        last.trim_matches(['[', ']']).parse().ok().or_else(with_port).map(ClientAddress::new)
    }
}
