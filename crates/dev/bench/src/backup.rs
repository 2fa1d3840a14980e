//! Backups of a volume beside restic, into a directory and to S3, and the pause of PostgreSQL under load.

mod s3;

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::S3Server;

use crate::lab_hosts::LabHosts;
use crate::report::print_verdict;
use crate::{binary, memory, report};
use xtask::demo::{require_root, wait_for};
use xtask::{dist, image, program};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Sizes of the volume in megabytes; the disk needs three times the largest, and 0 omits them
    #[arg(long, value_delimiter = ',', default_value = "1000,10000")]
    megabytes: Vec<usize>,
    /// Directories of ten small files each, which are saved to a distant S3 server; 0 omits them
    #[arg(long, default_value_t = 10_000)]
    directories: usize,
    /// Scale factor of pgbench; 10 makes a volume of about 300 MB, and 0 omits the database
    #[arg(long, default_value_t = 10)]
    scale: u32,
    /// Use an unoptimized build, for a first look
    #[arg(long)]
    quick: bool,
}

const MEGABYTE: usize = 1_000_000;
const FILE_MEGABYTES: usize = 10;
const PAUSE_ROUNDS: usize = 6;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Longer than the time for which a written file counts as changing.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// What a backup took.
struct Measurement {
    seconds: f64,
    peak_mebibytes: f64,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let version =
        program::output(Command::new("restic").arg("version")).context("run `make programs-backups`")?;
    let drover = binary::selected_or_built(dist::Arguments { quick: arguments.quick })?;
    report::warn_about_load();
    print!("{version}");
    for &megabytes in arguments.megabytes.iter().filter(|megabytes| **megabytes > 0) {
        Lab::up(&drover, "busybox")?.compare(megabytes)?;
    }
    if arguments.directories > 0 {
        s3::compare(&Lab::up(&drover, "busybox")?, arguments.directories)?;
    }
    if arguments.scale > 0 {
        Lab::up(&drover, "postgres")?.measure_pauses(arguments.scale)?;
    }
    Ok(())
}

/// One host, whose target already has its image.
struct Lab {
    hosts: LabHosts,
}

impl Lab {
    fn up(drover: &Path, image: &str) -> Result<Self> {
        let archive = image::build(image, false)?;
        let lab = Self {
            hosts: LabHosts::up(drover.to_owned(), "bench-backup", &["--managers", "1", "--workers", "0"])?,
        };
        let (target, passphrase) = (lab.path("target"), lab.path("passphrase"));
        fs::create_dir(&target).context("create the target")?;
        fs::write(&passphrase, "the passphrase of the benchmark").context("write the passphrase")?;
        lab.hosts.run_on("m1", &["load", "-i", &archive.display().to_string()])?;
        lab.drover("swarm update --dispatcher-heartbeat 30s")?;
        lab.drover(&format!("backup target set {target} --passphrase-file {passphrase}"))?;
        lab.drover("backup run")?;
        Ok(lab)
    }

    fn path(&self, name: &str) -> String {
        self.hosts.host_file("m1", name).display().to_string()
    }

    fn drover(&self, line: &str) -> Result<String> {
        Ok(self.hosts.sh("m1", &format!("drover {line}"))?.trim().to_owned())
    }

    /// Starts a service, waits until a command succeeds in its task, and returns the directory of its volume.
    fn start_service(&self, mount_point: &str, arguments: &str, probe: &str) -> Result<String> {
        let flags =
            format!("--detach --name app --no-resolve-image --mount source=data,target={mount_point}");
        self.drover(&format!("service create {flags} {arguments}"))?;
        wait_for("the service is ready", TIMEOUT, || Ok(self.drover(&format!("exec app.1 {probe}")).ok()))?;
        self.drover("volume inspect -f '{{.Mountpoint}}' data")
    }

    fn backup_command(&self) -> Command {
        self.hosts.cluster.command_on("m1", &["backup", "run"])
    }

