//! An HTTP/1.1 client on a plain socket, with one persistent connection and one request at a time.
//!
//! It follows RFC 9112 and shares no code with the server. An incomplete response is an error.
//! Only tests and benchmarks use it. The product uses `onebox_node::outgoing_http`.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::retry;

/// The socket timeout, which is longer than any response takes.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(90);

/// An HTTP request. It can be sent several times.
#[derive(Clone)]
pub struct Request {
    /// The verb.
    pub method: &'static str,
    /// The path, with the query.
    pub path: String,
    /// The headers besides `Host` and `Content-Length`.
    pub headers: Vec<(&'static str, String)>,
    /// The body, if there is one.
    pub body: Option<Vec<u8>>,
}

impl Request {
    /// Creates a `GET` request.
    pub fn get(path: impl Into<String>) -> Request {
        Request { method: "GET", path: path.into(), headers: Vec::new(), body: None }
    }

    /// Creates a `POST` request with JSON.
    pub fn post(path: impl Into<String>, body: &Value) -> Request {
        Request::post_text(path, body.to_string())
    }

    /// Creates a request whose body may be invalid JSON.
    pub fn post_text(path: impl Into<String>, body: impl Into<Vec<u8>>) -> Request {
        let headers = vec![("Content-Type", "application/json".to_owned())];
        Request { method: "POST", path: path.into(), headers, body: Some(body.into()) }
    }

    /// Adds a header.
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Request {
        self.headers.push((name, value.into()));
        self
    }

    /// Adds an idempotency key.
    pub fn keyed(self, key: impl Into<String>) -> Request {
        self.with("Idempotency-Key", key)
    }
}

/// Formats the start of the request, for error messages.
impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let body: String = String::from_utf8_lossy(self.body.as_deref().unwrap_or_default())
            .chars()
            .take(300)
            .collect();
        write!(f, "{} {} {:?} {body}", self.method, self.path, self.headers)
    }
}

/// A complete HTTP response.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// The keys are in lower case.
    headers: BTreeMap<String, String>,
    /// The whole body.
    pub body: Vec<u8>,
}

impl Reply {
    /// Returns a header by its name in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Returns the body. Panics if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    /// Returns the error code of the response, or an empty string for a success.
    pub fn code(&self) -> String {
        if self.status < 400 {
            return String::new();
        }
        serde_json::from_slice::<Value>(&self.body)
            .map_or_else(|_| String::new(), |body| text(&body["code"]).to_owned())
    }

    /// Returns true if this is the stored response of an earlier attempt.
    pub fn repeated(&self) -> bool {
        self.header("onebox-repeated") == Some("true")
    }
}

impl std::fmt::Display for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {:?}\n{}", self.status, self.headers, String::from_utf8_lossy(&self.body))
    }
}

/// A persistent connection.
pub struct Connection {
    stream: BufReader<TcpStream>,
    address: SocketAddr,
}

impl Connection {
    /// Opens a connection.
    pub fn open(address: SocketAddr) -> io::Result<Connection> {
        Connection::open_within(address, SOCKET_TIMEOUT)
    }

