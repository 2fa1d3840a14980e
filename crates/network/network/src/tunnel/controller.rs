//! Applies, checks and removes the tunnel. The rules come first and go last, so that the link is never without them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::SystemTime;

use netlink::nft::VerifiedGeneration;
use netlink::{Difference, Differences, Protocol, Socket};
use packet_filter::tunnel::Rules;
use userspace_wireguard::WireGuard;

use crate::tunnel::device::Driver;
use crate::tunnel::policies::Policies;
use crate::tunnel::storage::Storage;
use crate::tunnel::{Config, Error, Implementation, Key, LINK, Phase, Settings, link, peers};

/// The result of the last attempt to set up the tunnel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// By generation.
    pub public_keys: BTreeMap<u64, Key>,
    pub implementation: Option<Implementation>,
    /// Why the attempt has failed, as text for users.
    pub failure: Option<String>,
}

/// The tunnel of one host. Until the first call that changes it, that of an earlier process stays as it is.
#[derive(Debug)]
pub struct Tunnel {
    storage: Storage,
    process: WireGuard,
    routing: Socket,
    netfilter: Socket,
    policies: Policies,
    desired: Option<Desired>,
    /// The peers whose new data path address WireGuard does not have yet.
    moved: BTreeSet<Ipv4Addr>,
    verified: VerifiedGeneration,
    status: Status,
    /// `true` if nothing is left, also of an earlier process.
    is_removed: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Desired {
    settings: Settings,
    rules: Rules,
    mtu: u32,
}

impl Tunnel {
    /// Creates the handle, and changes nothing.
    pub fn open(config: Config) -> Result<Tunnel, Error> {
        let Config { directory, program, build, socket } = config;
        Ok(Tunnel {
            storage: Storage { directory },
            process: WireGuard::new(userspace_wireguard::Config {
                program,
                build,
                socket,
                link: LINK.to_owned(),
            }),
            routing: Socket::open(Protocol::Route).map_err(Error::Socket)?,
            netfilter: Socket::open(Protocol::Netfilter).map_err(Error::Socket)?,
            policies: Policies::default(),
            desired: None,
            moved: BTreeSet::new(),
            verified: None,
            status: Status::default(),
            is_removed: false,
        })
    }

    /// Returns the settings that were applied last.
    pub fn settings(&self) -> Option<&Settings> {
        self.desired.as_ref().map(|desired| &desired.settings)
    }

    pub fn status(&self) -> &Status {
        &self.status
    }

    /// Returns `true` if this node has sent through the tunnel, also before a reboot, and these settings would lower
    /// its phase or delete a key.
    pub fn is_ahead_of(&self, settings: Option<&Settings>) -> bool {
        let Some(phase) = self.storage.phase().filter(|phase| *phase >= Phase::Sending) else { return false };
        settings.is_none_or(|settings| {
            settings.phase < phase
                || self.storage.public_keys().keys().any(|stored| !settings.generations().contains(stored))
        })
    }

    /// Applies the settings on a node with this data path address, whose link has `link_mtu`.
    ///
    /// Fails only if the rules are not in force. Other failures, such as a port in use, must not stop the overlays:
    /// they are part of the [`Status`] until [`Tunnel::repair`] succeeds.
    pub fn apply(&mut self, settings: &Settings, node: IpAddr, link_mtu: u32) -> Result<(), Error> {
        let mtu = link_mtu.saturating_sub(settings.overhead_bytes(node));
        let desired = Desired { settings: settings.clone(), rules: settings.rules(node), mtu };
        if self.desired.as_ref() == Some(&desired) {
            return Ok(());
        }
        self.is_removed = false;
        if self.desired.as_ref().is_none_or(|previous| previous.rules != desired.rules) {
            desired.rules.install(&self.netfilter)?;
        }
        for (address, previous) in self.desired.replace(desired).iter().flat_map(|it| &it.settings.peers) {
            if settings.peers.get(address).is_none_or(|peer| peer.node != previous.node) {
                self.moved.insert(*address);
            }
        }
        self.configure();
        Ok(())
    }

    /// Sets the public keys of peers by their tunnel addresses. The first key of a peer costs the same with any number
    /// of others. Failures are part of the [`Status`].
    pub fn set_peer_keys(&mut self, keys: &[(Ipv4Addr, Option<Key>)]) {
        let Some(Desired { settings, .. }) = &mut self.desired else { return };
        let (mut added, mut replaces_key) = (Vec::new(), false);
        for (address, key) in keys {
            if let Some(peer) = settings.peers.get_mut(address).filter(|peer| peer.public_key != *key) {
                replaces_key |= std::mem::replace(&mut peer.public_key, *key).is_some();
                added.extend(peers::configuration(*address, peer, settings.port));
            }
        }
        if replaces_key || (!added.is_empty() && self.driver().and_then(|it| it.add_peers(&added)).is_err()) {
            self.configure();
        }
    }

