//! Refusals and warnings.

use std::net::IpAddr;

use crate::{HOSTS_MAX, Inbound, Port};

/// A refusal or a warning, with its host.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{subject}: {reason}")]
pub struct Finding {
    /// The name of a host, a node or the context.
    pub subject: String,
    pub reason: Reason,
}

/// The cause of a [`Finding`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("{0}")]
    System(String),
    #[error("one command takes at most {} hosts; add the others with `drover node add`", HOSTS_MAX)]
    TooManyHosts,
    #[error("is the same host as {0}; name each host once")]
    SameHost(String),
    #[error("has the same host name as {0}; change one with `hostnamectl set-hostname`")]
    SameHostname(String),
    #[error(
        "has the host name of a node that is down; change it, or remove that node with `drover node retire {0}`"
    )]
    HostnameOfDownNode(String),
    #[error(
        "was a manager, which the others still count; run `drover node demote {0}`, and repeat the command"
    )]
    FormerManager(String),
    #[error("is in another cluster, or in one whose other hosts are not named")]
    OtherCluster,
    #[error("has the state of a cluster, which cannot be read: {0}")]
    UnknownCluster(String),
    #[error("a context of this name means another cluster; choose another name, or run `drover context rm`")]
    OtherContext,
    #[error("is a node of Docker Swarm; follow \"Migrating from Docker Swarm\" in the manual")]
    DockerSwarm,
    #[error("has an earlier release, {0}; upgrade or remove it")]
    Outdated(String),
    #[error("its daemon.json has TCP addresses or TLS settings already; leave --api out")]
    CustomApi,
    #[error("its clock differs by {seconds} s from that of {other}; run `timedatectl set-ntp true` on both")]
    Clock { seconds: u64, other: String },
    #[error("has no address of its own in the IP version of the other hosts")]
    NoAddress,
    #[error("another program uses {0}")]
    PortInUse(Port),
    #[error(
        "{port} at {address} is not reachable from {from}; open it in the firewalls of the host and of its provider"
    )]
    Blocked { port: Port, address: IpAddr, from: String },
    #[error("its firewall drops {traffic}; run `{rule}` there, and save the rule for the next boot")]
    MissingRule { traffic: Inbound, rule: String },
    #[error("has no systemd, so nothing starts the daemon after a reboot or a crash")]
    NoSystemd,
    #[error(
        "has no systemd, so the command stops after changing daemon.json; restart the daemon then, and repeat the command"
    )]
    ManualRestart,
    #[error(
        "needs a restart, which would lock it; run `drover swarm update --autolock=false` first, and enable autolock again afterwards"
    )]
    RestartLocks,
    #[error("needs a restart, which would lose the quorum; start or remove the manager {0} first")]
    RestartLosesQuorum(String),
    #[error("the cluster accepts no changes while this manager restarts")]
    RestartPausesCluster,
    #[error(
        "{0}. For ufw or firewalld, name this worker among the hosts; if it is behind NAT, use --allow-unreachable-workers"
    )]
    UnreachableWorker(Box<Reason>),
    #[error(
        "has several addresses, and no other host has probed {0}; if other nodes cannot reach it, choose one with --advertise-addr"
    )]
    UnprobedAddress(IpAddr),
    #[error("--advertise-addr needs an address that exactly one host has, in the IP version of the cluster")]
    UnknownAddress,
    #[error(
        "has Docker, which the docker client reaches over SSH; use drover, or append /run/drover.sock to the ssh:// address for docker"
    )]
    Dockerd,
    #[error(
        "becomes the second manager, so the failure of either loses the quorum; add it as a worker, or add a third manager"
    )]
    TwoManagers,
    #[error(
        "cannot inherit the API, because the command has logged in to no manager; if users connect with certificates, add --api"
    )]
    UnknownApi,
    #[error(
        "is missing from earlier bundles; issue new ones with `drover user renew --bundle` \
         (if the user was given --address, repeat it for each manager)"
    )]
    EarlierBundles,
}

impl Reason {
    pub(crate) fn on(self, subject: &str) -> Finding {
        Finding { subject: subject.to_owned(), reason: self }
    }
}