    /// Opens a connection with a socket timeout.
    pub fn open_within(address: SocketAddr, timeout: Duration) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Connection { stream: BufReader::new(stream), address })
    }

    /// Sends a request and waits for the response.
    pub fn send(&mut self, request: &Request) -> io::Result<Reply> {
        self.write(request)?;
        self.read()
    }

    /// Sends a request. Returns the JSON of a successful response, or else a description.
    pub fn call(&mut self, request: &Request) -> Result<Value, String> {
        let failed = |why: String| format!("{} {}: {why}", request.method, request.path);
        let reply = self.send(request).map_err(|error| failed(format!("no response: {error}")))?;
        let json = serde_json::from_slice(&reply.body).ok().filter(|_| reply.status < 300);
        json.ok_or_else(|| failed(reply.to_string()))
    }

    /// Sends a request and panics if there is no response.
    pub fn request(&mut self, request: &Request) -> Reply {
        self.send(request).unwrap_or_else(|error| {
            panic!("{} {}: no response: {error}", request.method, request.path)
        })
    }

    /// Sends a request that must succeed, and returns the JSON of the response.
    pub fn succeed(&mut self, request: &Request) -> Value {
        self.call(request).unwrap_or_else(|why| panic!("{why}"))
    }

    fn write(&mut self, request: &Request) -> io::Result<()> {
        let mut bytes =
            format!("{} {} HTTP/1.1\r\nHost: {}\r\n", request.method, request.path, self.address)
                .into_bytes();
        for (name, value) in &request.headers {
            bytes.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
        }
        if let Some(body) = &request.body {
            bytes.extend_from_slice(format!("Content-Length: {}\r\n", body.len()).as_bytes());
        }
        bytes.extend_from_slice(b"\r\n");
        bytes.extend_from_slice(request.body.as_deref().unwrap_or_default());
        self.stream.get_mut().write_all(&bytes)
    }

    fn read(&mut self) -> io::Result<Reply> {
        let line = self.line()?;
        let status = line.strip_prefix("HTTP/1.1 ").and_then(|rest| rest.get(..3)?.parse().ok());
        let status = status.ok_or_else(|| malformed(&format!("status line {line:?}")))?;
        let mut headers = BTreeMap::new();
        loop {
            let line = self.line()?;
            if line.is_empty() {
                break;
            }
            let (name, value) =
                line.split_once(':').ok_or_else(|| malformed(&format!("header {line:?}")))?;
            // Several lines with one name are one list.
            headers
                .entry(name.to_ascii_lowercase())
                .and_modify(|list: &mut String| list.extend([", ", value.trim()]))
                .or_insert_with(|| value.trim().to_owned());
        }
        let length = headers.get("content-length").and_then(|text: &String| text.parse().ok());
        let length = if matches!(status, 204 | 304) { Some(0) } else { length };
        let length = length.ok_or_else(|| malformed("a response without a content-length"))?;
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        Ok(Reply { status, headers, body })
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        let whole = line.strip_suffix("\r\n");
        whole
            .map(str::to_owned)
            .ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "the connection ended"))
    }
}

/// Returns true if `/health/ready` returns 200.
pub fn is_ready(node: SocketAddr) -> bool {
    let reply = Connection::open(node).and_then(|mut it| it.send(&Request::get("/health/ready")));
    reply.is_ok_and(|reply| reply.status == 200)
}

/// A client that sends a request to one node after the other, until a status is below 500.
pub struct RetryingClient {
    /// The first node receives the next attempt.
    nodes: Vec<SocketAddr>,
    attempt_time_max: Duration,
    connection: Option<Connection>,
}

/// The result of a request with its retries.
pub struct FinalReply {
    /// The response, or the reason why there is none.
    pub reply: Result<Reply, String>,
    /// The number of attempts.
    pub attempts: u32,
    /// The reason why the first attempt failed.
    pub why: Option<String>,
}

impl RetryingClient {
    /// Creates a client that begins with the node at the position `first`, modulo their number.
    pub fn new(nodes: &[SocketAddr], first: usize, attempt_time_max: Duration) -> RetryingClient {
        let (before, after) = nodes.split_at(first % nodes.len());
        RetryingClient { nodes: [after, before].concat(), attempt_time_max, connection: None }
    }

    /// Sends a request until a node answers it, or until the time limit.
    pub fn send(&mut self, request: &Request, limit: Duration) -> FinalReply {
        let (mut attempts, mut why) = (0, None);
        let reply = retry(limit, || {
            attempts += 1;
            self.attempt(request).inspect_err(|error| {
                why.get_or_insert_with(|| error.to_string());
                self.nodes.rotate_left(1);
            })
        });
        let reply = reply.map_err(|error| {
            format!("no response in {limit:?} and {attempts} attempts; the last error: {error}")
        });
        FinalReply { reply, attempts, why }
    }

    fn attempt(&mut self, request: &Request) -> io::Result<Reply> {
        let open = || Connection::open_within(self.nodes[0], self.attempt_time_max);
        let mut connection = self.connection.take().map_or_else(open, Ok)?;
        let reply = connection.send(request)?;
        if reply.status >= 500 {
            return Err(io::Error::other(reply.to_string()));
        }
        self.connection = Some(connection);
        Ok(reply)
    }
}

/// Returns the string in a JSON value, or an empty string if it has another type.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a 64-bit number, which proto3 JSON encodes as a string and omits if it is 0.
pub fn number(value: &Value) -> i64 {
    match value {
        Value::Null => 0,
        value => {
            text(value).parse().unwrap_or_else(|_| panic!("{value} is not a number in quotes"))
        }
    }
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the server sent {what}"))
}
