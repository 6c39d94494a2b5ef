//! Serves the live page: an HTML file, and its data as JSON, on a loopback port.
//!
//! The server uses no HTTP library, which would add several seconds to each build of a service.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::timeline::Timeline;

/// An open page sends requests at shorter intervals than this one.
pub(super) const REQUEST_EVERY_MAX: Duration = Duration::from_secs(1);
/// The time limit for receiving a request. Browsers also open connections that they do not use yet.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// The maximum size of a request.
const REQUEST_BYTES_MAX: u64 = 16 << 10;

/// Serves the page until the process ends. Returns its address. `json` receives the method and the
/// path of each other request, and returns `None` for an unknown path.
///
/// # Errors
/// Returns a description if there is no free port.
pub(super) fn serve(
    html: &'static str,
    json: impl Fn(&str, &str) -> Option<String> + Clone + Send + 'static,
) -> Result<SocketAddr, String> {
    let failed = |error| format!("cannot serve the page on 127.0.0.1: {error}");
    let listener = TcpListener::bind("127.0.0.1:0").map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    thread::spawn(move || {
        while let Ok((connection, _)) = listener.accept() {
            let json = json.clone();
            // An error means that the browser closed the connection.
            thread::spawn(move || respond(&connection, html, json).ok());
        }
    });
    Ok(address)
}

/// Responds to one request and closes the connection.
fn respond(
    mut connection: &TcpStream,
    html: &str,
    json: impl Fn(&str, &str) -> Option<String>,
) -> io::Result<()> {
    connection.set_read_timeout(Some(REQUEST_TIME_MAX))?;
    let mut request = String::new();
    let mut lines = BufReader::new(connection).take(REQUEST_BYTES_MAX);
    lines.read_line(&mut request)?;
    // Closing a connection with unread bytes would reset it.
    let mut header = String::new();
    while lines.read_line(&mut header)? > 2 {
        header.clear();
    }
    let mut words = request.split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, content_type, body) = match json(method, path) {
        Some(json) => ("200 OK", "application/json", json),
        None if path == "/" => ("200 OK", "text/html", html.to_owned()),
        None => ("404 Not Found", "text/plain", "there is only /\n".to_owned()),
    };
    write!(
        connection,
        "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Waits until an open page has fetched the final state.
pub(super) async fn await_last_request(timeline: &Timeline) {
    if timeline.is_watched(REQUEST_EVERY_MAX) {
        tokio::time::sleep(REQUEST_EVERY_MAX).await;
    }
}
