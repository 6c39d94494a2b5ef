//! The syntax of peer addresses and of the names of hosts.

/// Characters in the name of a host.
pub(crate) const HOST_CHARS_MAX: usize = 64;

/// Returns true for a valid host name, and for an empty one.
pub(crate) fn is_host(text: &str) -> bool {
    text.chars().count() <= HOST_CHARS_MAX && !text.contains(char::is_whitespace)
}

/// Returns true for a host and a port, like `10.0.0.7:7400`.
pub(crate) fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
        && !text.contains(char::is_whitespace)
}
