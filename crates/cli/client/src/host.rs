//! The address of the daemon.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::{Certificates, Managers};

/// The address of the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DaemonHost {
    /// A unix socket.
    Unix(PathBuf),
    /// A TCP socket, as `address:port`.
    Tcp(String),
    /// A TCP socket with TLS.
    Tls {
        /// `address:port`
        address: String,
        certificates: Arc<Certificates>,
    },
    /// The daemon of another computer, through its SSH server.
    Ssh(SshHost),
    /// Any manager of a context or a bundle.
    Cluster(Arc<Managers>),
}

/// A computer with an SSH server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SshHost {
    /// `host` or `user@host`, as ssh takes it: an IPv6 address has no brackets.
    pub destination: String,
    pub port: Option<u16>,
    /// The path of the daemon's socket; empty for the default.
    pub socket: String,
}

/// An error in parsing a daemon address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unable to parse host {0:?}: expected unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST[:PORT]")]
pub struct InvalidDaemonHost(String);

impl DaemonHost {
    /// The default address.
    pub const DEFAULT: &'static str = "unix:///run/drover.sock";
    /// The path in the default address.
    pub const DEFAULT_SOCKET: &'static str = "/run/drover.sock";
    /// The default ports of TCP addresses, without and with TLS.
    const TCP_PORT: u16 = 2375;
    const TLS_PORT: u16 = 2376;

    /// Parses an address. A TCP address uses TLS if there are certificates.
    pub fn parse(text: &str, certificates: Option<Certificates>) -> Result<Self, InvalidDaemonHost> {
        if let Some(path) = text.strip_prefix("unix://").filter(|path| !path.is_empty()) {
            return Ok(Self::Unix(path.into()));
        }
        if let Some(address) = text.strip_prefix("ssh://") {
            return SshHost::parse_url(address)
                .map(Self::Ssh)
                .ok_or_else(|| InvalidDaemonHost(text.to_owned()));
        }
        let address = text.strip_prefix("tcp://").map(|address| address.trim_end_matches('/'));
        let address = address.filter(|address| !address.is_empty() && !address.contains('/'));
        let address = address.ok_or_else(|| InvalidDaemonHost(text.to_owned()))?;
        let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let with_port = |port: u16| if has_port { address.to_owned() } else { format!("{address}:{port}") };
        Ok(match certificates {
            None => Self::Tcp(with_port(Self::TCP_PORT)),
            Some(certificates) => {
                Self::Tls { address: with_port(Self::TLS_PORT), certificates: Arc::new(certificates) }
            }
        })
    }
}

impl DaemonHost {
    /// Returns the name of the context that this address comes from.
    pub fn context_name(&self) -> Option<&str> {
        self.cluster()?.context()
    }

    /// Returns the manager in use, or this address if it is that of a single daemon.
    pub fn current(&self) -> &Self {
        self.cluster().map_or(self, Managers::current)
    }

    /// Returns an address for each daemon that this one may lead to. Each still refuses another cluster.
    pub fn managers(&self) -> Vec<Self> {
        let Some(managers) = self.cluster() else { return vec![self.clone()] };
        managers.hosts().iter().filter_map(|host| managers.only(host.clone())).collect()
    }

    /// Returns the address for `swarm init` and `swarm join`: the first daemon, also if it has left the cluster.
    #[must_use]
    pub fn for_joining(&self) -> Self {
        self.cluster().map_or_else(|| self.clone(), Managers::for_joining)
    }

    /// Returns the host name or the IP address; `None` for a Unix socket.
    pub fn name(&self) -> Option<&str> {
        let name = match self {
            Self::Unix(_) => return None,
            Self::Cluster(managers) => managers.current().name()?,
            Self::Tcp(address) | Self::Tls { address, .. } => address.rsplit_once(':')?.0,
            Self::Ssh(host) => host.destination.rsplit('@').next()?,
        };
        Some(name.trim_matches(['[', ']']))
    }

    pub(crate) fn cluster(&self) -> Option<&Managers> {
        match self {
            Self::Cluster(managers) => Some(managers.as_ref()),
            Self::Unix(_) | Self::Tcp(_) | Self::Tls { .. } | Self::Ssh(_) => None,
        }
    }