    /// Returns the differences of the rules and policies, at the cost of a few system calls while nftables is unchanged.
    pub fn diff_rules(&mut self) -> Result<Vec<Difference>, Error> {
        let Some(desired) = &self.desired else { return Ok(Vec::new()) };
        Ok([desired.rules.diff(&self.netfilter, &mut self.verified)?, self.policies.diff()?].concat())
    }

    /// Returns the differences of the rules, the link and its peers.
    pub fn diff(&mut self) -> Result<Vec<Difference>, Error> {
        let rules = self.diff_rules()?;
        let Some(Desired { settings, mtu, rules: _ }) = &self.desired else { return Ok(rules) };
        let mut all = Differences::default();
        if let Some(failure) = &self.status.failure {
            all.push("the tunnel", Some("set up".into()), Some(format!("failing ({failure})")));
        } else if let Some(link) = link::find(&self.routing)? {
            link::diff(&mut all, &self.routing, &link, settings, *mtu)?;
            let actual = Driver::open(link::implementation(&link)?, &self.process)?.read()?;
            all.compare(format!("the port of {LINK}"), (settings.port, actual.port), u16::to_string);
            if actual.public_key.as_ref() != self.status.public_keys.get(&settings.key_generation) {
                all.push(format!("the key of {LINK}"), None, None);
            }
            peers::diff(&mut all, settings, &actual);
        } else {
            all.add_missing(format!("the link {LINK}"));
        }
        Ok([rules, all.into_vec()].concat())
    }

    /// Applies the last settings again, with failures as in [`Tunnel::apply`].
    pub fn repair(&mut self) -> Result<(), Error> {
        if let Some(desired) = &self.desired
            && !desired.rules.diff(&self.netfilter, &mut self.verified)?.is_empty()
        {
            desired.rules.install(&self.netfilter)?;
        }
        self.configure();
        Ok(())
    }

    /// Returns the tunnel addresses of the peers that have no session.
    pub fn peers_without_handshake(&self) -> Result<Vec<Ipv4Addr>, Error> {
        let Some(settings) = self.settings() else { return Ok(Vec::new()) };
        let sessions = peers::sessions(&self.driver()?.read()?, SystemTime::now());
        Ok(settings.peers.keys().filter(|address| !sessions.contains_key(address)).copied().collect())
    }

    /// Removes the process, the link, the rules and the policies, as a reboot does.
    pub fn stop(&mut self) -> Result<(), Error> {
        (self.desired, self.status) = (None, Status::default());
        let stopped = self.process.stop();
        link::remove(&self.routing)?;
        packet_filter::tunnel::remove(&self.netfilter)?;
        self.policies.remove()?;
        Ok(stopped?)
    }

    /// Also removes the keys and the stored phase. Repeating it costs nothing.
    pub fn remove(&mut self) -> Result<(), Error> {
        if !self.is_removed {
            self.stop().and(self.storage.remove())?;
            self.is_removed = true;
        }
        Ok(())
    }

    fn driver(&self) -> Result<Driver<'_>, Error> {
        Driver::open(self.status.implementation.ok_or(Error::LinkRemoved)?, &self.process)
    }

    /// Sets up everything but the rules, and updates the status.
    fn configure(&mut self) {
        let Some(settings) = self.settings() else { return };
        let stored =
            self.storage.set_phase(settings.phase).and(self.storage.set_generations(&settings.generations()));
        // A full disk must not keep a removed node among the peers.
        let configured = self.configure_link().and(self.configure_policies());
        let failure = configured.and(stored).err().map(|error| format::error_chain(&error));
        if let Some(error) = failure.as_ref().filter(|_| failure != self.status.failure) {
            tracing::warn!(error, "cannot set up the tunnel; the next check retries");
        }
        self.status.failure = failure;
        self.status.public_keys = self.storage.public_keys();
    }

    fn configure_policies(&mut self) -> Result<(), Error> {
        match self.settings().map(|settings| (settings.phase, settings.vxlan_port)) {
            Some((Phase::Enforced, vxlan_port)) => self.policies.install(vxlan_port),
            Some((Phase::Prepared | Phase::Sending, _)) | None => self.policies.remove()?,
        }
        Ok(())
    }

    fn configure_link(&mut self) -> Result<(), Error> {
        let Some(Desired { settings, mtu, rules: _ }) = &self.desired else { return Ok(()) };
        let private_key = self.storage.private_key(settings.key_generation)?;
        self.status.implementation = Some(match (link::find(&self.routing)?, self.status.implementation) {
            (Some(link), _) => link::implementation(&link)?,
            // The process is being restarted, and creates its link again.
            (None, Some(Implementation::UserSpace)) => Implementation::UserSpace,
            (None, Some(Implementation::Kernel) | None) => link::create(&self.routing)?,
        });
        let driver = self.driver()?;
        let actual = driver.read()?;
        let desired = peers::desired(settings, &self.moved, &actual, SystemTime::now());
        driver.configure(&private_key, settings.port, &desired, &actual)?;
        self.moved.clear();
        link::configure(&self.routing, settings, *mtu)
    }
}
