//! Network benchmarks: published ports and routes against HAProxy, nginx, Caddy and Traefik, virtual IPs against direct connections,
//! overlays against a plain VXLAN, and WireGuard in user space against `wireguard-go`.
//!
//! Each part creates its own hosts, which are network namespaces, and measures all competitors in interleaved rounds.
//! The crates are driven by small programs in their `examples`, not by the daemon, whose
//! other work would disturb the measurement.

pub mod comparison;
mod daemons;
mod encryption;
mod endpoint_update;
pub mod hosts;
mod idle;
mod ingress;
mod load;
mod overlay;
pub mod processes;
mod role;
mod testbed;
mod virtual_ip;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

pub use role::{Role, run as play};

use crate::report;
use xtask::demo::require_root;
use xtask::{dist, program};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 12)]
    rounds: usize,
    /// Duration of each load in seconds
    #[arg(long, default_value_t = 1)]
    seconds: u64,
    /// Run only two rounds, for a first look
    #[arg(long)]
    quick: bool,
    /// Run only these parts
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// The working directory, set by the parent process
    #[arg(long = "work-dir", hide = true)]
    work_dir: Option<PathBuf>,
}

/// A part of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Published ports
    Ingress,
    /// Routes with TLS
    Https,
    /// Only the HTTP/2 load of `https`
    Http2,
    /// One route and 5,000
    Routes,
    /// With daemons: the time until HTTPS works, and the cost of client addresses
    Daemons,
    /// Memory of idle connections
    Idle,
    /// Virtual IPs
    Vip,
    /// Throughput between hosts
    Overlay,
    /// Throughput of WireGuard in user space
    Encryption,
    /// Endpoint updates
    Change,
}

/// The directory for files that are created while measuring, below that of the programs.
const WORK_DIR: &str = "work";

type Measure = fn(&NetEnvironment) -> Result<()>;

const PARTS: &[(Part, Measure)] = &[
    (Part::Ingress, ingress::measure),
    (Part::Https, ingress::measure_https),
    (Part::Http2, ingress::measure_http2),
    (Part::Routes, ingress::measure_routes),
    (Part::Idle, idle::measure),
    (Part::Vip, virtual_ip::measure),
    (Part::Overlay, overlay::measure),
    (Part::Encryption, encryption::measure),
    (Part::Change, endpoint_update::measure),
];

/// The environment of the benchmark.
struct NetEnvironment {
    /// The directory of the programs that drive the crates.
    programs: PathBuf,
    work_dir: PathBuf,
    rounds: usize,
    seconds: u64,
}

impl NetEnvironment {
    /// Returns the path of the program that runs the proxy alone.
    fn proxy(&self) -> PathBuf {
        self.programs.join("proxy")
    }

    /// Returns the path of the certificate and key of the proxies.
    fn pem(&self) -> String {
        self.work_dir.join("proxy.pem").display().to_string()
    }

    /// Returns the path of the program that manages the networks of one host alone.
    fn host(&self) -> PathBuf {
        self.programs.join("host")
    }
}

pub fn run(arguments: &Arguments) -> Result<()> {
    let rounds = if arguments.quick { 2 } else { arguments.rounds.max(1) };
    let is_selected =
        |part: &Part| arguments.only.is_empty() && *part != Part::Http2 || arguments.only.contains(part);
    let environment_in = |dir: &Path| NetEnvironment {
        programs: dir.to_owned(),
        work_dir: dir.join(WORK_DIR),
        rounds,
        seconds: arguments.seconds.max(1),
    };
    let Some(work_dir) = &arguments.work_dir else {
        require_root()?;
        if PARTS.iter().any(|(part, _)| is_selected(part)) {
            start_child()?;
        }
        // A lab has namespaces of its own, and needs none of the programs.
        return if is_selected(&Part::Daemons) {
            daemons::measure(&environment_in(Path::new("")))
        } else {
            Ok(())
        };
    };
    exit_when_stdin_closes(work_dir.clone());
    // The mount namespace is this process's own, so that names of hosts cannot collide with others.
    mount_tmpfs(Path::new("/run/netns"))?;
    mount_tmpfs(&work_dir.join(WORK_DIR))?;
    report::warn_about_load();
    let environment = environment_in(work_dir);
    println!(
        "medians of {rounds} rounds; ratios are computed within a round, to the best competitor of the same kind"
    );
    for (part, measure) in PARTS {
        if is_selected(part) {
            measure(&environment).with_context(|| format!("measure {part:?}"))?;
        }
    }
    Ok(())
}

/// Runs this command again as PID 1 of a new PID namespace, with new network and mount namespaces. When it ends for
/// any reason, the kernel kills all processes that it started and removes the hosts.
fn start_child() -> Result<()> {
    let dir = PathBuf::from(format!("/var/tmp/drover-bench-net-{}", std::process::id()));
    std::fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let result = build(&dir).and_then(|()| run_in_namespaces(&dir));
    std::fs::remove_dir_all(&dir).with_context(|| format!("remove {}", dir.display()))?;
    result
}

fn run_in_namespaces(dir: &Path) -> Result<()> {
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.arg(std::env::current_exe().context("find this program")?);
    command.args(std::env::args_os().skip(1)).arg("--work-dir").arg(dir);
    // In its own process group, ctrl-C on the terminal ends only this process; the child then sees its stdin close.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.stdin(Stdio::piped()).spawn().context("start the benchmark's child process")?;
    // Kept open until the child has ended: `wait` would close it first.
    let input = child.stdin.take();
    let status = child.wait().context("wait for the benchmark")?;
    drop(input);
    if status.success() { Ok(()) } else { bail!("the benchmark failed; everything it created was removed") }
}

/// Builds the programs that drive the crates, with the flags of the release binary, and copies them into the
/// directory.
fn build(dir: &Path) -> Result<()> {
    for (package, name) in [
        ("ingress", "proxy"),
        ("ingress", "tls_client"),
        ("network", "host"),
        ("userspace-wireguard", "wireguard_link"),
    ] {
        let from = dist::build(dist::Profile::Release, &["--package", package, "--example", name])?;
        std::fs::copy(&from, dir.join(name)).with_context(|| format!("copy {}", from.display()))?;
    }
    Ok(())
}

/// Mounts a tmpfs.
fn mount_tmpfs(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    program::run(Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(dir))
}

/// Starts a thread that ends this process, and with it all others of its PID namespace, when stdin closes.
fn exit_when_stdin_closes(dir: PathBuf) {
    std::thread::spawn(move || {
        let _closed = std::io::stdin().read_to_end(&mut Vec::new());
        eprintln!("\ninterrupted; cleaning up");
        let _unmounted = Command::new("umount").arg("--lazy").arg(dir.join(WORK_DIR)).status();
        if let Err(error) = std::fs::remove_dir_all(&dir) {
            eprintln!("error: remove {}: {error}", dir.display());
        }
        std::process::exit(130);
    });
}
