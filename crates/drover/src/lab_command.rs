//! The commands of `drover lab`: a whole cluster on one machine, with a network namespace for each host.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command as Process, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use image::Watermark;
use lab::{DaemonCommand, Delay, Direction, KillTarget, Lab, LabHost, LabSpec, Role};

/// The environment variable of daemons in a lab without egress, and their advice when a pull fails.
pub const CLOSED_LAB_VARIABLE: &str = "DROVER_CLOSED_LAB";
pub const CLOSED_LAB_HINT: &str =
    "this lab reaches no other network, unless it is created with `drover lab up --egress`";

/// Timeout for a daemon to accept connections after its start.
const READY_DEADLINE: Duration = Duration::from_secs(20);
/// Timeout for all nodes to register with a manager after they have joined.
const REGISTRATION_DEADLINE: Duration = Duration::from_secs(120);
const READY_PAUSE: Duration = Duration::from_millis(20);

/// A command of the lab.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Bring up hosts and join them to a cluster
    Up {
        /// The number of managers.
        #[arg(long, default_value_t = 3)]
        managers: u8,
        /// The number of workers.
        #[arg(long, default_value_t = 2)]
        workers: u8,
        /// Has no effect: every new cluster has these settings.
        #[arg(long = "production", hide = true)]
        _production: bool,
        /// Only start the daemons, and do not initialize a cluster.
        #[arg(long)]
        no_init: bool,
        /// Only create the hosts, and start no daemons.
        #[arg(long, conflicts_with_all = ["no_init", "log_level", "insecure_registries", "binary"])]
        no_daemons: bool,
        /// Let the hosts reach what this machine reaches, such as public registries (TCP and DNS).
        #[arg(long)]
        egress: bool,
        /// Hide a directory of this machine from the hosts, and give each its own at that path; repeatable.
        #[arg(long = "private-dir", value_name = "DIR", value_parser = parse_directory)]
        private_dirs: Vec<PathBuf>,
        /// The log level of the daemons.
        #[arg(long, default_value = "info")]
        log_level: String,
        /// A registry (HOST or HOST:PORT) that all hosts may reach without TLS; repeatable.
        #[arg(long = "insecure-registry", value_name = "REGISTRY")]
        insecure_registries: Vec<String>,
        /// The binary of the daemons, such as an earlier release [default: this one].
        #[arg(long, value_name = "FILE")]
        binary: Option<PathBuf>,
        #[command(flatten)]
        which: LabOptions,
    },
    /// Take everything down, so that nothing of the lab is left
    Down {
        #[command(flatten)]
        which: LabOptions,
    },
    /// List the hosts and their state
    Ps {
        /// Format each host with a Go template, `table TEMPLATE` or `json`
        #[arg(long, value_name = "TEMPLATE")]
        format: Option<String>,
        #[command(flatten)]
        which: LabOptions,
    },
    /// Run a command on a host, with DROVER_HOST and DOCKER_HOST set to its daemon
    Exec {
        #[command(flatten)]
        which: LabOptions,
        /// The host, such as m1.
        host: String,
        /// The command and its arguments.
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Kill a host, or only its daemon, without a warning
    Kill {
        #[command(flatten)]
        which: LabOptions,
        /// Kill only the daemon; containers keep running.
        #[arg(long)]
        daemon: bool,
        /// The hosts.
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Start a killed host, or its daemon
    Start {
        #[command(flatten)]
        which: LabOptions,
        /// The hosts.
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Pause all processes of a host
    Pause {
        #[command(flatten)]
        which: LabOptions,
        /// The hosts.
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Resume all processes of a paused host
    Resume {
        #[command(flatten)]
        which: LabOptions,
        /// The hosts.
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Partition hosts from all others
    Partition {
        #[command(flatten)]
        which: LabOptions,
        /// The hosts that are partitioned from the others.
        #[arg(required = true)]
        hosts: Vec<String>,
    },
    /// Add latency and loss between hosts
    Delay {
        #[command(flatten)]
        which: LabOptions,
        /// The delay in each direction, such as 300ms.
        #[arg(value_name = "DURATION", value_parser = format::duration::parse_unsigned)]
        time: Duration,
        /// The largest random deviation from the delay.
        #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = format::duration::parse_unsigned)]
        jitter: Duration,
        /// The percentage of packets that are lost in each direction.
        #[arg(long, value_name = "PERCENT", default_value_t = 0.0, value_parser = parse_percent)]
        loss: f64,
        /// The hosts that are distant from the others [default: each host from all others].
        hosts: Vec<String>,
    },
    /// Forward the delayed traffic of a lab; `delay` starts it
    #[command(hide = true)]
    Forward {
        #[command(flatten)]
        which: LabOptions,
    },
    /// Relay the egress of a lab; `up --egress` starts it
    #[command(hide = true)]
    Relay {
        #[command(flatten)]
        which: LabOptions,
    },
    /// Remove all partitions and delays
    Heal {
        #[command(flatten)]
        which: LabOptions,
    },
}

/// The selection of a lab by its name.
#[derive(Debug, clap::Args)]
pub struct LabOptions {
    /// The name of the lab; several can run side by side.
    #[arg(long, default_value = "lab")]
    name: String,
}

impl LabOptions {
    fn directory(&self) -> PathBuf {
        lab::default_directory(&self.name)
    }

    fn command(&self, verb: &str) -> anyhow::Result<DaemonCommand> {
        let program = std::env::current_exe().context("find this program")?;
        let args = ["lab", verb, "--name", &self.name].map(str::to_owned).to_vec();
        Ok(DaemonCommand { program, args, env: Vec::new() })
    }

    fn open(&self) -> anyhow::Result<Lab> {
        Ok(Lab::open(&self.directory())?)
    }
}

/// Runs a lab command.
pub fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Up {
            managers,
            workers,
            _production: _,
            no_init,
            no_daemons,
            egress,
            private_dirs,
            log_level,
            insecure_registries,
            binary,
            which,
        } => {
            let mut flags = vec!["--log-level".to_owned(), log_level];
            for registry in insecure_registries {
                flags.extend(["--insecure-registry".to_owned(), registry]);
            }
            let binary = binary.map_or_else(std::env::current_exe, Ok).context("find this program")?;
            let relay = egress.then(|| which.command("relay")).transpose()?;
            let directory = which.directory();
            let spec = LabSpec { name: which.name, managers, workers, directory, relay, private_dirs };
            if no_daemons {
                return Ok(Lab::create(&spec, &mut report).map(drop)?);
            }
            up(&spec, if no_init { Daemons::Separate } else { Daemons::Cluster }, &binary, &flags)
        }
        Command::Down { which } => Ok(lab::down(&which.name, &which.directory(), &mut report)?),
        Command::Ps { which, format } => ps(&which.open()?, format.as_deref()),
        Command::Exec { which, host, command } => exec(&which.open()?, &host, &command),
        Command::Kill { which, daemon, hosts } => {
            let target = if daemon { KillTarget::Daemon } else { KillTarget::Host };
            for_each_host(&which, &hosts, |lab, host| lab.kill(host, target))
        }
        Command::Start { which, hosts } => {
            for_each_host(&which, &hosts, |lab, host| lab.start(host).map(|_| ()))?;
            let lab = which.open()?;
            hosts.iter().try_for_each(|host| wait_until_ready(lab.host(host)?))
        }
        Command::Pause { which, hosts } => for_each_host(&which, &hosts, Lab::pause),
        Command::Resume { which, hosts } => for_each_host(&which, &hosts, Lab::resume),
        Command::Partition { which, hosts } => {
            let lab = which.open()?;
            let (isolated, others) = split_hosts(&lab, &hosts);
            Ok(lab.partition(&isolated, &others, Direction::Both)?)
        }
        Command::Delay { which, time, jitter, loss, hosts } => {
            let lab = which.open()?;
            let (named, others) = split_hosts(&lab, &hosts);
            let distant = if named.is_empty() { &others } else { &named };
            let delay = Delay { time, jitter, loss_percent: loss };
            Ok(lab.delay(distant, &others, delay, &which.command("forward")?)?)
        }
        Command::Forward { which } => Ok(lab::run_forwarder(&which.directory())?),
        Command::Relay { which } => match lab::run_relay(&which.directory())? {},
        Command::Heal { which } => Ok(which.open()?.heal()?),
    }
}

/// Returns the named hosts, and all others.
fn split_hosts<'a>(lab: &'a Lab, names: &'a [String]) -> (Vec<&'a str>, Vec<&'a str>) {
    let others = lab.hosts().iter().map(|host| &host.name).filter(|host| !names.contains(host));
    (names.iter().map(String::as_str).collect(), others.map(String::as_str).collect())
}

fn for_each_host(
    options: &LabOptions,
    hosts: &[String],
    action: impl Fn(&Lab, &str) -> Result<(), lab::Error>,
) -> anyhow::Result<()> {
    let lab = options.open()?;
    hosts.iter().try_for_each(|host| action(&lab, host)).map_err(Into::into)
}

/// What the daemons of a new lab form.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Daemons {
    Cluster,
    Separate,
}

