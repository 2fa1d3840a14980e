//! Labs. Each test has its own, which is removed when the test ends, even after a panic.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::command_output::CommandOutput;
use super::cpu_time::CpuTime;
use super::directories::{logs_dir, profile_dir};
use super::programs;

const LABS_DIR: &str = "/var/lib/drover-lab";
/// The number of log lines per daemon that a failed test prints.
const LOG_LINES: usize = 15;
/// The time limit of a command on a host, also for slow machines.
const COMMAND_SECONDS_MAX: &str = "180";
/// The heartbeat period of labs without faults. With the default of a second, nodes go down on a busy machine.
const SLOW_HEARTBEAT: &str = "5s";

/// Returns the path of the `drover` binary under test: `DROVER_BIN`, or the one of the same profile as the tests.
pub fn drover() -> PathBuf {
    if let Some(binary) = std::env::var_os("DROVER_BIN") {
        let binary = PathBuf::from(binary);
        assert!(binary.is_file(), "DROVER_BIN is {}, which is not a file", binary.display());
        return binary;
    }
    let binary = profile_dir().join("drover");
    assert!(binary.is_file(), "{} does not exist: `cargo build --bin drover` builds it", binary.display());
    binary
}

/// A lab: hosts with running daemons.
pub struct Lab {
    name: String,
    addresses: BTreeMap<String, Ipv4Addr>,
    allows_faults: bool,
    cpu_time: CpuTime,
}

impl Lab {
    /// Starts a lab whose hosts are joined to one cluster. It detects failures slowly, so that neither a busy machine
    /// nor the restart of a daemon takes a node down.
    pub fn start(test: &str, managers: u8, workers: u8) -> Self {
        Self::start_with(test, managers, workers, &[])
    }

    /// Starts a lab whose hosts have their own, empty directories in place of those of projects, which must outlive the
    /// lab. [`Lab::workstation`] sees the files of the projects.
    pub fn start_hiding(test: &str, managers: u8, workers: u8, projects: &[&Path]) -> Self {
        let flags: Vec<&str> =
            projects.iter().flat_map(|dir| ["--private-dir", dir.to_str().unwrap()]).collect();
        Self::start_with(test, managers, workers, &flags)
    }

    /// Starts a lab with further flags of `lab up`.
    pub fn start_with(test: &str, managers: u8, workers: u8, flags: &[&str]) -> Self {
        Self::start_with_variables(test, managers, workers, flags, &[])
    }

    /// Starts a lab with further flags of `lab up`, and environment variables for its daemons.
    pub fn start_with_variables(
        test: &str,
        managers: u8,
        workers: u8,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) -> Self {
        let mut lab = Self::up(test, managers, workers, flags, variables);
        let has_cluster = !flags.contains(&"--no-init") && !flags.contains(&"--no-daemons");
        if has_cluster {
            lab.slow_down_failure_detection();
            // No other node waits for the failure of a single host.
            lab.allows_faults = managers + workers == 1;
        }
        lab
    }

    /// Starts a lab with the default heartbeat period, for a test in which hosts fail or nodes have to go down.
    ///
    /// A test chooses this at its start, because a shortened period only applies after three of the longer ones.
    pub fn start_for_faults(test: &str, managers: u8, workers: u8) -> Self {
        Self::start_for_faults_with(test, managers, workers, &[])
    }

    /// Starts a lab like [`Lab::start_for_faults`], with further flags of `lab up`.
    pub fn start_for_faults_with(test: &str, managers: u8, workers: u8, flags: &[&str]) -> Self {
        Self::up(test, managers, workers, flags, &[])
    }

    fn up(test: &str, managers: u8, workers: u8, flags: &[&str], variables: &[(&str, &str)]) -> Self {
        programs::require_all();
        let mut lab = Self {
            name: format!("e2e-{test}-{}", std::process::id()),
            addresses: BTreeMap::new(),
            allows_faults: true,
            cpu_time: CpuTime::default(),
        };
        let (managers, workers) = (managers.to_string(), workers.to_string());
        let host_counts = ["--managers", &managers, "--workers", &workers];
        let mut up = lab.lab_command("up");
        up.args(host_counts).args(flags).envs(variables.iter().copied());
        up.env("DROVER_DIGEST_CACHE", profile_dir());
        CommandOutput::run(&mut up).success();
        lab.addresses =
            CommandOutput::run(&mut lab.lab_command("ps")).success().lines().filter_map(address).collect();
        lab
    }