    fn restic(&self, repository: &str, args: &[&str]) -> Result<Measurement> {
        let mut command = Command::new("restic");
        command.env("AWS_ACCESS_KEY_ID", S3Server::ACCESS_KEY_ID);
        command.env("AWS_SECRET_ACCESS_KEY", S3Server::SECRET_ACCESS_KEY);
        command.args(["--cache-dir", &self.path("restic-cache")]);
        command.args(["-r", repository, "-p", &self.path("passphrase")]).args(args);
        measure(command, |pid| memory::process_memory(pid).pss)
    }

    fn compare(&self, megabytes: usize) -> Result<()> {
        let volume = self.start_service("/data", "busybox sleep 99999", "true")?;
        fill(Path::new(&volume), megabytes).context("fill the volume")?;
        thread::sleep(SETTLE_TIME);
        let repository = self.path("restic");
        // Drover's first backup creates its repository too.
        let creation = self.restic(&repository, &["init"])?;
        let mut restic_first = self.restic(&repository, &["backup", &volume])?;
        restic_first.seconds += creation.seconds;
        let restic_unchanged = self.restic(&repository, &["backup", &volume])?;
        fs::remove_dir_all(repository).context("remove the repository of restic")?;

        let (daemon, repositories) = (self.hosts.daemon_pid("m1")?, self.path("target/volumes"));
        let first = measure(self.backup_command(), |_| daemon_memory(daemon))?;
        let (stored, written) = (size_bytes(&repositories)?, written_bytes(daemon)?);
        let unchanged = measure(self.backup_command(), |_| daemon_memory(daemon))?;

        println!("\n{:<44} {:>10} {:>10}", format!("A volume of {megabytes} MB"), "restic", "Drover");
        for (label, restic, drover) in [
            ("first backup, s", restic_first.seconds, first.seconds),
            ("first backup, peak PSS in MiB", restic_first.peak_mebibytes, first.peak_mebibytes),
            ("unchanged, s", restic_unchanged.seconds, unchanged.seconds),
        ] {
            println!("{label:<44} {restic:>10.2} {drover:>10.2}");
        }
        print_verdict("first backup, times as long as restic's", first.seconds / restic_first.seconds, 1.5);
        print_verdict(
            "peak PSS with the daemon, MiB",
            first.peak_mebibytes.max(unchanged.peak_mebibytes),
            300.0,
        );
        let written_megabytes = (written_bytes(daemon)? - written) as f64 / MEGABYTE as f64;
        print_verdict("unchanged, MB written with the cluster state", written_megabytes, 1.0);
        print_verdict(
            "unchanged, bytes added to its repository",
            size_bytes(&repositories)?.saturating_sub(stored) as f64,
            0.0,
        );
        Ok(())
    }

    fn measure_pauses(&self, scale: u32) -> Result<()> {
        let arguments = "-e POSTGRES_PASSWORD=bench -e PGUSER=postgres postgres";
        let volume = self.start_service("/var/lib/postgresql/data", arguments, "pg_isready")?;
        self.drover(&format!("exec app.1 pgbench --initialize --quiet --scale {scale}"))?;
        let megabytes = size_bytes(&volume)? / MEGABYTE as u64;
        self.drover("exec --detach app.1 pgbench --no-vacuum --rate 20 --time 86400")?;
        thread::sleep(SETTLE_TIME);
        let files = freezer_files(&self.drover("inspect -f '{{.State.Pid}}' $(drover ps -q)")?)?;
        let is_frozen =
            || files.iter().flat_map(fs::read_to_string).any(|state| !matches!(state.trim(), "0" | "THAWED"));
        let mut pauses = Vec::new();
        for _ in 0..PAUSE_ROUNDS {
            // From the last sample before a freeze to the first after it.
            let (mut thawed_at, mut was_frozen) = (Instant::now(), false);
            sample(self.backup_command(), Duration::from_millis(1), |_| {
                if is_frozen() {
                    was_frozen = true;
                    return;
                }
                if std::mem::take(&mut was_frozen) {
                    pauses.push(thawed_at.elapsed());
                }
                thawed_at = Instant::now();
            })?;
        }
        println!(
            "\nPostgreSQL with {megabytes} MB and 20 transactions/s, pauses of {PAUSE_ROUNDS} backups: {pauses:.0?}"
        );
        print_verdict(
            "longest pause, s",
            pauses.iter().max().context("no freeze was seen")?.as_secs_f64(),
            0.5,
        );
        Ok(())
    }
}

