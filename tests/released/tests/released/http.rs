//! A blocking client for HTTP and for single gRPC calls.

use std::error::Error;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use http::{HeaderMap, HeaderName};
use serde_json::Value;

use crate::machine::{WAIT_MAX, eventually};

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    headers: HeaderMap,
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    /// Empty for a stream that never ends.
    pub(crate) body: String,
}

impl Response {
    /// Returns the body, or null if it is not JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Client {
        Client { address, headers: HeaderMap::new() }.with("Host", "localhost")
    }

    /// Returns a client that also sends this header.
    pub(crate) fn with(&self, name: &str, value: &str) -> Client {
        let (mut client, name) = (self.clone(), name.parse::<HeaderName>());
        client.headers.insert(name.expect("a valid name"), value.parse().expect("a valid value"));
        client
    }

    pub(crate) fn of(&self, tenant: &str) -> Client {
        self.with("Onebox-Tenant", tenant)
    }

    /// Sends a request like `GET /path`. The body is JSON unless a header states another type.
    pub(crate) fn send(&self, line: &str, body: &str) -> Result<Response, String> {
        let is_grpc = self.headers.get("content-type").is_some_and(|it| it == "application/grpc");
        let response =
            if is_grpc { self.send_grpc(line, body) } else { self.send_http(line, body) };
        response.map_err(|error| format!("{line}: {error}"))
    }

    /// Sends a request, and returns the JSON of a successful response.
    pub(crate) fn try_call(&self, line: &str, body: &str) -> Result<Value, String> {
        let response = self.send(line, body)?;
        match response.status {
            200..300 => Ok(response.json()),
            status => Err(format!("{line}: status {status}, {}", response.body)),
        }
    }

    pub(crate) fn try_get(&self, path: &str) -> Result<Value, String> {
        self.try_call(&format!("GET {path}"), "")
    }

    /// Sends a request that must succeed. Repeats it while the node is unavailable, which means
    /// that the request had no effect.
    #[track_caller]
    pub(crate) fn call(&self, line: &str, body: &str) -> Value {
        let result = eventually(|| match self.try_call(line, body) {
            Err(error) if error.contains(r#""code":"UNAVAILABLE""#) => Err(error),
            result => Ok(result),
        });
        match result {
            Ok(response) => response,
            Err(error) => panic!("{error}"),
        }
    }

    /// Waits until the response to a `GET` has a value at a JSON pointer.
    #[track_caller]
    pub(crate) fn await_value(&self, path: &str, pointer: &str, expected: impl Into<Value>) {
        let expected = expected.into();
        eventually(|| match self.try_get(path)? {
            found if found.pointer(pointer) == Some(&expected) => Ok(()),
            found => Err(format!("{path} lacks {expected} at {pointer}: {found}")),
        });
    }

    /// Uses HTTP/1.0, whose responses have no chunks, and end with the connection.
    fn send_http(&self, line: &str, body: &str) -> Result<Response, Box<dyn Error>> {
        let mut head = format!("{line} HTTP/1.0\r\ncontent-length: {}\r\n", body.len());
        if !body.is_empty() && !self.headers.contains_key("content-type") {
            head.push_str("content-type: application/json\r\n");
        }
        for (name, value) in &self.headers {
            head += &format!("{name}: {}\r\n", value.to_str()?);
        }
        let mut stream = TcpStream::connect(self.address)?;
        stream.set_read_timeout(Some(WAIT_MAX))?;
        stream.write_all(format!("{head}\r\n{body}").as_bytes())?;
        let mut stream = BufReader::new(stream);
        let (first, headers) = read_head(&mut stream)?;
        let mut body = Vec::new();
        if headers.get("content-type").is_none_or(|it| it != "text/event-stream") {
            stream.read_to_end(&mut body)?;
        }
        let status = first.split(' ').nth(1).ok_or("the response has no status")?.parse()?;
        Ok(Response { status, headers, body: String::from_utf8_lossy(&body).into() })
    }

    /// Returns only the head of the response.
    fn send_grpc(&self, line: &str, body: &str) -> Result<Response, Box<dyn Error>> {
        let path = line.trim_start_matches("POST ");
        let mut request = http::Request::post(format!("http://localhost{path}")).body(())?;
        *request.headers_mut() = self.headers.clone();
        let exchange = async {
            let stream = tokio::net::TcpStream::connect(self.address).await?;
            let (mut sender, connection) = h2::client::handshake(stream).await?;
            tokio::spawn(connection);
            let (response, mut stream) = sender.send_request(request, false)?;
            stream.send_data(bytes::Bytes::from(body.to_owned()), true)?;
            let (head, _) = tokio::time::timeout(WAIT_MAX, response).await??.into_parts();
            Ok(Response {
                status: head.status.as_u16(),
                headers: head.headers,
                body: String::new(),
            })
        };
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(exchange)
    }
}

/// Reads the first line and the headers of a request or a response.
pub(crate) fn read_head(stream: &mut impl BufRead) -> Result<(String, HeaderMap), Box<dyn Error>> {
    let mut lines = stream.lines();
    let first = lines.next().ok_or("the connection has ended")??;
    let mut headers = HeaderMap::new();
    for line in lines {
        let line = line?;
        let Some((name, value)) = line.split_once(": ") else { break };
        headers.append(name.parse::<HeaderName>()?, value.parse()?);
    }
    Ok((first, headers))
}
