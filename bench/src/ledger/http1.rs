//! Finds the end of a response of HTTP/1.1.

/// Returns the status and the range of the body of the response at the start of `received`. Returns
/// `None` if the response is not complete.
///
/// # Errors
/// The response is invalid or has no `content-length`.
pub(super) fn parse_response(
    received: &[u8],
) -> Result<Option<(u16, std::ops::Range<usize>)>, String> {
    let Some(head) = received.windows(4).position(|four| four == b"\r\n\r\n") else {
        return Ok(None);
    };
    let text = str::from_utf8(&received[..head])
        .map_err(|_| "the head of a response is not UTF-8".to_owned())?;
    let mut lines = text.split("\r\n");
    let status =
        lines.next().and_then(|line| line.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok());
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse::<usize>().ok())?
    });
    let (Some(status), Some(length)) = (status, length) else {
        return Err(format!("a response has no status or no content-length: {text}"));
    };
    let body = head + 4..head + 4 + length;
    Ok((received.len() >= body.end).then_some((status, body)))
}
