//! Carries the bytes of requests and responses over TCP or gRPC. Sending never blocks receiving.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::net::SocketAddr;

use bytes::{Buf, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::Result;
use super::protocol::Protocol;

const WINDOW_BYTES: u32 = 8 << 20;
const READ_BYTES: usize = 64 << 10;

pub(super) enum Transport {
    Tcp { socket: TcpStream, unsent: BytesMut },
    Stream { requests: SendStream<Bytes>, responses: Responses },
    Unary { client: SendRequest<Bytes>, responses: Responses },
}

/// The bodies of gRPC responses, in the order of their requests.
#[derive(Default)]
pub(super) struct Responses {
    waiting: VecDeque<ResponseFuture>,
    current: Option<RecvStream>,
}

impl Transport {
    pub(super) async fn connect(address: SocketAddr, protocol: Protocol) -> Result<Transport> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let mut responses = Responses::default();
        Ok(match protocol {
            Protocol::Json | Protocol::JsonRead | Protocol::Postgres | Protocol::Redis => {
                Transport::Tcp { socket, unsent: BytesMut::new() }
            }
            Protocol::GrpcBatch => Transport::Unary { client: http2(socket).await?, responses },
            Protocol::GrpcStream => {
                let requests = responses.call(&http2(socket).await?, "onebox.v1.Calls/Stream")?;
                Transport::Stream { requests, responses }
            }
        })
    }

    /// Queues `count` requests of equal size.
    pub(super) fn send(&mut self, bytes: &[u8], count: u64) -> Result {
        match self {
            Transport::Tcp { socket, unsent } => {
                unsent.extend_from_slice(bytes);
                match socket.try_write(unsent) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    written => unsent.advance(written?),
                }
            }
            Transport::Stream { requests, .. } => {
                requests.send_data(Bytes::copy_from_slice(bytes), false)?;
            }
            Transport::Unary { client, responses } => {
                for request in bytes.chunks(bytes.len() / count as usize) {
                    let mut body = responses.call(client, "ledger.v1.Ledger/TransferBatch")?;
                    body.send_data(Bytes::copy_from_slice(request), true)?;
                }
            }
        }
        Ok(())
    }

    /// Appends received bytes to `input`. Cancelling the future loses no bytes.
    pub(super) async fn receive(&mut self, input: &mut BytesMut) -> Result {
        match self {
            Transport::Tcp { socket, unsent } => loop {
                input.reserve(READ_BYTES);
                let (mut reader, mut writer) = socket.split();
                tokio::select! {
                    written = writer.write_buf(unsent), if !unsent.is_empty() => { written?; }
                    read = reader.read_buf(input) => return match read? {
                        0 => Err("the server closed the connection".into()),
                        _ => Ok(()),
                    },
                }
            },
            Transport::Stream { responses, .. } | Transport::Unary { responses, .. } => {
                responses.receive(input).await
            }
        }
    }
}

impl Responses {
    fn call(&mut self, client: &SendRequest<Bytes>, method: &str) -> Result<SendStream<Bytes>> {
        let request = http::Request::post(format!("http://localhost/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (response, body) = client.clone().send_request(request, false)?;
        self.waiting.push_back(response);
        Ok(body)
    }

    async fn receive(&mut self, input: &mut BytesMut) -> Result {
        loop {
            if let Some(body) = &mut self.current {
                if let Some(data) = body.data().await.transpose()? {
                    input.extend_from_slice(&data);
                    return Ok(body.flow_control().release_capacity(data.len())?);
                }
                check_status(&body.trailers().await?.unwrap_or_default())?;
                self.current = None;
            }
            let response = self.waiting.front_mut().ok_or("the server ended the stream")?.await?;
            self.waiting.pop_front();
            check_status(response.headers())?;
            self.current = Some(response.into_body());
        }
    }
}

fn check_status(headers: &http::HeaderMap) -> Result {
    match headers.get("grpc-status") {
        Some(status) if status != "0" => Err(format!("a gRPC call failed: {headers:?}").into()),
        _ => Ok(()),
    }
}

async fn http2(socket: TcpStream) -> Result<SendRequest<Bytes>> {
    let (client, connection) = h2::client::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .handshake(socket)
        .await?;
    tokio::spawn(connection);
    Ok(client.ready().await?)
}