    /// Returns the address of the daemon at another IP address, which is reached in the same way; `None` for a Unix
    /// socket.
    pub fn at(&self, ip: IpAddr) -> Option<Self> {
        let with_port = |address: &str| {
            let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok())?;
            Some(SocketAddr::new(ip, port).to_string())
        };
        Some(match self {
            Self::Unix(_) => return None,
            Self::Cluster(managers) => managers.only(managers.current().at(ip)?)?,
            Self::Tcp(address) => Self::Tcp(with_port(address)?),
            Self::Tls { address, certificates } => {
                Self::Tls { address: with_port(address)?, certificates: certificates.clone() }
            }
            Self::Ssh(host) => {
                let user = host.destination.rsplit_once('@').map(|(user, _)| format!("{user}@"));
                Self::Ssh(SshHost {
                    destination: format!("{}{ip}", user.unwrap_or_default()),
                    ..host.clone()
                })
            }
        })
    }
}

impl SshHost {
    /// Parses `[USER@]HOST[:PORT][/SOCKET]`. An IPv6 address needs brackets only before a port.
    pub fn parse(text: &str) -> Option<Self> {
        let (address, socket) = text.find('/').map_or((text, ""), |at| text.split_at(at));
        let (user, rest) = address.split_at(address.rfind('@').map_or(0, |at| at + 1));
        let (name, port) = match rest.rsplit_once(':') {
            Some((name, port)) if !is_ipv6(rest) && !rest.ends_with(']') => (name, Some(port.parse().ok()?)),
            Some(_) | None => (rest, None),
        };
        let name = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
        let is_name = is_ipv6(name) || !(name.is_empty() || name.contains([':', '[', ']']));
        let destination = format!("{user}{name}");
        // ssh would take these for options or commands.
        let is_valid = |c: char| !c.is_whitespace() && !c.is_control() && !"'\"$`;&|<>".contains(c);
        let socket = socket.trim_end_matches('/').to_owned();
        (is_name && !destination.starts_with('-') && text.chars().all(is_valid)).then_some(Self {
            destination,
            port,
            socket,
        })
    }

    /// Parses what follows `ssh://`. Stored contexts may have a port after an IPv6 address without brackets.
    fn parse_url(text: &str) -> Option<Self> {
        let host = Self::parse(text)?;
        if !text.contains('[')
            && let Some((destination, port)) = host.destination.rsplit_once(':')
            && destination.rsplit('@').next().is_some_and(is_ipv6)
            && let Ok(port) = port.parse()
        {
            return Some(Self { destination: destination.to_owned(), port: Some(port), socket: host.socket });
        }
        Some(host)
    }

    /// Returns the arguments of ssh up to the remote command. The timeout also applies to a server that becomes silent.
    pub(crate) fn arguments(&self, connect_timeout: Duration) -> Vec<String> {
        let port = self.port.into_iter().flat_map(|port| ["-p".to_owned(), port.to_string()]);
        let timeout = format!("ConnectTimeout={}", connect_timeout.as_secs());
        // ssh ends one interval after the last unanswered message.
        let interval = format!("ServerAliveInterval={}", connect_timeout.as_secs().div_ceil(5));
        let options = [timeout.as_str(), interval.as_str(), "ServerAliveCountMax=4", "RemoteCommand=none"];
        let options = options.into_iter().flat_map(|option| ["-o", option]).chain(["-T"]).map(str::to_owned);
        options
            .chain(crate::ssh::identity_arguments())
            .chain(port)
            .chain(["--".to_owned(), self.destination.clone()])
            .collect()
    }

    /// Returns the remote command that connects to the daemon.
    pub(crate) fn dial_command(&self) -> String {
        let host =
            if self.socket.is_empty() { String::new() } else { format!("--host unix://{} ", self.socket) };
        format!("drover {host}system dial-stdio")
    }
}

/// Returns `true` for an IPv6 address, which may have a zone.
fn is_ipv6(text: &str) -> bool {
    let (address, zone) = text.split_once('%').unwrap_or((text, ""));
    address.parse::<Ipv6Addr>().is_ok() && !zone.contains(':')
}