/// Starts the daemons with `flags`.
fn up(spec: &LabSpec, daemons: Daemons, binary: &Path, flags: &[String]) -> anyhow::Result<()> {
    if !nix::unistd::geteuid().is_root() {
        bail!("a lab creates network namespaces, which needs root privileges: run it as root");
    }
    let start = Instant::now();
    let binary = binary.canonicalize().with_context(|| format!("find {}", binary.display()))?;
    // Earlier releases lack some flags.
    let help = Process::new(&binary).args(["daemon", "--help"]).stdin(Stdio::null()).output();
    let help = help.with_context(|| format!("run {}", binary.display()))?.stdout;
    let help = String::from_utf8_lossy(&help);
    if !help.contains("--data-root") {
        bail!("{} is not a binary of Drover", binary.display());
    }
    let lab = Lab::create(spec, &mut report)?;
    // The hosts share the disk of this machine, which may be nearly full without them.
    let Watermark { high_percent: high, low_percent: low, .. } = Watermark::for_shared_disk(&spec.directory)?;
    let config = format!("{{\"image-gc-high-threshold\": {high}, \"image-gc-low-threshold\": {low}}}\n");
    for host in lab.hosts() {
        // The daemons of a lab must not read the configuration of this machine.
        std::fs::write(host.config_file(), &config)
            .with_context(|| format!("write {}", host.config_file().display()))?;
        let mut args = ["daemon", "--hostname", &host.name].map(str::to_owned).to_vec();
        if help.contains("--tlsverify") {
            args.extend(["--tlsverify".into(), "--listen".into(), format!("tcp://{}:2376", host.address)]);
        }
        let host_flags = [
            ("--config-file", host.config_file().display().to_string()),
            ("--data-root", host.data_dir().display().to_string()),
            ("--listen", host.endpoint()),
            ("--cgroup-parent", host.cgroup_parent().to_owned()),
            ("--metrics-addr", format!("{}:9323", host.address)),
        ];
        for (flag, value) in host_flags.into_iter().filter(|(flag, _)| help.contains(flag)) {
            args.extend([flag.to_owned(), value]);
        }
        args.extend_from_slice(flags);
        let program = host.binary();
        install(&binary, &program).with_context(|| format!("write {}", program.display()))?;
        let env =
            Vec::from_iter(host.gateway.is_none().then(|| (CLOSED_LAB_VARIABLE.to_owned(), "1".to_owned())));
        lab.spawn(&host.name, &DaemonCommand { program, args, env })?;
    }
    for host in lab.hosts() {
        wait_until_ready(host)?;
    }
    if daemons == Daemons::Cluster {
        init_cluster(&lab)?;
    }
    report(format!(
        "lab {} is up after {:.1} s: {} hosts",
        lab.name(),
        start.elapsed().as_secs_f64(),
        lab.hosts().len()
    ));
    Ok(())
}

