//! The set of published ports: computes the difference to a new table, and opens and closes listeners in the calling
//! thread.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::sync::mpsc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use load_balancer::BackendRegistry;
use tokio::sync::mpsc::UnboundedSender;

use crate::listen::{Listener, are_bound_to, listen};
use crate::port::{Port, PortConfig, PortKey};
use crate::takeover::{StartRedirect, Takeover, TakeoverError};
use crate::worker::Command;
use crate::{
    AppProtocol, EndpointDelta, ListenError, ListeningSockets, PortCounters, PublishedPort, Transport, table,
};

/// The limit for waiting until listeners are closed. Workers do so between two events of their loop; one that hangs
/// must not block the caller.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The published ports of the last table.
#[derive(Debug)]
pub(crate) struct Ports {
    workers: Vec<UnboundedSender<Command>>,
    pub(crate) registry: Arc<BackendRegistry>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<PortKey, Open>,
    /// The listening sockets of a former process, until the first table is applied.
    inherited: BTreeMap<PortKey, Vec<Listener>>,
    /// Ports that could not be opened yet, with their configuration and the last error.
    waiting: BTreeMap<PortKey, (PortConfig, io::Error)>,
}

#[derive(Debug)]
struct Open {
    port: Arc<Port>,
    host_ips: BTreeSet<IpAddr>,
    /// Duplicates of the listening sockets, to hand them over to another process. None while the port is only redirected.
    sockets: Vec<OwnedFd>,
    takeover: Option<Takeover>,
}

impl Ports {
    pub(crate) fn new(workers: Vec<UnboundedSender<Command>>, listening: Vec<ListeningSockets>) -> Ports {
        let mut inherited = BTreeMap::<PortKey, Vec<Listener>>::new();
        for ListeningSockets { port, transport, sockets } in listening {
            let listeners = sockets.into_iter().map(|socket| Listener::of(transport, socket));
            inherited.entry((port, transport)).or_default().extend(listeners);
        }
        Ports {
            workers,
            registry: Arc::default(),
            state: Mutex::new(State { inherited, ..State::default() }),
        }
    }

    /// Makes the open ports equal to those of the table, as far as possible.
    pub(crate) fn apply(&self, ports: BTreeMap<u16, PublishedPort>) -> Vec<ListenError> {
        let state = self.state();
        let previous = state.open.keys().chain(state.waiting.keys()).copied().collect();
        drop(state);
        let problems = self.change(previous, ports);
        self.state().inherited.clear();
        self.registry.prune();
        problems
    }

    /// Replaces the `previous` ports, and leaves all others as they are.
    pub(crate) fn change(
        &self,
        previous: Vec<PortKey>,
        ports: BTreeMap<u16, PublishedPort>,
    ) -> Vec<ListenError> {
        let desired: BTreeMap<PortKey, PortConfig> = ports
            .into_iter()
            .flat_map(|(number, published)| PortConfig::of(number, published, &self.registry.services))
            .collect();
        let mut state = self.state();
        let mut removed = BTreeMap::<PortKey, Open>::new();
        for key in previous {
            state.waiting.remove(&key);
            if state.open.get(&key).map(|open| &open.host_ips)
                != desired.get(&key).map(|config| &config.host_ips)
            {
                removed.extend(state.open.remove_entry(&key));
            }
        }
        for open in removed.values_mut() {
            open.takeover = None;
            open.port.end();
        }
        self.close(removed.keys());
        drop(removed);
        for (key, config) in desired {
            match state.open.get(&key) {
                Some(open) => open.port.replace(config),
                None => self.open(&mut state, key, config),
            }
        }
        self.trim();
        problems(&state)
    }

    /// Adds and removes backends of ports.
    pub(crate) fn apply_deltas(&self, deltas: &[EndpointDelta]) -> Vec<ListenError> {
        let mut state = self.state();
        for delta in deltas {
            let key = (delta.port, delta.transport);
            if let Some(open) = state.open.get(&key) {
                open.port.apply_delta(&delta.removed, &delta.added);
            } else if let Some((config, _)) = state.waiting.get_mut(&key) {
                table::apply_delta(&mut config.backends, &delta.removed, &delta.added);
            }
        }
        if deltas.iter().any(|delta| !delta.removed.is_empty()) {
            self.trim();
        }
        problems(&state)
    }

    /// Has the workers close idle connections to draining backends.
    pub(crate) fn trim(&self) {
        for worker in &self.workers {
            let _ = worker.send(Command::Trim);
        }
    }

    /// Retries the ports that could not be opened. Returns `true` if any is still pending or redirected.
    pub(crate) fn retry(&self) -> bool {
        let mut state = self.state();
        for (key, (config, _)) in std::mem::take(&mut state.waiting) {
            self.open(&mut state, key, config);
        }
        for (key, open) in state.open.iter_mut().filter(|(_, open)| open.takeover.is_some()) {
            if !open.sockets.is_empty() {
                open.takeover = open.takeover.take().and_then(Takeover::advance);
            } else if let Ok((listeners, sockets)) =
                listen(*key, &open.host_ips, self.workers.len()).and_then(with_copies)
            {
                self.serve(&open.port, listeners);
                open.sockets = sockets;
            }
        }
        !state.waiting.is_empty() || state.open.values().any(|open| open.takeover.is_some())
    }

