//! Encodes requests and checks responses for each system. Only a success counts as a response.

use std::io::Write;

use prost::Message;

use super::Result;
use super::http1;
use super::workload::Transfer;

/// The size of a `TransferRequest` in protobuf.
const TRANSFER_BYTES: u8 = 35;
/// The ids of the types `text` and `bigint` in PostgreSQL.
const TEXT: u32 = 25;
const BIGINT: u32 = 20;

#[derive(Debug, Clone, Copy)]
pub(super) enum Protocol {
    /// `Transfer` over HTTP/1.1.
    Json,
    /// `GetBalances` of the payer over HTTP/1.1.
    JsonRead,
    /// `Transfer` on a gRPC call stream.
    GrpcStream,
    /// `TransferBatch` as a unary gRPC call.
    GrpcBatch,
    /// A prepared statement with binary parameters. Each request is a transaction.
    Postgres,
    Redis,
}

/// The fields of `onebox.v1.StreamResponse` that report a failure.
#[derive(Message)]
struct StreamStatus {
    #[prost(int32, tag = "2")]
    code: i32,
    #[prost(string, tag = "3")]
    message: String,
}

impl Protocol {
    /// Returns the requests that prepare a new connection.
    pub(super) fn handshake(self, batch: u64) -> Vec<Vec<u8>> {
        let Protocol::Postgres = self else { return Vec::new() };
        let (mut startup, mut parse) = (Vec::new(), b"P".to_vec());
        sized(&mut startup, 4, |out| out.extend(b"\0\x03\0\0user\0postgres\0\0"));
        let function = if batch == 1 { "transfer" } else { "transfer_batch" };
        let statement = format!("t\0SELECT {function}($1, $2, $3, $4)\0\0\0");
        sized(&mut parse, 4, |out| out.extend(statement.bytes()));
        parse.extend(b"S\0\0\0\x04");
        vec![startup, parse]
    }

