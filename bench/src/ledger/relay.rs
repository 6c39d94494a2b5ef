//! A TCP relay that delays the bytes between nodes. It does not limit their bandwidth.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use super::Result;

const CHUNK_BYTES: usize = 256 << 10;
const CHUNKS_MAX: usize = 1 << 16;

type Delay = Arc<OnceLock<Duration>>;

pub(super) struct Relay {
    runtime: Runtime,
    delay: Delay,
}

impl Relay {
    pub(super) fn new() -> Result<Relay> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        Ok(Relay { runtime, delay: Delay::default() })
    }

    /// Delays all further bytes in each direction.
    pub(super) fn begin_delay(&self, delay: Duration) {
        self.delay.set(delay).expect("the delay begins once");
    }

    /// Returns a new address that leads to `target`.
    pub(super) fn forward(&self, target: SocketAddr) -> Result<SocketAddr> {
        let listener = self.runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let (address, delay) = (listener.local_addr()?, self.delay.clone());
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let Ok(server) = TcpStream::connect(target).await else { continue };
                let (client, server) = (client.into_split(), server.into_split());
                tokio::spawn(copy(client.0, server.1, delay.clone()));
                tokio::spawn(copy(server.0, client.1, delay.clone()));
            }
        });
        Ok(address)
    }
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Delay) -> Result {
    to.as_ref().set_nodelay(true)?;
    let (sender, mut chunks) = tokio::sync::mpsc::channel(CHUNKS_MAX);
    tokio::spawn(async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(size @ 1..) = from.read(&mut buffer).await {
            let due = Instant::now() + delay.get().copied().unwrap_or_default();
            if sender.send((due, buffer[..size].to_vec())).await.is_err() {
                break;
            }
        }
    });
    while let Some((due, chunk)) = chunks.recv().await {
        if due > Instant::now() {
            tokio::time::sleep_until(due.into()).await;
        }
        to.write_all(&chunk).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net;

    use super::*;

    #[test]
    fn both_directions_are_delayed() -> Result {
        let (relay, listener) = (Relay::new()?, net::TcpListener::bind("127.0.0.1:0")?);
        let client = net::TcpStream::connect(relay.forward(listener.local_addr()?)?)?;
        let (server, delay) = (listener.accept()?.0, Duration::from_millis(30));
        relay.begin_delay(delay);
        for (mut from, mut to) in [(&client, &server), (&server, &client)] {
            let (start, mut received) = (Instant::now(), [0; 2]);
            from.write_all(b"ab")?;
            to.read_exact(&mut received)?;
            assert_eq!(&received, b"ab");
            assert!(start.elapsed() >= delay);
        }
        Ok(())
    }
}