    /// Redirects a TCP port that could not be opened. [`Ports::retry`] keeps trying to open it.
    pub(crate) fn take_over(&self, number: u16, redirect: StartRedirect) -> Result<(), TakeoverError> {
        let (mut state, key) = (self.state(), (number, Transport::Tcp));
        if state.open.contains_key(&key) {
            return Ok(());
        }
        let waiting = state.waiting.get(&key).filter(|(config, _)| config.host_ips.is_empty());
        let (config, _) = waiting.ok_or(TakeoverError::NotPublished)?;
        if config.backends.is_empty() {
            return Err(TakeoverError::NoBackend);
        }
        let port = Arc::new(Port::new(key, config.clone(), self.registry.clone()));
        let takeover = Takeover::start(&port, &self.workers[0], redirect).map_err(|error| {
            port.end();
            TakeoverError::Redirect(error.to_string())
        })?;
        state.waiting.remove(&key);
        state.open.insert(
            key,
            Open { port, host_ips: BTreeSet::new(), sockets: Vec::new(), takeover: Some(takeover) },
        );
        Ok(())
    }

    pub(crate) fn problems(&self) -> Vec<ListenError> {
        problems(&self.state())
    }

    /// Returns the first HTTP port of a service.
    pub(crate) fn http_port_of(&self, service_id: &str) -> Option<Arc<Port>> {
        let state = self.state();
        let mut ports = state.open.values().map(|open| &open.port);
        ports
            .find(|port| {
                port.snapshot().protocol == AppProtocol::Http && port.upstream.belongs_to(service_id)
            })
            .cloned()
    }

    pub(crate) fn counters(&self) -> Vec<PortCounters> {
        self.state().open.values().map(|open| open.port.counters()).collect()
    }

    pub(crate) fn listening_sockets(&self) -> io::Result<Vec<ListeningSockets>> {
        let mut listening = Vec::new();
        for (&(port, transport), open) in &self.state().open {
            let per_address = open.sockets.len() / open.host_ips.len().max(1);
            for sockets in open.sockets.chunks(per_address.max(1)) {
                let sockets = sockets.iter().map(OwnedFd::try_clone).collect::<io::Result<_>>()?;
                listening.push(ListeningSockets { port, transport, sockets });
            }
        }
        Ok(listening)
    }

    /// Closes this side's duplicates, so that the ports are free once the workers have closed theirs.
    pub(crate) fn close_sockets(&self) {
        for open in self.state().open.values_mut() {
            open.sockets.clear();
            open.takeover = None;
        }
    }

    fn open(&self, state: &mut State, key: PortKey, config: PortConfig) {
        let host_ips = config.host_ips.clone();
        // The addresses may have changed since the former process got its last table.
        let listeners =
            match state.inherited.remove(&key).filter(|listeners| are_bound_to(listeners, &host_ips)) {
                Some(inherited) => Ok(inherited),
                None => listen(key, &host_ips, self.workers.len()),
            };
        match listeners.and_then(with_copies) {
            Ok((listeners, sockets)) => {
                let port = Arc::new(Port::new(key, config, self.registry.clone()));
                self.serve(&port, listeners);
                state.open.insert(key, Open { port, host_ips, sockets, takeover: None });
            }
            Err(error) => {
                state.waiting.insert(key, (config, error));
            }
        }
    }

    fn serve(&self, port: &Arc<Port>, listeners: Vec<Listener>) {
        // A former process may have had another number of workers.
        for (worker, listener) in self.workers.iter().cycle().zip(listeners) {
            // A worker that has ended needs no listener.
            let _ = worker.send(Command::Listen(port.clone(), listener));
        }
    }

    /// Closes ports. Returns once their numbers are free.
    fn close<'k>(&self, keys: impl Iterator<Item = &'k PortKey>) {
        let (done_sender, closed) = mpsc::channel();
        for key in keys {
            for worker in &self.workers {
                let _ = worker.send(Command::Close(*key, done_sender.clone()));
            }
        }
        drop(done_sender);
        while closed.recv_timeout(CLOSE_TIMEOUT).is_ok() {}
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each step leaves the maps consistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn with_copies(listeners: Vec<Listener>) -> io::Result<(Vec<Listener>, Vec<OwnedFd>)> {
    let copies = listeners.iter().map(Listener::copy).collect::<io::Result<_>>()?;
    Ok((listeners, copies))
}

fn problems(state: &State) -> Vec<ListenError> {
    let copied = |error: &io::Error| {
        error.raw_os_error().map_or_else(|| io::Error::from(error.kind()), io::Error::from_raw_os_error)
    };
    let waiting = state.waiting.iter();
    let problem = |((port, transport), (_, error)): (&PortKey, &(PortConfig, io::Error))| ListenError {
        port: *port,
        transport: *transport,
        error: copied(error),
    };
    waiting.map(problem).collect()
}
