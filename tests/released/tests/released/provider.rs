//! The endpoint of the outside calls. It accepts each request, and stops with its test.

use std::error::Error;
use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use http::HeaderMap;

use crate::http::{Client, read_head};
use crate::machine::{Machine, WAIT_MAX, eventually};
use crate::payments::run_at;

#[derive(Clone)]
pub(crate) struct Request {
    /// The method, the path and the body.
    pub(crate) text: String,
    /// The idempotency key.
    pub(crate) key: String,
    pub(crate) headers: HeaderMap,
}

pub(crate) struct Provider {
    pub(crate) address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Provider {
    pub(crate) fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        listener.set_nonblocking(true).expect("the socket is open");
        let address = listener.local_addr().expect("the socket is open");
        let provider = Provider { address, requests: Arc::default() };
        let requests = Arc::downgrade(&provider.requests);
        thread::spawn(move || {
            while let Some(requests) = requests.upgrade() {
                match listener.accept() {
                    // A node can open a connection without sending a request.
                    Ok((stream, _)) => {
                        drop(thread::spawn(move || respond(&stream, &requests).ok()))
                    }
                    Err(_) => thread::sleep(Duration::from_millis(10)),
                }
            }
        });
        provider
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().expect("no thread has panicked").clone()
    }
}

fn respond(mut stream: &TcpStream, requests: &Mutex<Vec<Request>>) -> Result<(), Box<dyn Error>> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(WAIT_MAX))?;
    let mut reader = BufReader::new(stream);
    let (line, headers) = read_head(&mut reader)?;
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let mut text = line.replace("HTTP/1.1", "");
    reader.take(header("content-length").unwrap_or("0").parse()?).read_to_string(&mut text)?;
    let key = header("idempotency-key").unwrap_or("no key").to_owned();
    let request = Request { text: text.trim_end().to_owned(), key, headers };
    requests.lock().expect("no thread has panicked").push(request);
    let body = if line.starts_with("GET") { r#"[{"id": "h_1"}]"# } else { r#"{"id": "ch_1"}"# };
    let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close";
    Ok(write!(stream, "{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len())?)
}

/// Waits until a restored node has parked all calls of each tenant except so many reads, and ends them
/// as an operator.
pub(crate) fn give_up_calls(machine: &Machine, client: &Client, tenants: [&str; 2], reads: usize) {
    for tenant in tenants {
        eventually(|| {
            let list = client.of(tenant).try_get("/onebox/v1/admin/outside-calls")?;
            let calls = list["calls"].as_array().expect("the response has a list");
            let parked = calls.iter().filter(|it| it["isParked"] == true).count();
            let are_parked = parked > 0 && parked + reads == calls.len();
            are_parked.then_some(()).ok_or_else(|| format!("a call is not parked: {list}"))
        });
        run_at(machine, client, &format!("outside-calls give-up provider --all --tenant {tenant}"));
    }
}
