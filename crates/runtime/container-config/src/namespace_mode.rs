//! The IPC and PID modes of containers.

use container::{IpcNamespace, PidNamespace};

use crate::Error;
use crate::check::peer_container;

/// The IPC namespace that a container asks for (`--ipc`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum IpcMode {
    /// A namespace of its own, as for tasks. Standalone containers get [`IpcMode::Private`] when they are created.
    #[default]
    Unspecified,
    /// A namespace of its own that no other container can join.
    Private,
    /// The same without `/dev/shm`.
    None,
    Shareable,
    Host,
    /// The namespace of the container with this name or ID.
    Container(String),
}

impl IpcMode {
    pub fn parse(text: &str) -> Result<Self, Error> {
        match (text, peer_container(text)) {
            ("", _) => Ok(Self::Unspecified),
            ("private", _) => Ok(Self::Private),
            ("none", _) => Ok(Self::None),
            ("shareable", _) => Ok(Self::Shareable),
            ("host", _) => Ok(Self::Host),
            (_, None | Some("")) => Err(Error::invalid(format!("invalid IPC mode: {text}"))),
            (_, Some(name)) => Ok(Self::Container(name.to_owned())),
        }
    }

    /// Returns the container whose namespace is joined.
    pub fn peer(&self) -> Option<&str> {
        if let Self::Container(name) = self { Some(name) } else { None }
    }

    /// Returns `true` if other containers may join the namespace.
    pub fn is_joinable(&self) -> bool {
        !matches!(self, Self::Private | Self::None)
    }

    pub(crate) fn has_own_shm(&self) -> bool {
        matches!(self, Self::Unspecified | Self::Private | Self::Shareable)
    }

    /// Returns the namespace. The process of the peer is known only when the container starts.
    pub(crate) fn namespace(&self, peer_pid: Option<i32>) -> IpcNamespace {
        match (self, peer_pid) {
            (Self::Container(_), Some(pid)) => IpcNamespace::Joined(format!("/proc/{pid}/ns/ipc").into()),
            (Self::Unspecified | Self::Private | Self::Container(_), _) => IpcNamespace::Private,
            (Self::None, _) => IpcNamespace::WithoutShm,
            (Self::Shareable, _) => IpcNamespace::Shareable,
            (Self::Host, _) => IpcNamespace::Host,
        }
    }
}

/// The PID namespace that a container asks for (`--pid`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PidMode {
    #[default]
    Private,
    Host,
    /// The namespace of the container with this name or ID.
    Container(String),
}

impl PidMode {
    pub fn parse(text: &str) -> Result<Self, Error> {
        match (text, peer_container(text)) {
            ("", _) => Ok(Self::Private),
            ("host", _) => Ok(Self::Host),
            (_, None | Some("")) => Err(Error::invalid(format!("invalid PID mode: {text}"))),
            (_, Some(name)) => Ok(Self::Container(name.to_owned())),
        }
    }

    /// Returns the container whose namespace is joined.
    pub fn peer(&self) -> Option<&str> {
        if let Self::Container(name) = self { Some(name) } else { None }
    }

    /// Returns the namespace. The process of the peer is known only when the container starts.
    pub(crate) fn namespace(&self, peer_pid: Option<i32>) -> PidNamespace {
        match (self, peer_pid) {
            (Self::Container(_), Some(pid)) => PidNamespace::Joined(format!("/proc/{pid}/ns/pid").into()),
            (Self::Private | Self::Container(_), _) => PidNamespace::Private,
            (Self::Host, _) => PidNamespace::Host,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipc_mode_decides_on_namespace_sharing_and_shm() {
        for (text, expected) in [
            ("", (IpcNamespace::Private, true, true)),
            ("private", (IpcNamespace::Private, false, true)),
            ("none", (IpcNamespace::WithoutShm, false, false)),
            ("shareable", (IpcNamespace::Shareable, true, true)),
            ("host", (IpcNamespace::Host, true, false)),
            ("container:host", (IpcNamespace::Joined("/proc/7/ns/ipc".into()), true, false)),
        ] {
            let mode = IpcMode::parse(text).unwrap();

            assert_eq!((mode.namespace(Some(7)), mode.is_joinable(), mode.has_own_shm()), expected, "{text}");
        }
    }

    #[test]
    fn unknown_modes_are_refused() {
        for text in ["Host", "container", "container:"] {
            assert_eq!(IpcMode::parse(text).unwrap_err().message(), format!("invalid IPC mode: {text}"));
            assert_eq!(PidMode::parse(text).unwrap_err().message(), format!("invalid PID mode: {text}"));
        }
    }
}
