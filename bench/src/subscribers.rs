//! Measures the latency of writes at a fixed rate, first alone, then beside a thousand subscribers
//! at the end of the log.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use onebox_harness::http::Request;
use onebox_service::Timestamp;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::load::http1;
use crate::quantiles::Quantiles;
use crate::server::{self, TemporaryFolder};

const SUBSCRIBERS: u32 = 1_000;
const WRITES_PER_SECOND: u32 = 2_000;
const WRITERS: u32 = 100;
const DURATION: Duration = Duration::from_secs(8);
/// One of this many subscribers measures its events. The others only read them.
const MEASURING: u32 = 100;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Runs the benchmark `subscribers`.
pub(crate) fn run() -> ExitCode {
    bench().map(|()| ExitCode::SUCCESS).unwrap_or_else(|error| {
        eprintln!("subscribers: {error}");
        ExitCode::FAILURE
    })
}

fn bench() -> Result<(), Error> {
    let folder = TemporaryFolder::create_in(&std::env::temp_dir())?;
    let server = server::start(&folder.0.join("data"), 1, None)?;
    let mut connection = server::connect(&server)?;
    for tenant in (0..WRITERS).map(|number| format!("t{number}")) {
        let post = |path, body| Request::post_text(path, body).with("Onebox-Tenant", &tenant);
        let name = format!(r#"{{"name": "{tenant}"}}"#);
        connection.call(&Request::post_text("/onebox/v1/tenants", name))?;
        connection.call(&post("/v1/locations", r#"{"locations": [{"name": "Hall"}]}"#))?;
        connection.call(&post("/v1/products", r#"{"skus": ["GPU"]}"#))?;
    }
    // Writers and subscribers have their own threads, so that neither delays the other.
    let runtime = || Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let (writing, reading) = (runtime()?, runtime()?);
    println!("{WRITES_PER_SECOND} writes/s; each subscriber receives all events of one tenant");
    println!("subscribers  tenants  writes/s  write p99 ms  deliveries/s  delivery p99 ms");
    for (subscribers, tenants) in [(0, 1), (SUBSCRIBERS, WRITERS), (SUBSCRIBERS, 1)] {
        let start = Instant::now() + Duration::from_secs(2);
        let (mut writes, mut reads) = (JoinSet::new(), JoinSet::new());
        for number in 0..subscribers {
            reads.spawn_on(subscribe(server.address, number, tenants, start), reading.handle());
        }
        for number in 0..WRITERS {
            writes.spawn_on(write(server.address, number, tenants, start), writing.handle());
        }
        let (writes, write_p99) = summarize(&writing, writes)?;
        let (measured, delivery_p99) = summarize(&reading, reads)?;
        let deliveries = measured * u64::from(MEASURING);
        println!(
            "{subscribers:>11}{tenants:>9}{writes:>10}{write_p99:>14.1}{deliveries:>14}\
             {delivery_p99:>17.1}"
        );
    }
    Ok(())
}

/// Returns the number of latencies per second, and their p99 in milliseconds.
fn summarize(
    runtime: &Runtime,
    tasks: JoinSet<Result<Vec<u32>, Error>>,
) -> Result<(u64, f64), Error> {
    let results: Result<Vec<_>, _> = runtime.block_on(tasks.join_all()).into_iter().collect();
    let mut micros = results?.concat();
    let p99 = f64::from(Quantiles::of(&mut micros).p99) / 1e3;
    Ok((micros.len() as u64 / DURATION.as_secs(), p99))
}

fn post(tenant: u32, path: &str, body: &str) -> Vec<u8> {
    crate::scripts::for_tenant(http1::request("POST", path, Some(body)), &format!("t{tenant}"))
}

/// Writes at a fixed rate. A latency begins at the planned time of its request.
async fn write(
    address: SocketAddr,
    number: u32,
    tenants: u32,
    start: Instant,
) -> Result<Vec<u32>, Error> {
    let request = post(number % tenants, "/v1/locations/1/stock", r#"{"product": 2, "change": 1}"#);
    let mut stream = TcpStream::connect(address).await?;
    let step = Duration::from_secs(1) / WRITES_PER_SECOND;
    let (mut planned, mut micros) = (start + step * number, Vec::new());
    while planned.max(Instant::now()) < start + DURATION {
        tokio::time::sleep_until(planned).await;
        stream.write_all(&request).await?;
        let mut received = Vec::with_capacity(512);
        while http1::parse_response(&received)?.is_none() {
            read_more(&mut stream, &mut received).await?;
        }
        check_success(&received)?;
        micros.push(planned.elapsed().as_micros() as u32);
        planned += step * WRITERS;
    }
    Ok(micros)
}

/// Reads a stream of events. A latency begins at the log time of its event.
async fn subscribe(
    address: SocketAddr,
    number: u32,
    tenants: u32,
    start: Instant,
) -> Result<Vec<u32>, Error> {
    // A node limits the connections of each address.
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 1, 1 + (number % 16) as u8], 0).into())?;
    let mut stream = socket.connect(address).await?;
    let request = format!(
        "GET /onebox/v1/events?after=now HTTP/1.1\r\nhost: localhost\r\n\
         accept: text/event-stream\r\nonebox-tenant: t{}\r\n\r\n",
        number % tenants
    );
    stream.write_all(request.as_bytes()).await?;
    let (mut received, mut micros) = (Vec::with_capacity(128 * 1024), Vec::new());
    read_more(&mut stream, &mut received).await?;
    check_success(&received)?;
    let end = start + DURATION + Duration::from_millis(300);
    while Instant::now() < end
        && let Ok(read) = tokio::time::timeout_at(end, read_more(&mut stream, &mut received)).await
    {
        read?;
        if number.is_multiple_of(MEASURING) {
            let now = SystemTime::UNIX_EPOCH.elapsed()?.as_micros() as u64;
            let times = str::from_utf8(&received)?.split("\"time\":\"").skip(1);
            let times = times.filter_map(|rest| rest.split_once('"')?.0.parse().ok());
            let times = times.filter_map(Timestamp::to_log_time);
            micros.extend(times.map(|time| now.saturating_sub(time.0) as u32));
        }
        received.clear();
    }
    Ok(micros)
}

async fn read_more(stream: &mut TcpStream, received: &mut Vec<u8>) -> Result<(), Error> {
    match stream.read_buf(received).await? {
        0 => Err("the node has closed a connection".into()),
        _ => Ok(()),
    }
}

fn check_success(response: &[u8]) -> Result<(), Error> {
    match response.starts_with(b"HTTP/1.1 200") {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(response).into()),
    }
}
