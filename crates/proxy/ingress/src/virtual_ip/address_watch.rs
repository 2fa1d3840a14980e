//! Ends the connections of a container that was removed, or disconnected from its network.
//!
//! Their sockets are in its namespace and get no more packets, so that they would keep their permits until TCP gives up.
//! The end of the container's listener is no sign of this: connections outlive it when the daemon restarts.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::{ClientContainer, namespace};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

thread_local! {
    /// By container and address. A sender is dropped when its address is removed, or has no more connections.
    static WATCHES: RefCell<BTreeMap<(u64, IpAddr), watch::Sender<()>>> = RefCell::default();
}

/// A watch over the address from which a container has connected.
#[derive(Debug, Clone)]
pub(crate) struct AddressWatch(watch::Receiver<()>);

impl AddressWatch {
    pub(super) fn start(container: &ClientContainer, address: IpAddr) -> AddressWatch {
        let key = (container.id, address);
        let start = || {
            tokio::spawn(check_periodically(key, container.namespace.clone()));
            watch::Sender::new(())
        };
        AddressWatch(WATCHES.with_borrow_mut(|watches| watches.entry(key).or_insert_with(start).subscribe()))
    }
}

/// Spawns the task of a connection, which is cancelled when the watched address is removed.
pub(crate) fn spawn_watched(watch: Option<AddressWatch>, task: impl Future<Output = ()> + Send + 'static) {
    let Some(AddressWatch(mut watch)) = watch else { return drop(tokio::spawn(task)) };
    let task = Box::pin(task);
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = task => {}
            _ = watch.changed() => {}
        }
    });
}

async fn check_periodically(key @ (_, address): (u64, IpAddr), namespace: Arc<File>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if WATCHES.with_borrow(|watches| watches[&key].is_closed()) || is_removed(address, &namespace) {
            return drop(WATCHES.with_borrow_mut(|watches| watches.remove(&key)));
        }
    }
}

fn is_removed(address: IpAddr, namespace: &File) -> bool {
    let bound = namespace::socket_in(namespace).and_then(|socket| socket.bind(SocketAddr::new(address, 0)));
    bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}
