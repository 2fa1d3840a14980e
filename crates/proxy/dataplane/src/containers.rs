//! Transfer of the containers that call virtual IPs to the process.
//!
//! The daemon keeps their listeners open, so that connections wait while the process is restarted. No listeners are
//! handed over: each daemon opens its own.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use ingress::{ContainerListener, Ingress};
use serde::{Deserialize, Serialize};

use crate::dataplane::{ask, receive_reply};
use crate::frame;
use crate::message::Request;

pub(crate) type Containers = BTreeMap<u64, ContainerListener>;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ContainerChange {
    /// Add or change a container. Its listener and its namespace are attached.
    Put { id: u64, networks: Vec<String> },
    /// Remove all other containers.
    Retain(BTreeSet<u64>),
}

/// Makes the containers of a process the desired ones.
pub(crate) fn send(stream: &UnixStream, sent: &Containers, desired: &Containers) -> io::Result<()> {
    for (id, ContainerListener { listener, namespace, networks }) in desired {
        if sent.get(id).is_none_or(|sent| sent.networks != *networks) {
            let request = Request::Containers(ContainerChange::Put { id: *id, networks: networks.clone() });
            frame::send_with(
                stream,
                &request,
                &[listener.try_clone()?.into(), namespace.try_clone()?.into()],
            )?;
            receive_reply(stream)?;
        }
    }
    ask(stream, &Request::Containers(ContainerChange::Retain(desired.keys().copied().collect()))).map(drop)
}

impl ContainerChange {
    pub(crate) fn apply(self, attached: Vec<OwnedFd>, ingress: &Ingress) -> io::Result<()> {
        match self {
            Self::Put { id, networks } => {
                let missing = |_| io::Error::other("a container came without its listener and namespace");
                let [listener, namespace] = <[OwnedFd; 2]>::try_from(attached).map_err(missing)?;
                let (listener, namespace) = (Arc::new(listener.into()), Arc::new(namespace.into()));
                ingress.put_container(id, ContainerListener { listener, namespace, networks })?;
            }
            Self::Retain(ids) => ingress.retain_containers(&ids),
        }
        Ok(())
    }
}
