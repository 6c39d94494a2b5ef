//! Keeps a port from other tests while its server starts or is down.

use std::net::Ipv4Addr;

use tokio::net::TcpSocket;

/// Reserves a free port. A node can listen on the port, but Linux assigns it to no other socket.
///
/// The socket must not listen. A process that another test starts has a copy of every socket until
/// its `exec`. A listening copy would accept a connection that is meant for a node, and reset it.
pub fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().expect("a socket can be created");
    socket.set_reuseaddr(true).expect("the option exists");
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a port is free");
    socket
}