/// Gives a host its own path for a binary, which an upgrade replaces for this host alone.
fn install(binary: &Path, path: &Path) -> std::io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::hard_link(binary, path).or_else(|_other_file_system| std::fs::copy(binary, path).map(drop))
}

/// Initializes a cluster on the first host, and joins the other hosts with join tokens.
fn init_cluster(lab: &Lab) -> anyhow::Result<()> {
    let Some((first, others)) = lab.hosts().split_first() else { return Ok(()) };
    let address = first.address.to_string();
    run_client(first, &["swarm", "init", "--advertise-addr", &address])?;
    report(format!("{} initialized the cluster", first.name));
    let token = |role: &str| {
        run_client(first, &["swarm", "join-token", "-q", role]).map(|token| token.trim().to_owned())
    };
    let (manager, worker) = (token("manager")?, token("worker")?);
    for host in others {
        let (token, role) = match host.role {
            Role::Manager => (&manager, "manager"),
            Role::Worker => (&worker, "worker"),
        };
        let remote = format!("{address}:2377");
        run_client(
            host,
            &["swarm", "join", "--advertise-addr", &host.address.to_string(), "--token", token, &remote],
        )?;
        report(format!("{} joined as {role}", host.name));
    }
    wait_until_registered(first)
}

/// Waits until all nodes are ready. Before that they have no hostname, and get no tasks.
fn wait_until_registered(manager: &LabHost) -> anyhow::Result<()> {
    let deadline = Instant::now() + REGISTRATION_DEADLINE;
    loop {
        let nodes = run_client(manager, &["node", "ls", "--format", "{{.ID}} {{.Status}}"]);
        if nodes.as_ref().is_ok_and(|nodes| nodes.lines().all(|node| node.ends_with(" Ready"))) {
            return Ok(());
        }
        if Instant::now() > deadline {
            bail!("not all nodes are ready after {} s:\n{}", REGISTRATION_DEADLINE.as_secs(), nodes?.trim());
        }
        std::thread::sleep(READY_PAUSE);
    }
}

