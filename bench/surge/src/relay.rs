//! Delays the bytes between nodes. Each node announces the address of its relay as its own.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// The links between three nodes.
#[derive(Default)]
pub(crate) struct Links {
    pub(crate) processes: [AtomicU32; 3],
    /// The round trip in microseconds between the two other nodes than that of the position.
    round_trips: [AtomicU64; 3],
}

impl Links {
    pub(crate) fn set_round_trip(&self, one: usize, other: usize, time: Duration) {
        self.round_trips[3 - one - other].store(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// Relays the connections to a node, until the links are dropped.
    pub(crate) fn relay(
        self: &Arc<Self>,
        node: usize,
        target: SocketAddr,
    ) -> io::Result<SocketAddr> {
        let (listener, links) = (TcpListener::bind("127.0.0.1:0")?, Arc::downgrade(self));
        let address = listener.local_addr()?;
        thread::spawn(move || {
            for near in listener.incoming().flatten().take_while(|_| links.strong_count() > 0) {
                // A stopped node closes the connection.
                let _ = forward(&links, near, node, target);
            }
        });
        Ok(address)
    }

    /// Returns the node that has opened a connection, or `None` for a verb.
    fn sender(&self, port: u16) -> Option<usize> {
        let (table, port) = (fs::read_to_string("/proc/net/tcp").ok()?, format!(":{port:04X}"));
        let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
        let own = rows.filter(|row| row.len() > 9 && row[1].ends_with(&port));
        let sockets = Vec::from_iter(own.map(|row| format!("socket:[{}]", row[9])));
        self.processes.iter().position(|process| {
            let files = fs::read_dir(format!("/proc/{}/fd", process.load(Ordering::Relaxed)));
            let mut targets =
                files.into_iter().flatten().flatten().flat_map(|it| fs::read_link(it.path()));
            targets.any(|target| sockets.iter().any(|it| target.as_os_str() == it.as_str()))
        })
    }
}

fn forward(
    links: &Weak<Links>,
    near: TcpStream,
    node: usize,
    target: SocketAddr,
) -> io::Result<()> {
    let (far, port) = (TcpStream::connect(target)?, near.peer_addr()?.port());
    let sender = links.upgrade().and_then(|it| it.sender(port)).filter(|it| *it != node);
    for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
        let links = Weak::clone(links);
        to.set_nodelay(true)?;
        copy_late(from, to, move || {
            let link = sender.zip(links.upgrade());
            let micros = link
                .map_or(0, |(it, links)| links.round_trips[3 - it - node].load(Ordering::Relaxed));
            Duration::from_micros(micros / 2)
        });
    }
    Ok(())
}

fn copy_late(
    mut from: TcpStream,
    mut to: TcpStream,
    delay: impl Fn() -> Duration + Send + 'static,
) {
    let (sender, chunks) = mpsc::sync_channel(4_096);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 18];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now() + delay(), buffer[..count].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        let _ = chunks.into_iter().try_for_each(|(due, bytes)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        to.shutdown(Shutdown::Both)
    });
}
