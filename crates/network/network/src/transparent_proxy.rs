//! A port of 127.0.0.1 that yields to other programs.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use packet_filter::{TransparentProxy, TransparentProxyTable};
use socket2::{Domain, Socket, Type};

use crate::Error;

const BACKLOG: i32 = 1024;

pub(crate) fn listen_on_unused_port(table: &TransparentProxyTable, port: u16) -> Result<TcpListener, Error> {
    let listener = open_listener().map_err(Error::kernel("open a listener with IP_TRANSPARENT"))?;
    let address = listener.local_addr().map_err(Error::kernel("read the address of a listener"))?;
    table.replace(TransparentProxy { port, listener_port: address.port() })?;
    Ok(listener)
}

/// Listens on a free port.
fn open_listener() -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_ip_transparent_v4(true)?;
    // Accepted connections occupy the port that clients connect to. Without this option, no program could bind it.
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}
