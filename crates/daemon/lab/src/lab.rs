//! Creation of labs, and operations on their hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};

use crate::cgroup::{self, HostCgroups};
use crate::delay::{self, Delay};
use crate::egress;
use crate::error::{Error, Result};
use crate::host::{self, HostState, HostStatus, LabHost};
use crate::links;
use crate::namespace::PinnedNamespaces;
use crate::partition::{self, Direction};
use crate::process::{DaemonCommand, HostSpawner, Process, kill_by_namespace, spawn_until_ready};
use crate::spec::{LabSpec, Progress, Role};
use crate::state::{self, Lock, State};
use crate::teardown;

/// The target of [`Lab::kill`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KillTarget {
    /// The daemon. Containers keep running.
    Daemon,
    /// All processes, links and mounts, like a power failure. The data directory stays.
    Host,
}

/// A set of hosts that are connected by a private bridge.
#[derive(Debug)]
pub struct Lab {
    directory: PathBuf,
    name: String,
    hosts: Vec<LabHost>,
    spawner: HostSpawner,
}

impl Lab {
    /// Creates a lab whose hosts have no daemons yet. After an error, everything is removed again.
    pub fn create(spec: &LabSpec, progress: &mut dyn FnMut(Progress)) -> Result<Self> {
        check_root()?;
        spec.validate()?;
        cgroup::check_hierarchy()?;
        let dir = &spec.directory;
        fs::create_dir_all(dir).map_err(Error::file("create directory", dir))?;
        let lock = Lock::acquire(dir)?;
        if dir.join(state::STATE_FILE).exists() {
            return Err(Error::Exists { name: spec.name.clone(), folder: dir.clone() });
        }
        let result = create_from_spec(spec, progress);
        drop(lock);
        if result.is_err() {
            // The first error is the relevant one.
            let _ = teardown::down(&spec.name, dir, &mut |_| {});
        }
        result
    }

