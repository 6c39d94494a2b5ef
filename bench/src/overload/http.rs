//! A minimal HTTP/1.1 client for the nodes on loopback. It parses only the status and the framing,
//! because it shares the processors with the nodes.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

use super::Result;

/// The time limit of requests that are no part of a load.
pub(super) const SETUP_TIME_MAX: Duration = Duration::from_secs(30);

pub(super) fn get(path: &str, accept: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: {accept}\r\n\r\n").into()
}

pub(super) fn post(path: &str, body: &serde_json::Value) -> Vec<u8> {
    let body = body.to_string();
    let head = "HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json";
    format!("POST {path} {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

/// Sends a request that must succeed on a new connection. Returns the body of the response.
pub(super) async fn call(node: SocketAddr, request: &[u8]) -> Result<String> {
    let attempt = async { Connection::open(node).await?.send(request).await?.into_text() };
    let result = tokio::time::timeout(SETUP_TIME_MAX, attempt).await;
    result.unwrap_or_else(|late| Err(late.into())).map_err(|error| {
        let line = request.split(|byte| *byte == b'\r').next().unwrap_or_default();
        format!("`{}` failed at {node}: {error}", line.escape_ascii()).into()
    })
}

pub(super) struct Response {
    pub(super) status: u16,
    /// Empty if the response has chunks.
    body: Vec<u8>,
}

impl Response {
    /// Returns the body if the status is 200.
    pub(super) fn into_text(self) -> Result<String> {
        let text = String::from_utf8(self.body)?;
        match self.status {
            200 => Ok(text),
            status => Err(format!("status {status}: {text}").into()),
        }
    }
}

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    line: String,
}

impl Connection {
    /// Connects from one of 256 loopback addresses, because a node limits each address.
    pub(super) async fn open(node: SocketAddr) -> Result<Connection> {
        static SOURCE: AtomicU8 = AtomicU8::new(0);
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 1, SOURCE.fetch_add(1, Ordering::Relaxed), 1], 0).into())?;
        socket.set_nodelay(true)?;
        Ok(Connection { stream: BufReader::new(socket.connect(node).await?), line: String::new() })
    }

    /// Returns false if the node has closed this idle connection.
    pub(super) fn is_open(&self) -> bool {
        let read = self.stream.get_ref().try_read(&mut [0]);
        read.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    }

    pub(super) async fn send(&mut self, request: &[u8]) -> Result<Response> {
        self.stream.write_all(request).await?;
        let status = self.read_line().await?.split(' ').nth(1).unwrap_or_default().parse()?;
        let mut body = Vec::new();
        while let Some((name, value)) = self.read_line().await?.split_once(':') {
            if name.eq_ignore_ascii_case("content-length") {
                body.resize(value.trim().parse()?, 0);
            }
        }
        self.stream.read_exact(&mut body).await?;
        Ok(Response { status, body })
    }

    /// Returns the next chunk of an endless response.
    pub(super) async fn read_chunk(&mut self) -> Result<Vec<u8>> {
        let mut chunk = vec![0; usize::from_str_radix(self.read_line().await?, 16)?];
        self.stream.read_exact(&mut chunk).await?;
        self.read_line().await?;
        if chunk.is_empty() { Err("the node ended the response".into()) } else { Ok(chunk) }
    }

    async fn read_line(&mut self) -> Result<&str> {
        self.line.clear();
        self.stream.read_line(&mut self.line).await?;
        Ok(self.line.strip_suffix("\r\n").ok_or("the node closed the connection")?)
    }
}