    /// Lengthens the heartbeat period of the cluster of `m1`. Only tests that create the cluster themselves need this.
    pub fn slow_down_failure_detection(&self) {
        let mut update = self.client(&self.socket("m1"));
        update.args(["swarm", "update", "--dispatcher-heartbeat", SLOW_HEARTBEAT]);
        CommandOutput::run(&mut update).success();
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a command on the lab, such as `lab ps`.
    pub fn lab_command(&self, verb: &str) -> Command {
        let mut command = Command::new(drover());
        command.args(["lab", verb, "--name", &self.name]);
        command
    }

    /// Runs a command on the lab, such as `lab kill`.
    #[track_caller]
    pub fn run_lab(&self, verb: &str, args: &[&str]) -> CommandOutput {
        let is_fault =
            matches!(verb, "kill" | "pause" | "partition" | "delay") && !args.contains(&"--daemon");
        assert!(self.allows_faults || !is_fault, "`lab {verb}` needs a lab of `Lab::start_for_faults`");
        if matches!(verb, "kill" | "down") {
            self.record_cpu_time();
        }
        CommandOutput::run(self.lab_command(verb).args(args))
    }

    /// Returns the path of the Engine API's socket of a host.
    pub fn socket(&self, host: &str) -> PathBuf {
        self.host_dir(host).join("drover.sock")
    }

    /// Returns the `drover` client on this machine, outside of the lab, with a socket of the API.
    pub fn client(&self, socket: &Path) -> Command {
        let mut command = Command::new(drover());
        command.env("DROVER_HOST", format!("unix://{}", socket.display()));
        command
    }

    pub fn command_on(&self, host: &str, argv: &[&str]) -> Command {
        let mut command = self.lab_command("exec");
        // The default builder depends on the version and the plugins of the machine's docker; see `clients`.
        command.env("DOCKER_BUILDKIT", "0");
        command.args([host, "--"]).args(argv);
        command
    }

    /// Runs a command on a host. It fails if it exceeds the time limit.
    pub fn run(&self, host: &str, argv: &[&str]) -> CommandOutput {
        let limited = [&["timeout", "--kill-after=5", COMMAND_SECONDS_MAX], argv].concat();
        CommandOutput::run(&mut self.command_on(host, &limited))
    }

    /// Runs a shell command on a host.
    pub fn sh(&self, host: &str, line: &str) -> CommandOutput {
        self.run(host, &["sh", "-c", line])
    }

    /// Runs a shell command in a directory, with the files of this machine, and the daemon and the network of a host.
    pub fn workstation(&self, host: &str, dir: &Path, line: &str) -> CommandOutput {
        let mounts = format!("--mount=/proc/{}/ns/mnt", std::process::id());
        let script = format!("cd '{}' || exit; {line}", dir.display());
        self.run(host, &["nsenter", &mounts, "sh", "-c", &script])
    }

    /// Runs `drover` on a host. Words are split like in a shell, with single quotes.
    pub fn drover(&self, host: &str, args: &str) -> CommandOutput {
        self.run_program(host, "drover", args)
    }

    /// Runs the `docker` client on a host.
    pub fn docker(&self, host: &str, args: &str) -> CommandOutput {
        self.run_program(host, "docker", args)
    }

    /// Runs a program on a host. Words are split like in a shell, with single quotes.
    pub fn run_program(&self, host: &str, program: &str, args: &str) -> CommandOutput {
        let args = split(args);
        let argv: Vec<&str> = [program].into_iter().chain(args.iter().map(String::as_str)).collect();
        self.run(host, &argv)
    }

    /// Creates a service without tasks, as a write to the cluster. It succeeds too if the service exists: while managers
    /// fail, the outcome of an earlier attempt may be unknown.
    pub fn write(&self, host: &str, service: &str) -> Result<(), String> {
        let create = format!("service create --detach --name {service} --replicas 0 drover/whoami");
        let Err(error) = self.drover(host, &create).into_result() else { return Ok(()) };
        self.drover(host, &format!("service inspect {service}")).into_result().map(drop).map_err(|_| error)
    }

    /// Kills the daemon of a host, and deletes the bridges that it may have created, so that dockerd gets its usual subnets.
    pub fn prepare_for_dockerd(&self, host: &str) {
        self.run_lab("kill", &["--daemon", host]).success();
        for bridge in ["drover0", "drover1"] {
            self.sh(host, &format!("if ip link show {bridge}; then ip link delete {bridge}; fi")).success();
        }
    }

    /// Restarts a daemon on a file system whose size a remount can change, and returns the path of that. The mount exists
    /// only in the namespace of the host.
    pub fn move_data_root_to_tmpfs(&self, host: &str) -> String {
        let data = self.host_dir(host).join("data").display().to_string();
        self.run_lab("kill", &["--daemon", host]).success();
        let mount =
            format!("cp -a {data} {data}.copy && mount -t tmpfs data {data} && cp -a {data}.copy/. {data}");
        self.sh(host, &mount).success();
        self.run_lab("start", &[host]).success();
        data
    }

    /// Returns the names of all hosts.
    pub fn hosts(&self) -> Vec<&str> {
        self.addresses.keys().map(String::as_str).collect()
    }

    /// Returns the names of all hosts except some.
    pub fn hosts_except(&self, excluded: &[&str]) -> Vec<&str> {
        self.hosts().into_iter().filter(|host| !excluded.contains(host)).collect()
    }

    pub fn address(&self, host: &str) -> Ipv4Addr {
        self.addresses[host]
    }

    pub fn addresses(&self, hosts: &[&str]) -> Vec<Ipv4Addr> {
        hosts.iter().map(|host| self.address(host)).collect()
    }

    /// Returns the process id of a host's daemon, if it runs.
    pub fn daemon_pid(&self, host: &str) -> Option<i32> {
        let text = self.run_lab("ps", &[]).success();
        let line = text.lines().find(|line| line.split_whitespace().next() == Some(host))?;
        line.split_whitespace().skip(2).find_map(|word| word.parse().ok())
    }

    /// Returns the directory of a host.
    pub fn host_dir(&self, host: &str) -> PathBuf {
        Path::new(LABS_DIR).join(&self.name).join("hosts").join(host)
    }

    /// Returns status and manager status of all nodes by hostname, according to `host`.
    pub fn nodes(&self, host: &str) -> Result<BTreeMap<String, (String, String)>, String> {
        let format = "{{.Hostname}}|{{.Status}}|{{.ManagerStatus}}";
        let text = self.run(host, &["drover", "node", "ls", "--format", format]).into_result()?;
        let node = |line: &str| {
            let mut columns = line.split('|').map(str::to_owned);
            Some((columns.next()?, (columns.next()?, columns.next()?)))
        };
        Ok(text.lines().filter_map(node).collect())
    }

    /// Returns the hostname of the leader, according to `host`.
    pub fn leader(&self, host: &str) -> Result<String, String> {
        let nodes = self.nodes(host)?;
        let leader = nodes.iter().find(|(_, (_, manager))| manager == "Leader");
        leader.map(|(name, _)| name.clone()).ok_or_else(|| format!("no leader among {nodes:?}"))
    }

    /// Loads an image archive on all hosts.
    pub fn load_on_all_hosts(&self, archive: &Path) {
        for host in self.hosts() {
            self.drover(host, &format!("image load -i {}", archive.display())).prints(&["Loaded image"]);
        }
    }

    /// Removes the lab. Panics on errors.
    pub fn down(&self) {
        self.run_lab("down", &[]).success();
    }

    fn record_cpu_time(&self) {
        for host in self.hosts() {
            self.cpu_time.record(&format!("drover-{}-{host}", self.name));
        }
    }

    /// Copies the logs of all daemons out of the lab, and returns the pattern of their paths.
    fn save_logs(&self) -> io::Result<PathBuf> {
        // Under sudo, a new directory would belong to root, and the user could not clean the target directory.
        let dir = logs_dir();
        fs::create_dir_all(&dir)?;
        // If `lab up` has failed, only their directories name the hosts.
        for host in fs::read_dir(Path::new(LABS_DIR).join(&self.name).join("hosts"))? {
            let host = host?;
            let log = host.path().join("daemon.log");
            if log.exists() {
                fs::copy(log, dir.join(format!("{}-{}.log", self.name, host.file_name().display())))?;
            }
        }
        Ok(dir.join(format!("{}-*.log", self.name)))
    }

    fn show_logs(&self) {
        for host in self.hosts() {
            let text = fs::read_to_string(self.host_dir(host).join("daemon.log")).unwrap_or_default();
            let lines: Vec<&str> = text.lines().filter(|line| !line.contains(" INFO ")).collect();
            let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
            eprintln!("--- {host} of {}:\n{}", self.name, last.join("\n"));
        }
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show_logs();
            match self.save_logs() {
                Ok(files) => eprintln!("the complete logs of the daemons are {}", files.display()),
                Err(error) => eprintln!("the logs of {} were not saved: {error}", self.name),
            }
        }
        self.record_cpu_time();
        // `cargo xtask test` reads this line. libtest would capture the output of `eprintln!`.
        let line = format!("lab CPU time: {:.1} s\n", self.cpu_time.total().as_secs_f64());
        let _ = io::stderr().write_all(line.as_bytes());
        if !Path::new(LABS_DIR).join(&self.name).exists() {
            return;
        }
        let output = self.run_lab("down", &[]);
        if !output.is_success() {
            eprintln!("not removed after a test: {}", output.stderr);
        }
    }
}

/// Parses a line of `lab ps`.
fn address(line: &str) -> Option<(String, Ipv4Addr)> {
    let mut columns = line.split_whitespace();
    Some((columns.next()?.to_owned(), columns.next()?.parse().ok()?))
}

/// Splits a text at spaces that are not between single quotes.
fn split(text: &str) -> Vec<String> {
    let mut words = vec![None::<String>];
    let mut is_quoted = false;
    for letter in text.chars() {
        match letter {
            '\'' => {
                is_quoted = !is_quoted;
                words.last_mut().unwrap().get_or_insert_default();
            }
            ' ' if !is_quoted => words.push(None),
            letter => words.last_mut().unwrap().get_or_insert_default().push(letter),
        }
    }
    words.into_iter().flatten().collect()
}
