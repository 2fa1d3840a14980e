//! Creation of sockets in the network namespace of a container.

use std::cell::RefCell;
use std::fs::File;
use std::io;

use nix::sched::{CloneFlags, setns};
use tokio::net::TcpSocket;

thread_local! {
    static OWN_NAMESPACE: RefCell<Option<File>> = const { RefCell::new(None) };
}

/// Creates a socket in a namespace. The calling thread enters it only for that system call.
pub(super) fn socket_in(namespace: &File) -> io::Result<TcpSocket> {
    OWN_NAMESPACE.with_borrow_mut(|own| {
        let own = match own {
            Some(own) => own,
            none => none.insert(File::open("/proc/thread-self/ns/net")?),
        };
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        let socket = TcpSocket::new_v4();
        if let Err(error) = setns(own, CloneFlags::CLONE_NEWNET) {
            // The thread would send the clients of published ports into that container's networks.
            tracing::error!(%error, "cannot leave the network namespace of a container");
            std::process::abort();
        }
        socket
    })
}