/// Runs a client command of this binary against a host's daemon.
fn run_client(host: &LabHost, args: &[&str]) -> anyhow::Result<String> {
    let program = std::env::current_exe().context("find this program")?;
    let output =
        Process::new(program).arg("--host").arg(host.endpoint()).args(args).stdin(Stdio::null()).output();
    let output = output.context("run this program")?;
    if !output.status.success() {
        bail!("{} on {}: {}", args[..2].join(" "), host.name, String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Waits until a host's daemon answers requests.
fn wait_until_ready(host: &LabHost) -> anyhow::Result<()> {
    let deadline = Instant::now() + READY_DEADLINE;
    while ping(host).is_err() {
        if Instant::now() > deadline {
            bail!(
                "the daemon of {} does not answer after {} s: see {}",
                host.name,
                READY_DEADLINE.as_secs(),
                host.log_file().display()
            );
        }
        std::thread::sleep(READY_PAUSE);
    }
    Ok(())
}

/// Waits for the first byte of a response. A connection alone also succeeds while the daemon starts or exits.
fn ping(host: &LabHost) -> std::io::Result<()> {
    let mut stream = UnixStream::connect(host.socket())?;
    stream.set_read_timeout(Some(READY_DEADLINE))?;
    stream.write_all(b"GET /_ping HTTP/1.0\r\n\r\n")?;
    stream.read_exact(&mut [0])
}

/// Returns the canonical path of an existing directory.
fn parse_directory(text: &str) -> std::io::Result<PathBuf> {
    let path = Path::new(text).canonicalize()?;
    if path.is_dir() { Ok(path) } else { Err(std::io::ErrorKind::NotADirectory.into()) }
}

fn parse_percent(text: &str) -> Result<f64, std::num::ParseFloatError> {
    text.strip_suffix('%').unwrap_or(text).parse()
}

/// Formats each delay once, with the hosts to which it applies.
fn format_delays(delays: &BTreeMap<String, Delay>) -> String {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (host, Delay { time, jitter, loss_percent }) in delays {
        groups.entry(format!("{time:?}, jitter {jitter:?}, loss {loss_percent}%")).or_default().push(host);
    }
    Vec::from_iter(groups.iter().map(|(delay, hosts)| format!("{} ({delay})", hosts.join(", ")))).join("; ")
}

fn ps(lab: &Lab, format: Option<&str>) -> anyhow::Result<()> {
    let rows = lab.status()?.into_iter().map(|status| {
        serde_json::json!({
            "Host": status.host.name,
            "Address": status.host.address.to_string(),
            "State": status.state.as_str(),
            "PID": status.pid.map(|pid| pid.to_string()).unwrap_or_default(),
            "Unreachable": status.unreachable_hosts.join(", "),
            "Delayed": format_delays(&status.delays),
        })
    });
    let columns = &[
        ("Host", "HOST"),
        ("Address", "ADDRESS"),
        ("State", "STATE"),
        ("PID", "PID"),
        ("Unreachable", "UNREACHABLE"),
        ("Delayed", "DELAYED"),
    ];
    print!("{}", format::Listing { columns, extra: &[], rows: rows.collect() }.render(format)?);
    Ok(())
}

fn exec(lab: &Lab, host: &str, command: &[OsString]) -> anyhow::Result<()> {
    // Commands on the host find this binary in their `PATH`, or that of the host if a private directory hides it.
    let program = std::env::current_exe().context("find this program")?;
    let target = lab.host(host)?;
    let program = if target.private_dir_of(&program).is_some() { target.binary() } else { program };
    let dir = program.parent().map(|dir| dir.display().to_string()).unwrap_or_default();
    let path = format!("{dir}:{}", std::env::var("PATH").unwrap_or_default());
    let status = lab.exec(host, command, &[("PATH".into(), path.into())])?;
    std::process::exit(status.code().unwrap_or(1));
}

/// Prints a line of progress. A reader that has left, such as `head`, must not leave half a lab behind.
fn report(line: impl std::fmt::Display) {
    let _closed = writeln!(std::io::stdout(), "{line}");
}