    /// Opens an existing lab by its directory.
    pub fn open(dir: &Path) -> Result<Self> {
        check_root()?;
        let state = State::load(dir)?;
        cgroup::check_hierarchy()?;
        let spawner = HostSpawner { namespaces: PinnedNamespaces::of(dir) };
        Ok(Self { directory: dir.to_owned(), name: state.name, hosts: state.hosts, spawner })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the lab's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns all hosts, managers first.
    pub fn hosts(&self) -> &[LabHost] {
        &self.hosts
    }

    pub fn host(&self, name: &str) -> Result<&LabHost> {
        self.hosts.iter().find(|host| host.name == name).ok_or_else(|| Error::NoHost {
            lab: self.name.clone(),
            host: name.to_owned(),
            hosts: self.hosts.iter().map(|host| host.name.as_str()).collect::<Vec<_>>().join(", "),
        })
    }

    /// Returns the state of all hosts.
    pub fn status(&self) -> Result<Vec<HostStatus>> {
        let State { cuts: blocked, delays, .. } = State::load(&self.directory)?;
        let status_of = |host: &LabHost| {
            let blocked_to = blocked.iter().filter(|(from, _)| *from == host.name).map(|(_, to)| to.clone());
            let daemon = Process::of_daemon(host);
            HostStatus {
                state: self.state_of(host, daemon),
                pid: daemon.map(Process::pid),
                unreachable_hosts: blocked_to.collect(),
                delays: delays.get(&host.name).cloned().unwrap_or_default(),
                host: host.clone(),
            }
        };
        Ok(self.hosts.iter().map(status_of).collect())
    }

    /// Starts a host's daemon, and returns its process id. [`Lab::start`] repeats the same command.
    pub fn spawn(&self, host: &str, daemon: &DaemonCommand) -> Result<i32> {
        let _lock = Lock::acquire(&self.directory)?;
        let pid = self.spawn_locked(self.host(host)?, daemon)?;
        self.update_state(|state| drop(state.commands.insert(host.to_owned(), daemon.clone())))?;
        Ok(pid)
    }

    /// Runs a command on a host with the caller's stdio, and waits for it.
    pub fn exec<S: AsRef<OsStr>>(
        &self,
        host: &str,
        argv: &[S],
        env: &[(OsString, OsString)],
    ) -> Result<ExitStatus> {
        let host = self.running_host(host)?;
        let command = command(host, argv)?;
        let mut child = self.spawner.spawn_client(host, command, env)?;
        child.wait().map_err(Error::file("wait for", Path::new(argv[0].as_ref())))
    }

    /// Runs a command on a host, and returns its output.
    pub fn output<S: AsRef<OsStr>>(&self, host: &str, argv: &[S]) -> Result<Output> {
        let host = self.running_host(host)?;
        let mut command = command(host, argv)?;
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = self.spawner.spawn_client(host, command, &[])?;
        child.wait_with_output().map_err(Error::file("wait for", Path::new(argv[0].as_ref())))
    }

    /// Kills a host, or only its daemon, with SIGKILL.
    pub fn kill(&self, host: &str, target: KillTarget) -> Result<()> {
        let _lock = Lock::acquire(&self.directory)?;
        let host = self.host(host)?;
        match target {
            KillTarget::Daemon => {
                let daemon =
                    Process::of_daemon(host).ok_or_else(|| Error::DaemonNotRunning(host.name.clone()))?;
                daemon.kill()
            }
            KillTarget::Host => {
                let errors = power_off(&self.spawner, host);
                if errors.is_empty() { Ok(()) } else { Err(Error::RemovalIncomplete(errors)) }
            }
        }
    }

    /// Starts a host if it is down, and its daemon with the last command.
    pub fn start(&self, host: &str) -> Result<i32> {
        let _lock = Lock::acquire(&self.directory)?;
        let host = self.host(host)?;
        let state = State::load(&self.directory)?;
        let daemon = state.commands.get(&host.name).ok_or_else(|| Error::NoCommand(host.name.clone()))?;
        if !self.spawner.namespaces.has_host(&host.name) {
            self.spawner.namespaces.check_visible()?;
            power_on(&self.spawner, host)?;
            if state.delays.contains_key(&host.name) {
                delay::configure_host(&self.spawner.namespaces, &state, &host.name)?;
            }
        }
        self.spawn_locked(host, daemon)
    }

    /// Freezes all processes of a host. Its connections stay open, but get no responses.
    pub fn pause(&self, host: &str) -> Result<()> {
        let _lock = Lock::acquire(&self.directory)?;
        HostCgroups::find(&self.existing_host(host)?.cgroup)?.freeze()
    }

    /// Thaws the processes of a paused host.
    pub fn resume(&self, host: &str) -> Result<()> {
        let _lock = Lock::acquire(&self.directory)?;
        HostCgroups::find(&self.existing_host(host)?.cgroup)?.thaw()
    }

    /// Partitions two groups of hosts, in addition to existing partitions.
    pub fn partition(&self, first: &[&str], second: &[&str], direction: Direction) -> Result<()> {
        for name in first.iter().chain(second) {
            self.host(name)?;
        }
        let blocked = partition::blocked_pairs(first, second, direction);
        if blocked.is_empty() {
            return Err(Error::Spec("a partition needs two groups of different hosts".to_owned()));
        }
        self.update_network(|state| state.cuts.extend(blocked))
    }

    /// Delays the traffic between two groups of hosts in both directions, instead of any former delay between them. The
    /// groups may overlap. `forwarder` must call [`run_forwarder`](crate::run_forwarder).
    pub fn delay(
        &self,
        first: &[&str],
        second: &[&str],
        delay: Delay,
        forwarder: &DaemonCommand,
    ) -> Result<()> {
        delay.validate()?;
        for name in first.iter().chain(second) {
            self.host(name)?;
        }
        let pairs = partition::blocked_pairs(first, second, Direction::Both);
        if pairs.is_empty() {
            return Err(Error::Spec("a delay needs two groups of different hosts".to_owned()));
        }
        self.update_network(|state| {
            for (from, to) in pairs {
                state.delays.entry(from).or_default().insert(to, delay);
            }
        })?;
        spawn_until_ready(forwarder).map_err(|error| {
            // Without a forwarder, the delays would be partitions. The first error is the relevant one.
            let _ = self.update_network(|state| state.delays.clear());
            Error::Forwarder(error)
        })
    }

    /// Removes all partitions and delays.
    pub fn heal(&self) -> Result<()> {
        self.update_network(|state| {
            state.cuts.clear();
            state.delays.clear();
        })
    }

    /// Removes the lab. The error contains everything that could not be removed.
    pub fn down(self, progress: &mut dyn FnMut(Progress)) -> Result<()> {
        teardown::down(&self.name, &self.directory, progress)
    }

    fn update_network(&self, change: impl FnOnce(&mut State)) -> Result<()> {
        let _lock = Lock::acquire(&self.directory)?;
        let mut state = State::load(&self.directory)?;
        let formerly_delayed = state.delays.clone();
        change(&mut state);
        let namespaces = &self.spawner.namespaces;
        namespaces.check_visible()?;
        for host in
            formerly_delayed.keys().chain(state.delays.keys()).filter(|host| namespaces.has_host(host))
        {
            delay::configure_host(namespaces, &state, host)?;
        }
        let delayed = delay::pairs(&state).map(|(pair, _)| pair);
        partition::apply(namespaces, &state.cuts.iter().cloned().chain(delayed).collect())?;
        state.save(&self.directory)
    }

    fn update_state(&self, change: impl FnOnce(&mut State)) -> Result<()> {
        let mut state = State::load(&self.directory)?;
        change(&mut state);
        state.save(&self.directory)
    }

    fn spawn_locked(&self, host: &LabHost, daemon: &DaemonCommand) -> Result<i32> {
        let running = Process::of_daemon(host);
        match self.state_of(host, running) {
            HostState::Down => Err(Error::HostDown(host.name.clone())),
            HostState::Paused => Err(Error::HostPaused(host.name.clone())),
            HostState::Running | HostState::NoDaemon => match running {
                Some(running) => Err(Error::DaemonRunning { host: host.name.clone(), pid: running.pid() }),
                None => self.spawner.spawn_daemon(host, daemon),
            },
        }
    }

    fn state_of(&self, host: &LabHost, daemon: Option<Process>) -> HostState {
        if !self.spawner.namespaces.has_host(&host.name) {
            return HostState::Down;
        }
        if is_paused(host) {
            return HostState::Paused;
        }
        if daemon.is_some() { HostState::Running } else { HostState::NoDaemon }
    }

    fn existing_host(&self, host: &str) -> Result<&LabHost> {
        let host = self.host(host)?;
        if self.spawner.namespaces.has_host(&host.name) {
            Ok(host)
        } else {
            self.spawner.namespaces.check_visible()?;
            Err(Error::HostDown(host.name.clone()))
        }
    }

    fn running_host(&self, host: &str) -> Result<&LabHost> {
        let host = self.existing_host(host)?;
        if is_paused(host) {
            return Err(Error::HostPaused(host.name.clone()));
        }
        Ok(host)
    }
}

fn is_paused(host: &LabHost) -> bool {
    HostCgroups::find(&host.cgroup).is_ok_and(|cgroups| cgroups.is_frozen())
}

/// Removes everything of a host except its data, and returns the errors.
pub(crate) fn power_off(spawner: &HostSpawner, host: &LabHost) -> Vec<Error> {
    let HostSpawner { namespaces } = spawner;
    let cgroups = HostCgroups::find(&host.cgroup);
    let mut errors = Vec::new();
    // The link is removed first, so that peers see no closed connections, as after a power failure.
    errors.extend(links::disconnect_host(namespaces, &host.name).err());
    errors.extend(cgroups.as_ref().ok().and_then(|cgroups| cgroups.kill().err()));
    kill_by_namespace(namespaces, &host.name);
    errors.extend(namespaces.unpin_host(&host.name));
    errors.extend(cgroups.and_then(|cgroups| cgroups.remove()).err());
    errors
}

fn power_on(spawner: &HostSpawner, host: &LabHost) -> Result<()> {
    let result = create_host(spawner, host);
    if result.is_err() {
        // The first error is the relevant one.
        let _ = power_off(spawner, host);
    }
    result
}

fn create_host(spawner: &HostSpawner, host: &LabHost) -> Result<()> {
    // Files of a former run would be mistaken for those of the next one.
    for stale in [host.socket(), host.pid_file()] {
        let _ = fs::remove_file(stale);
    }
    HostCgroups::find(&host.cgroup)?.create()?;
    spawner.namespaces.create_host_namespaces(host)?;
    links::connect_host(&spawner.namespaces, host)
}

fn create_from_spec(spec: &LabSpec, progress: &mut dyn FnMut(Progress)) -> Result<Lab> {
    let LabSpec { name, managers: _, workers: _, directory: dir, relay, private_dirs: _ } = spec;
    let spawner = HostSpawner { namespaces: PinnedNamespaces::of(dir) };
    let mut state = State {
        name: name.clone(),
        subnet: None,
        hosts: Vec::new(),
        commands: BTreeMap::new(),
        cuts: BTreeSet::new(),
        delays: BTreeMap::new(),
    };
    state.save(dir)?;
    spawner.namespaces.mount()?;
    spawner.namespaces.create_network_namespace(links::SWITCH_NAMESPACE)?;
    links::create_bridge(&spawner.namespaces)?;
    let subnet = claim_subnet(&spawner.namespaces, dir, &mut state)?;
    progress(Progress::Subnet(links::address(subnet, 0)));
    if let Some(relay) = relay {
        egress::start(&spawner.namespaces, links::gateway(subnet), relay)?;
    }
    let hosts = hosts(spec, subnet);
    // Checked before the hosts are saved, because the removal of a lab kills the processes of all saved hosts.
    hosts.iter().try_for_each(|host| HostCgroups::find(&host.cgroup)?.check_unused())?;
    state.hosts = hosts;
    state.save(dir)?;
    let names: String = state.hosts.iter().map(|host| format!("{} {}\n", host.address, host.name)).collect();
    for host in &state.hosts {
        create_directories(host, &names)?;
        power_on(&spawner, host)?;
        progress(Progress::HostUp { host: host.name.clone(), address: host.address });
    }
    Ok(Lab { directory: dir.clone(), name: name.clone(), hosts: state.hosts, spawner })
}

/// Chooses a free subnet, and claims it by creating the machine's link: its name contains the subnet and is unique on
/// the machine.
fn claim_subnet(namespaces: &PinnedNamespaces, dir: &Path, state: &mut State) -> Result<u8> {
    for subnet in links::free_subnets()? {
        // Saved first, so that the link can be found after a crash.
        state.subnet = Some(subnet);
        state.save(dir)?;
        if links::connect_machine(namespaces, subnet, &link_alias(dir))? {
            return Ok(subnet);
        }
    }
    state.subnet = None;
    Err(Error::NoSubnet)
}

/// Returns the alias of a lab's link on the machine, by which it is found again.
pub(crate) fn link_alias(dir: &Path) -> String {
    format!("drover lab {}", dir.display())
}

fn hosts(spec: &LabSpec, subnet: u8) -> Vec<LabHost> {
    let gateway = spec.relay.is_some().then(|| links::gateway(subnet));
    let create = |(name, role, byte)| LabHost {
        gateway,
        private_dirs: spec.private_dirs.clone(),
        ..host(&spec.name, &spec.directory, name, role, links::address(subnet, byte))
    };
    spec.hosts().into_iter().map(create).collect()
}

/// Creates the description of a host. Paths and cgroup are derived from its name.
pub(crate) fn host(lab: &str, dir: &Path, name: String, role: Role, address: Ipv4Addr) -> LabHost {
    LabHost {
        folder: host::host_dir(dir, &name),
        cgroup: format!("drover-{lab}-{name}"),
        address,
        gateway: None,
        private_dirs: Vec::new(),
        name,
        role,
    }
}

fn create_directories(host: &LabHost, names: &str) -> Result<()> {
    for dir in host.private_dirs.iter().map(|dir| host.backing_path(dir)).chain([host.data_dir()]) {
        fs::create_dir_all(&dir).map_err(Error::file("create directory", &dir))?;
    }
    let path = host.folder.join("hosts");
    fs::write(&path, format!("127.0.0.1 localhost\n::1 localhost\n{names}"))
        .map_err(Error::file("write", &path))
}

fn command<S: AsRef<OsStr>>(host: &LabHost, argv: &[S]) -> Result<Command> {
    let (program, args) = argv.split_first().ok_or_else(|| Error::Spec("no command was given".to_owned()))?;
    let mut command = Command::new(program);
    command.args(args);
    // `setns` to a mount namespace changes the working directory to its root, and each host has its own `/run`.
    let working_dir = std::env::current_dir().ok().filter(|working_dir| !working_dir.starts_with("/run"));
    let working_dir = working_dir.unwrap_or_else(|| PathBuf::from("/"));
    // The host may lack a subdirectory of a private directory.
    let fallback = host.private_dir_of(&working_dir).filter(|_| !host.backing_path(&working_dir).is_dir());
    command.current_dir(fallback.unwrap_or(&working_dir));
    Ok(command)
}

pub(crate) fn check_root() -> Result<()> {
    if nix::unistd::geteuid().is_root() { Ok(()) } else { Err(Error::NotRoot) }
}