/// Writes `[USER@]HOST[:PORT][/SOCKET]`, with an IPv6 address in brackets.
impl fmt::Display for SshHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { destination, port, socket } = self;
        let (user, name) = destination.split_at(destination.rfind('@').map_or(0, |at| at + 1));
        let name = if is_ipv6(name) { format!("[{name}]") } else { name.to_owned() };
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        write!(f, "{user}{name}{port}{socket}")
    }
}

impl FromStr for DaemonHost {
    type Err = InvalidDaemonHost;

    fn from_str(text: &str) -> Result<Self, InvalidDaemonHost> {
        Self::parse(text, None)
    }
}

impl fmt::Display for DaemonHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
            Self::Cluster(managers) => write!(f, "{}", managers.current()),
            Self::Tcp(address) | Self::Tls { address, .. } => write!(f, "tcp://{address}"),
            Self::Ssh(host) => write!(f, "ssh://{host}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_parsed() {
        for (text, expected) in [
            ("unix:///run/x.sock", "unix:///run/x.sock"),
            ("tcp://1.2.3.4:5", "tcp://1.2.3.4:5"),
            ("tcp://manager", "tcp://manager:2375"),
            ("tcp://[::1]:5/", "tcp://[::1]:5"),
            ("ssh://me@m1:22/run/x.sock", "ssh://me@m1:22/run/x.sock"),
            ("ssh://m1/", "ssh://m1"),
            ("ssh://me@[2001:db8::1:22]", "ssh://me@[2001:db8::1:22]"),
            ("ssh://me@2001:db8::1", "ssh://me@[2001:db8::1]"),
            ("ssh://me@2001:db8::1:22", "ssh://me@[2001:db8::1]:22"),
            ("ssh://me@2001:db8::1:22022", "ssh://me@[2001:db8::1]:22022"),
        ] {
            assert_eq!(text.parse::<DaemonHost>().unwrap().to_string(), expected);
        }
        for bad in [
            "",
            "unix://",
            "tcp://",
            "http://x",
            "/run/x.sock",
            "tcp://a/b",
            "ssh://",
            "ssh://-oProxyCommand=x",
            "ssh://a:b",
            "ssh://a b",
            "ssh://a/$(x)",
            "ssh://me@",
            "ssh://me@[2001:db8::1",
            "ssh://[]:22",
            "ssh://[-oProxyCommand=x]",
        ] {
            assert!(bad.parse::<DaemonHost>().is_err(), "{bad}");
        }
    }

    #[test]
    fn ipv6_address_reaches_ssh_without_brackets() {
        for (text, destination, port) in [
            ("root@2001:db8::1", "root@2001:db8::1", None),
            ("2001:db8::1:2", "2001:db8::1:2", None),
            ("root@[2001:db8::1]", "root@2001:db8::1", None),
            ("root@[2001:db8::1]:2222", "root@2001:db8::1", Some(2222)),
            ("[fe80::1%eth0]:22", "fe80::1%eth0", Some(22)),
        ] {
            let host = SshHost::parse(text).unwrap();

            assert_eq!((host.destination.as_str(), host.port), (destination, port), "{text}");
            assert_eq!(format!("ssh://{host}").parse(), Ok(DaemonHost::Ssh(host)), "{text}");
        }
    }

    #[test]
    fn other_managers_are_reached_in_the_same_way() {
        for (host, expected) in [
            ("tcp://m1:2376", Some("tcp://10.0.0.2:2376")),
            ("ssh://me@m1:2222", Some("ssh://me@10.0.0.2:2222")),
            ("unix:///run/x.sock", None),
        ] {
            let other = host.parse::<DaemonHost>().unwrap().at([10, 0, 0, 2].into());
            assert_eq!(other.map(|other| other.to_string()).as_deref(), expected);
        }
    }

    #[test]
    fn ssh_runs_the_client_of_the_other_computer() {
        let DaemonHost::Ssh(host) = "ssh://me@m1:2222/run/x.sock".parse().unwrap() else {
            panic!("an SSH host")
        };

        let expected = "-o ConnectTimeout=10 -o ServerAliveInterval=2 -o ServerAliveCountMax=4 \
                        -o RemoteCommand=none -T -p 2222 -- me@m1";
        assert_eq!(host.arguments(Duration::from_secs(10)).join(" "), expected);
        assert_eq!(host.dial_command(), "drover --host unix:///run/x.sock system dial-stdio");
    }
}