/// Writes files without duplicates, which compress to half of their size.
fn fill(directory: &Path, megabytes: usize) -> Result<()> {
    let mut random = File::open("/dev/urandom")?;
    for start in (0..megabytes).step_by(FILE_MEGABYTES) {
        let mut content = vec![0; FILE_MEGABYTES.min(megabytes - start) * MEGABYTE];
        for block in content.chunks_exact_mut(8000) {
            random.read_exact(&mut block[..4000])?;
        }
        fs::write(directory.join(start.to_string()), content)?;
    }
    program::run(Command::new("sync").arg("--file-system").arg(directory))
}

/// Runs a command, and calls a function with its process id at an interval.
fn sample(mut command: Command, interval: Duration, mut observe: impl FnMut(u32)) -> Result<()> {
    let line = program::format_command(&command);
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let child = child.with_context(|| format!("start {line}"))?;
    let pid = child.id();
    let waiter = thread::spawn(move || child.wait_with_output());
    while !waiter.is_finished() {
        observe(pid);
        thread::sleep(interval);
    }
    let output = waiter.join().expect("waiting does not panic")?;
    ensure!(output.status.success(), "{line} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn measure(command: Command, memory_bytes: impl Fn(u32) -> u64) -> Result<Measurement> {
    let (started, mut peak) = (Instant::now(), 0_u64);
    sample(command, Duration::from_millis(100), |pid| peak = peak.max(memory_bytes(pid)))?;
    Ok(Measurement {
        seconds: started.elapsed().as_secs_f64(),
        peak_mebibytes: peak as f64 / f64::from(1 << 20),
    })
}

/// Returns the proportional set size of a daemon and the children of all its threads, in bytes.
fn daemon_memory(pid: u32) -> u64 {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let children: String =
        threads.flat_map(|thread| fs::read_to_string(thread.path().join("children"))).collect();
    let pids = children.split_whitespace().flat_map(str::parse::<u32>).chain([pid]);
    pids.map(|pid| memory::process_memory(pid).pss).sum()
}

/// Returns the bytes that a process and its ended children have written.
fn written_bytes(pid: u32) -> Result<u64> {
    let text =
        fs::read_to_string(format!("/proc/{pid}/io")).context("read the I/O counters of the daemon")?;
    text.lines()
        .find_map(|line| line.strip_prefix("wchar: ")?.parse().ok())
        .context("the counters lack wchar")
}

fn size_bytes(directory: &str) -> Result<u64> {
    let sizes = program::output(Command::new("find").args([
        directory,
        "-ignore_readdir_race",
        "-type",
        "f",
        "-printf",
        "%s\\n",
    ]))?;
    Ok(sizes.lines().flat_map(str::parse::<u64>).sum())
}

/// Returns the files that may have the state of the freezer of a process, for both versions of cgroups.
fn freezer_files(pid: &str) -> Result<[String; 3]> {
    let cgroups =
        fs::read_to_string(format!("/proc/{pid}/cgroup")).context("read the cgroups of the task")?;
    let path =
        |controller: &str| cgroups.lines().find_map(|line| line.split_once(controller)).unwrap_or_default().1;
    Ok([
        format!("/sys/fs/cgroup{}/cgroup.freeze", path("::")),
        format!("/sys/fs/cgroup/unified{}/cgroup.freeze", path("::")),
        format!("/sys/fs/cgroup/freezer{}/freezer.state", path(":freezer:")),
    ])
}