    /// Appends one request to `out`.
    pub(super) fn encode(self, transfers: &[Transfer], out: &mut Vec<u8>) {
        let first = &transfers[0];
        match self {
            Protocol::Json => json(first, out),
            Protocol::JsonRead => {
                out.extend(b"POST /v1/balances HTTP/1.1\r\nhost: localhost\r\n");
                out.extend(b"content-type: application/json\r\ncontent-length: 25\r\n\r\n");
                put(out, [br#"{"accounts":[""#, &first.payer, br#""]}"#]);
            }
            Protocol::GrpcStream => grpc(out, |out| {
                out.extend(b"\x0a\x08Transfer\x12");
                protobuf(first, out);
            }),
            Protocol::GrpcBatch => grpc(out, |out| {
                for transfer in transfers {
                    out.push(0x0a);
                    protobuf(transfer, out);
                }
            }),
            Protocol::Postgres => postgres(transfers, out),
            Protocol::Redis => redis(transfers, out),
        }
    }

    /// Returns the size of the first response in `input`, or `None` if it is incomplete.
    pub(super) fn decode(self, input: &[u8], batch: u64) -> Result<Option<usize>> {
        let response = match self {
            Protocol::Json | Protocol::JsonRead => {
                http1::parse_response(input)?.map(|(status, body)| (body.end, status == 200))
            }
            Protocol::GrpcStream => match frame(input, 0) {
                None => None,
                Some(body) => match StreamStatus::decode(body)? {
                    StreamStatus { code: 0, .. } => Some((5 + body.len(), true)),
                    status => return Err(format!("a request failed: {status:?}").into()),
                },
            },
            // The result of a successful transfer is empty, and takes two bytes.
            Protocol::GrpcBatch => {
                frame(input, 0).map(|body| (5 + body.len(), body.len() as u64 == 2 * batch))
            }
            Protocol::Postgres => postgres_response(input),
            Protocol::Redis => {
                let end = input.iter().position(|&byte| byte == b'\n');
                end.map(|end| (end + 1, input.starts_with(b":0\r")))
            }
        };
        if let Some((size, false)) = response {
            let text = String::from_utf8_lossy(&input[..size]);
            let words: Vec<_> = text.split(char::is_control).filter(|w| !w.is_empty()).collect();
            return Err(format!("a request failed: {:.600}", words.join(" ")).into());
        }
        Ok(response.map(|(size, _)| size))
    }
}

fn json(transfer: &Transfer, out: &mut Vec<u8>) {
    out.extend(b"POST /v1/transfers HTTP/1.1\r\nhost: localhost\r\n");
    out.extend(b"content-type: application/json\r\ncontent-length: 66\r\n\r\n");
    put(out, [br#"{"id":""#, &transfer.id, br#"","from":""#, &transfer.payer, br#"","to":""#]);
    put(out, [&transfer.payee, br#"","amount":"#, &transfer.amount_digits(), b"}"]);
}

fn grpc(out: &mut Vec<u8>, message: impl FnOnce(&mut Vec<u8>)) {
    out.push(0);
    sized(out, 0, message);
}

/// Appends a `TransferRequest` after its length.
fn protobuf(transfer: &Transfer, out: &mut Vec<u8>) {
    put(out, [&[TRANSFER_BYTES, 0x0a, 11], &transfer.id, &[0x12, 8], &transfer.payer]);
    put(out, [&[0x1a, 8], &transfer.payee, &[0x20, transfer.amount]]);
}

fn redis(transfers: &[Transfer], out: &mut Vec<u8>) {
    write!(out, "*{}\r\n", 3 + 4 * transfers.len()).expect("a vector accepts all bytes");
    out.extend(b"$5\r\nFCALL\r\n$8\r\ntransfer\r\n$1\r\n0\r\n");
    for transfer in transfers {
        put(out, [b"$11\r\n", &transfer.id, b"\r\n$8\r\n", &transfer.payer, b"\r\n$8\r\n"]);
        put(out, [&transfer.payee, b"\r\n$2\r\n", &transfer.amount_digits(), b"\r\n"]);
    }
}

/// Appends the messages Bind, Execute and Sync.
fn postgres(transfers: &[Transfer], out: &mut Vec<u8>) {
    out.push(b'B');
    sized(out, 4, |out| {
        // The unnamed portal, the statement `t`, the binary format, four parameters.
        out.extend(b"\0t\0\0\x01\0\x01\0\x04");
        parameter(out, TEXT, transfers, |transfer| transfer.id);
        parameter(out, TEXT, transfers, |transfer| transfer.payer);
        parameter(out, TEXT, transfers, |transfer| transfer.payee);
        parameter(out, BIGINT, transfers, |transfer| i64::from(transfer.amount).to_be_bytes());
        out.extend(b"\0\x01\0\x01");
    });
    out.extend(b"E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04");
}

/// Appends a field of a single transfer as a value, or that of a batch as an array.
fn parameter<const N: usize>(
    out: &mut Vec<u8>,
    type_id: u32,
    transfers: &[Transfer],
    field: impl Fn(&Transfer) -> [u8; N],
) {
    sized(out, 0, |out| {
        if let [transfer] = transfers {
            return out.extend(field(transfer));
        }
        // One dimension, no nulls, the type, the length, the first index.
        out.extend([1, 0, type_id, transfers.len() as u32, 1].map(u32::to_be_bytes).as_flattened());
        for transfer in transfers {
            sized(out, 0, |out| out.extend(field(transfer)));
        }
    });
}

/// Finds ErrorResponse, or ReadyForQuery, which follows the commit.
fn postgres_response(input: &[u8]) -> Option<(usize, bool)> {
    let mut size = 0;
    loop {
        let kind = *input.get(size)?;
        size += 5 + frame(&input[size..], 4)?.len();
        if matches!(kind, b'Z' | b'E') {
            return Some((size, kind == b'Z'));
        }
    }
}

/// Returns the body that follows one byte and a length. The length includes `extra` other bytes.
fn frame(input: &[u8], extra: usize) -> Option<&[u8]> {
    let [_, length @ ..] = *input.first_chunk::<5>()?;
    input.get(5..5 + u32::from_be_bytes(length) as usize - extra)
}

/// Appends a length and a body. The length includes `extra` other bytes.
fn sized(out: &mut Vec<u8>, extra: usize, body: impl FnOnce(&mut Vec<u8>)) {
    out.extend([0; 4]);
    let start = out.len();
    body(out);
    let length = (out.len() - start + extra) as u32;
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
}

fn put<const N: usize>(out: &mut Vec<u8>, parts: [&[u8]; N]) {
    for part in parts {
        out.extend_from_slice(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(protocol: Protocol, success: &[u8], failure: &[u8]) {
        for size in 0..success.len() {
            assert_eq!(protocol.decode(&success[..size], 1).unwrap(), None);
        }
        assert_eq!(protocol.decode(&[success, failure].concat(), 1).unwrap(), Some(success.len()));
        assert!(protocol.decode(failure, 1).is_err());
    }

    #[test]
    fn only_complete_successes_count() {
        let http = |status| format!("HTTP/1.1 {status} X\r\ncontent-length: 2\r\n\r\n{{}}");
        check(Protocol::Json, http(200).as_bytes(), http(429).as_bytes());
        check(Protocol::GrpcStream, b"\0\0\0\0\x02\x0a\0", b"\0\0\0\0\x02\x10\x08");
        check(Protocol::GrpcBatch, b"\0\0\0\0\x02\x0a\0", b"\0\0\0\0\x05\x0a\x03\x0a\x01x");
        check(Protocol::Postgres, b"2\0\0\0\x04Z\0\0\0\x05I", b"E\0\0\0\x05\0Z\0\0\0\x05I");
        check(Protocol::Redis, b":0\r\n", b":1\r\n");
    }
}
