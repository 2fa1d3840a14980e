//! Backups and a restore of many small files, on a distant S3 server.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use harness::{HttpRelay, S3Server};
use nix::sched::{CloneFlags, setns};

use super::{Lab, Measurement, SETTLE_TIME, daemon_memory, measure, print_verdict};
use xtask::program;

const ROUND_TRIP: Duration = Duration::from_millis(50);
const FILES_PER_DIRECTORY: usize = 10;
const FILE_BYTES: usize = 2000;
/// The time without a request after which the work that follows a command, such as the retention, has ended.
const IDLE_TIME: Duration = Duration::from_secs(10);

/// Runs the server, the relay and restic in the network namespace of the host.
pub fn compare(lab: &Lab, directories: usize) -> Result<()> {
    let daemon = lab.hosts.daemon_pid("m1")?;
    let run = || {
        setns(File::open(format!("/proc/{daemon}/ns/net"))?, CloneFlags::CLONE_NEWNET)?;
        fs::create_dir_all(lab.path("s3/bucket")).context("create the bucket")?;
        let server = S3Server::start(Path::new(&lab.path("s3")));
        let relay = HttpRelay::start(&server.endpoint, ROUND_TRIP).context("start the relay")?;
        Comparison { lab, relay, daemon }.run(directories)
    };
    thread::scope(|scope| scope.spawn(run).join().expect("the comparison does not panic"))
}

struct Comparison<'a> {
    lab: &'a Lab,
    relay: HttpRelay,
    daemon: u32,
}

impl Comparison<'_> {
    fn run(&self, directories: usize) -> Result<()> {
        self.set_target()?;
        let volume = self.lab.start_service("/data", "busybox sleep 99999", "true")?;
        fill(Path::new(&volume), directories).context("fill the volume")?;
        let files = directories * FILES_PER_DIRECTORY;
        println!("\n{files} files in {directories} directories, on an S3 server {ROUND_TRIP:?} away");

        let backup = ["backup", volume.as_str()];
        self.step("First backup", &[&["init"], &backup], &["backup", "run"])?;
        fs::write(format!("{volume}/0/0/0"), "changed").context("change a file")?;
        self.step("Backup after one change", &[&backup], &["backup", "run"])?;

        // A restore usually runs on another host.
        fs::remove_dir_all(self.lab.path("restic-cache")).context("remove the cache of restic")?;
        let restore = ["restore", "latest", "--target", &self.lab.path("restored")];
        self.step("Restore", &[&restore], &["volume", "restore", "data", "--as", "copy"])?;
        let copy = self.lab.drover("volume inspect -f '{{.Mountpoint}}' copy")?;
        program::run(Command::new("diff").args(["--recursive", "--brief", &volume, &copy]))
    }

    fn set_target(&self) -> Result<()> {
        let (credentials, passphrase) = (self.lab.path("credentials"), self.lab.path("passphrase"));
        let (id, secret) = (S3Server::ACCESS_KEY_ID, S3Server::SECRET_ACCESS_KEY);
        fs::write(&credentials, format!("AWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={secret}\n"))
            .context("write the credentials")?;
        let target = format!("s3://bucket/drover --endpoint {}", self.relay.endpoint);
        let files = format!("--credentials-file {credentials} --passphrase-file {passphrase}");
        self.lab.drover(&format!("backup target set {target} {files}"))?;
        self.lab.drover("backup run")?;
        self.requests_until_idle();
        Ok(())
    }

    /// Compares some commands of restic with one of Drover.
    fn step(&self, title: &str, restic_commands: &[&[&str]], drover_args: &[&str]) -> Result<()> {
        let repository = format!("s3:{}/bucket/restic", self.relay.endpoint);
        thread::sleep(SETTLE_TIME);
        let mut restic = Measurement { seconds: 0.0, peak_mebibytes: 0.0 };
        for args in restic_commands {
            let command = self.lab.restic(&repository, args)?;
            restic.seconds += command.seconds;
            restic.peak_mebibytes = restic.peak_mebibytes.max(command.peak_mebibytes);
        }
        let restic_requests = self.relay.take_requests().len() as f64;
        // Drover would otherwise wait for the files that restic has left unsynced.
        program::run(Command::new("sync").arg("--file-system").arg(self.lab.path("s3")))?;

        let command = self.lab.hosts.cluster.command_on("m1", drover_args);
        let drover = measure(command, |_| daemon_memory(self.daemon))?;
        let requests = self.requests_until_idle();
        let volume_requests = requests.iter().filter(|line| line.contains("volumes")).count();

        println!("\n{title:<44} {:>10} {:>10}", "restic", "Drover");
        for (label, restic, drover) in [
            ("time, s", restic.seconds, drover.seconds),
            ("requests", restic_requests, requests.len() as f64),
            ("requests for the volume", restic_requests, volume_requests as f64),
            ("peak PSS in MiB", restic.peak_mebibytes, drover.peak_mebibytes),
        ] {
            println!("{label:<44} {restic:>10.2} {drover:>10.2}");
        }
        print_verdict("times as long as restic's", drover.seconds / restic.seconds, 1.5);
        print_verdict("times as many requests as restic's", requests.len() as f64 / restic_requests, 2.0);
        print_verdict("peak PSS with the daemon, MiB", drover.peak_mebibytes, 300.0);
        Ok(())
    }

    fn requests_until_idle(&self) -> Vec<String> {
        let mut requests = self.relay.take_requests();
        loop {
            thread::sleep(IDLE_TIME);
            let later = self.relay.take_requests();
            if later.is_empty() {
                return requests;
            }
            requests.extend(later);
        }
    }
}

/// Writes files without duplicates, which compress to half of their size. A hundred directories share a parent.
fn fill(volume: &Path, directories: usize) -> Result<()> {
    let mut random = File::open("/dev/urandom")?;
    let mut content = [0; FILE_BYTES];
    for index in 0..directories {
        let directory = volume.join(format!("{}/{}", index / 100, index % 100));
        fs::create_dir_all(&directory)?;
        for name in 0..FILES_PER_DIRECTORY {
            random.read_exact(&mut content[..FILE_BYTES / 2])?;
            fs::write(directory.join(name.to_string()), content)?;
        }
    }
    program::run(Command::new("sync").arg("--file-system").arg(volume))
}
