//! Distribution of a large image: five nodes start it from a registry behind a slow link, first each for itself, then as
//! a cluster.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::lab_hosts::LabHosts;
use crate::{binary, report};
use xtask::demo::{require_root, wait_for};
use xtask::{dist, image};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Size of the image in megabytes, in layers of 100 MB
    #[arg(long, default_value_t = 500)]
    megabytes: usize,
    /// Rate of the registry's link in Mbit/s
    #[arg(long, default_value_t = 1000)]
    link: u32,
    /// Use an unoptimized build, for a first look
    #[arg(long)]
    quick: bool,
}

const LAB: &str = "bench-distribution";
const WORKERS: usize = 5;
const REGISTRY: &str = "m1:5000";
const IMAGE: &str = "m1:5000/large:1";
const LAYER_MEGABYTES: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(300);

/// What one way of starting the image took.
struct Measurement {
    time: Duration,
    /// The bytes that the registry's host has sent.
    sent: u64,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let drover = binary::selected_or_built(dist::Arguments { quick: arguments.quick })?;
    let base = image::build("busybox", false)?;
    report::warn_about_load();
    let lab = Lab::up(drover)?;
    lab.start_registry()?;
    lab.push_image(&base, arguments.megabytes)?;
    lab.hosts.limit_link("m1", arguments.link)?;

    let alone = lab.measure(|| lab.pull_on_each_worker())?;
    lab.form_cluster()?;
    let cluster = lab.measure(|| lab.start_service())?;

    let (megabytes, link) = (arguments.megabytes, arguments.link);
    println!("\n{WORKERS} nodes start an image of {megabytes} MB from a registry behind {link} Mbit/s");
    for (title, Measurement { time, sent }) in [("each node alone", &alone), ("as a cluster", &cluster)] {
        println!("{title:<18} {:>8.1} s {:>8} MB sent by the registry", time.as_secs_f64(), sent / 1_000_000);
    }
    println!(
        "ratio {:>14.1}× {:>7.1}×",
        alone.time.as_secs_f64() / cluster.time.as_secs_f64(),
        alone.sent as f64 / cluster.sent.max(1) as f64
    );
    Ok(())
}

/// Hosts with a registry.
struct Lab {
    hosts: LabHosts,
    /// The files of the registry.
    directory: PathBuf,
}

impl Lab {
    fn up(drover: PathBuf) -> Result<Self> {
        let workers = WORKERS.to_string();
        let flags = ["--managers", "1", "--workers", &workers, "--no-init", "--insecure-registry", REGISTRY];
        let hosts = LabHosts::up(drover, LAB, &flags)?;
        let directory = hosts.directory().join("registry");
        fs::create_dir_all(&directory).with_context(|| format!("create {}", directory.display()))?;
        Ok(Self { hosts, directory })
    }

    /// Starts Debian's docker-registry, which ends with the lab.
    fn start_registry(&self) -> Result<()> {
        let config = self.directory.join("config.yml");
        let text = format!(
            "version: 0.1\nlog:\n  level: error\nstorage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: 0.0.0.0:5000\n",
            self.directory.join("data").display()
        );
        fs::write(&config, text).with_context(|| format!("write {}", config.display()))?;
        let mut serve: Command = self.hosts.cluster.lab_command("exec");
        serve.args(["m1", "--", "docker-registry", "serve"]).arg(&config);
        serve.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let _runs_until_the_lab_ends = serve.spawn().context("start docker-registry")?;
        wait_for("the registry responds", TIMEOUT, || {
            Ok(self.hosts.sh("w1", &format!("curl -sSf http://{REGISTRY}/v2/")).ok())
        })
        .map(drop)
    }

    /// Builds the image and pushes it, and leaves it nowhere else. Half of its data cannot be compressed.
    fn push_image(&self, base: &Path, megabytes: usize) -> Result<()> {
        let context = self.directory.join("context");
        fs::create_dir_all(&context).with_context(|| format!("create {}", context.display()))?;
        let mut dockerfile = "FROM busybox\n".to_owned();
        for number in 0..megabytes.div_ceil(LAYER_MEGABYTES) {
            let size = LAYER_MEGABYTES.min(megabytes - number * LAYER_MEGABYTES) << 20;
            let mut data = vec![0; size];
            let random =
                File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut data[..size / 2]));
            random.context("read random data")?;
            fs::write(context.join(format!("data{number}")), data).context("write the data of the image")?;
            dockerfile += &format!("COPY data{number} /\n");
        }
        fs::write(context.join("Dockerfile"), dockerfile).context("write the Dockerfile")?;
        self.hosts.run_on("m1", &["load", "-i", &base.display().to_string()])?;
        self.hosts.run_on("m1", &["build", "-q", "-t", IMAGE, &context.display().to_string()])?;
        self.hosts.run_on("m1", &["push", IMAGE])?;
        self.hosts.run_on("m1", &["system", "prune", "--all", "--force"])?;
        Ok(())
    }

    fn measure(&self, start: impl FnOnce() -> Result<()>) -> Result<Measurement> {
        let (sent, started) = (self.bytes_sent()?, Instant::now());
        start()?;
        Ok(Measurement { time: started.elapsed(), sent: self.bytes_sent()? - sent })
    }

    fn bytes_sent(&self) -> Result<u64> {
        let text = self.hosts.sh("m1", "cat /proc/net/dev")?;
        let lines =
            text.lines().filter_map(|line| line.split_once(':')).filter(|(name, _)| name.trim() != "lo");
        // The ninth column.
        Ok(lines.filter_map(|(_, columns)| columns.split_whitespace().nth(8)?.parse::<u64>().ok()).sum())
    }

    fn pull_on_each_worker(&self) -> Result<()> {
        let runs: Vec<_> = self
            .hosts
            .workers()
            .map(|host| {
                let mut command = self.hosts.cluster.command_on(host, &["run", "--rm", IMAGE, "true"]);
                command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().context("start drover")
            })
            .collect();
        for run in runs {
            let status = run?.wait().context("wait for drover")?;
            if !status.success() {
                bail!("a worker cannot run the image: {status}");
            }
        }
        Ok(())
    }

    /// Removes the image from the workers, and makes all hosts a cluster.
    fn form_cluster(&self) -> Result<()> {
        let address = self.hosts.address("m1")?;
        self.hosts.run_on("m1", &["swarm", "init", "--advertise-addr", &address])?;
        let token = self.hosts.run_on("m1", &["swarm", "join-token", "--quiet", "worker"])?;
        for host in self.hosts.workers() {
            self.hosts.run_on(host, &["system", "prune", "--all", "--force"])?;
            self.hosts
                .run_on(host, &["swarm", "join", "--token", token.trim(), &format!("{address}:2377")])?;
        }
        Ok(())
    }

    fn start_service(&self) -> Result<()> {
        let replicas = WORKERS.to_string();
        let flags = ["--detach", "--name", "large", "--replicas", &replicas, "--replicas-max-per-node", "1"];
        let create =
            [&["service", "create"], &flags[..], &["--constraint", "node.role==worker", IMAGE]].concat();
        self.hosts.run_on("m1", &[&create[..], &["sleep", "1000"]].concat())?;
        wait_for("all replicas run", TIMEOUT, || {
            let running = self.hosts.cluster.running_replicas("m1", "large")?.len();
            Ok((running == WORKERS).then_some(()))
        })
        .map(drop)
    }
}
