//! Serves the live page: the console or an HTML file, and its data as JSON, on a loopback port.
//!
//! The server uses no HTTP library, which would add several seconds to each build of a service.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use onebox_node::CONSOLE_POLICY;

use super::timeline::Timeline;
use crate::console;
use crate::web::media_type;

/// An open page sends requests at shorter intervals than this one.
pub(super) const REQUEST_EVERY_MAX: Duration = Duration::from_secs(1);
/// The time limit for receiving a request. Browsers also open connections that they do not use yet.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// The maximum size of a request.
const REQUEST_BYTES_MAX: u64 = 16 << 10;

/// The files of a page.
#[derive(Clone, Copy)]
pub(super) enum Site {
    Html(&'static str),
    /// The console with the page Chaos. It outlives each node, because the demo serves it.
    Console,
}

impl Site {
    /// Returns the media type and the content of a file.
    fn file(self, path: &str) -> Option<(&'static str, String)> {
        let text = String::from_utf8_lossy;
        match self {
            Site::Html(html) => (path == "/").then(|| ("text/html", html.to_owned())),
            Site::Console if path == "/" => Some((
                "text/html",
                text(console::INDEX.content).replace("<body", "<body data-demo"),
            )),
            Site::Console => {
                let mut files = console::FILES.iter().chain(console::DEMO_FILES);
                let file = files.find(|file| file.path == path)?;
                Some((media_type(path), text(file.content).into_owned()))
            }
        }
    }
}

/// Serves the page until the process ends. Returns its address. `json` receives the method and the
/// path of each other request, and returns `None` for an unknown path.
///
/// # Errors
/// Returns a description if there is no free port.
pub(super) fn serve(
    site: Site,
    json: impl Fn(&str, &str) -> Option<String> + Clone + Send + 'static,
) -> Result<SocketAddr, String> {
    let failed = |error| format!("cannot serve the page on 127.0.0.1: {error}");
    let listener = TcpListener::bind("127.0.0.1:0").map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    thread::spawn(move || {
        while let Ok((connection, _)) = listener.accept() {
            let json = json.clone();
            // An error means that the browser closed the connection.
            thread::spawn(move || respond(&connection, site, json).ok());
        }
    });
    Ok(address)
}

/// Responds to one request and closes the connection.
fn respond(
    mut connection: &TcpStream,
    site: Site,
    json: impl Fn(&str, &str) -> Option<String>,
) -> io::Result<()> {
    connection.set_read_timeout(Some(REQUEST_TIME_MAX))?;
    let mut request = String::new();
    let mut lines = BufReader::new(connection).take(REQUEST_BYTES_MAX);
    lines.read_line(&mut request)?;
    // Closing a connection with unread bytes would reset it.
    let mut header = String::new();
    while lines.read_line(&mut header)? > 2 {
        // A page of another site could reach this port through a DNS record for 127.0.0.1.
        if let Some(host) = header.to_ascii_lowercase().strip_prefix("host:")
            && !matches!(host.trim().split(':').next(), Some("127.0.0.1" | "localhost"))
        {
            return Ok(());
        }
        header.clear();
    }
    let mut words = request.split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (status, content_type, body) = match json(method, path) {
        Some(json) => ("200 OK", "application/json", json),
        None if let Some((media_type, file)) = site.file(path) => ("200 OK", media_type, file),
        None => ("404 Not Found", "text/plain", "there is only /\n".to_owned()),
    };
    let policy = match site {
        Site::Html(_) => "frame-ancestors 'none'",
        Site::Console => CONSOLE_POLICY,
    };
    write!(
        connection,
        "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n\
         Content-Security-Policy: {policy}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Waits until an open page has fetched the final state.
pub(super) async fn await_last_request(timeline: &Timeline) {
    let done = Instant::now();
    let mut has_fetched = false;
    while !has_fetched && timeline.is_watched(REQUEST_TIME_MAX) {
        has_fetched = timeline.is_watched(done.elapsed());
        // The response also needs time.
        tokio::time::sleep(REQUEST_EVERY_MAX / 2).await;
    }
}
