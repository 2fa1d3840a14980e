//! The duration of a ten-step `docker build`, cold and cached, and of a rebuild with a large context. The same client
//! uses the BuildKit of dockerd and Drover.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::container::runs::{ClientProgram, median};
use crate::{CommonArguments, Environment, drover, swarm};
use xtask::{image, program};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of builds; medians are printed
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Number of files in the large context
    #[arg(long, default_value_t = 50_000)]
    files: usize,
    #[command(flatten)]
    pub setting: CommonArguments,
}

/// Ten steps after `FROM`, as in the image of a small service.
const DOCKERFILE: &str = "FROM busybox
ENV NAME=service
WORKDIR /srv
COPY assets assets
RUN find assets | wc -l > count
RUN dd if=/dev/zero of=data bs=1M count=20 2>/dev/null
RUN mkdir cache && touch cache/empty
COPY Dockerfile .
RUN chown -R 7 /srv
USER 7
CMD [\"cat\", \"count\"]
";
/// Number and size of the copied files.
const FILES: (usize, usize) = (500, 8 << 10);

const LARGE_DOCKERFILE: &str = "FROM busybox\nCOPY assets /assets\n";
const LARGE_CONTEXT_FILE_BYTES: usize = 1 << 10;
const FILES_PER_DIRECTORY: usize = 500;

/// One build.
struct Build {
    time: Duration,
    /// The amount of the context that the client reports as transferred.
    transferred: String,
}

/// The results of one daemon.
struct Measurement {
    cold: Duration,
    cached: Duration,
    large_first: Build,
    large_unchanged: Build,
}

/// What both daemons get.
struct Setup {
    base: PathBuf,
    small: PathBuf,
    large: PathBuf,
    /// The configuration directory of the client, so that no builder of the user is selected.
    config: PathBuf,
    rounds: usize,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments, environment: &Environment<'_>) -> Result<()> {
    let at = |name: &str| environment.work_dir.path().join(name);
    let setup = Setup {
        base: image::build("busybox", false)?,
        small: at("small-context"),
        large: at("large-context"),
        config: at("docker-config"),
        rounds: arguments.rounds.max(1),
    };
    write_context(&setup.small, DOCKERFILE, FILES)?;
    write_context(&setup.large, LARGE_DOCKERFILE, (arguments.files.max(1), LARGE_CONTEXT_FILE_BYTES))?;
    link_buildx(&setup.config)?;
    print!("client: {}", program::output(Command::new("docker").arg("--version"))?);
    let mut rows = Vec::new();
    if !environment.is_drover_only {
        let side = swarm::start(&environment.work_dir)?;
        rows.push(("BuildKit", setup.measure(&ClientProgram::docker(&side.config.socket))?));
    }
    let side = drover::start(&environment.work_dir, environment.drover)?;
    rows.push(("Drover", setup.measure(&ClientProgram::docker(&side.config.socket))?));
    print_tables(&rows, arguments);
    Ok(())
}

fn print_tables(rows: &[(&str, Measurement)], arguments: &Arguments) {
    let first = &rows[0].1;
    let time = |time: Duration, other: Duration| {
        format!("{:>7} ms {:>5.1}×", time.as_millis(), other.div_duration_f64(time))
    };
    println!("\n{:<12} {:>17} {:>17}", "ten steps", "cold", "cached");
    for (name, row) in rows {
        println!("{name:<12} {} {}", time(row.cold, first.cold), time(row.cached, first.cached));
    }
    let build =
        |build: &Build, other: &Build| format!("{} {:>12}", time(build.time, other.time), build.transferred);
    let title = format!("{} files", arguments.files);
    println!("\n{title:<12} {:>17}  transferred {:>17}  transferred", "first", "unchanged");
    for (name, row) in rows {
        println!(
            "{name:<12} {} {}",
            build(&row.large_first, &first.large_first),
            build(&row.large_unchanged, &first.large_unchanged)
        );
    }
    println!("\n×: how many times as fast as the first line. Medians of {} rounds.", arguments.rounds);
    println!(
        "cold: after builder prune. transferred: as the daemon reports it; BuildKit includes the list of files."
    );
}

/// Makes a `docker-buildx` on the `PATH` a plugin of the client, which does not look there.
fn link_buildx(config: &Path) -> Result<()> {
    let plugins = config.join("cli-plugins");
    fs::create_dir_all(&plugins).with_context(|| format!("create {}", plugins.display()))?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|directory| directory.join("docker-buildx"));
    match candidates.find_map(|candidate| candidate.canonicalize().ok()) {
        Some(buildx) => {
            std::os::unix::fs::symlink(buildx, plugins.join("docker-buildx")).context("link buildx")
        }
        None => Ok(()),
    }
}

fn write_context(context: &Path, dockerfile: &str, (count, size_bytes): (usize, usize)) -> Result<()> {
    let write = || {
        for number in 0..count {
            let directory = context.join(format!("assets/{}", number / FILES_PER_DIRECTORY));
            fs::create_dir_all(&directory)?;
            fs::write(
                directory.join(format!("{number}.txt")),
                format!("{number:08}").repeat(size_bytes / 8),
            )?;
        }
        fs::write(context.join("Dockerfile"), dockerfile)
    };
    write().with_context(|| format!("write {}", context.display()))
}

impl Setup {
    fn measure(&self, client: &ClientProgram) -> Result<Measurement> {
        client.load(&self.base)?;
        let (mut cold, mut cached, mut first, mut unchanged) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for _ in 0..self.rounds {
            cold.push(self.build(client, &self.small, &["--no-cache"])?.time);
            cached.push(self.build(client, &self.small, &[])?.time);
            self.prune(client)?;
        }
        for _ in 0..self.rounds {
            first.push(self.build(client, &self.large, &[])?);
            unchanged.push(self.build(client, &self.large, &[])?);
            self.prune(client)?;
        }
        let median_build = |mut builds: Vec<Build>| {
            builds.sort_by_key(|build| build.time);
            builds.swap_remove(builds.len() / 2)
        };
        Ok(Measurement {
            cold: median(cold)?,
            cached: median(cached)?,
            large_first: median_build(first),
            large_unchanged: median_build(unchanged),
        })
    }

    /// Removes the image and the cache, and waits until the disk has nothing left to write.
    fn prune(&self, client: &ClientProgram) -> Result<()> {
        program::output(&mut self.command(client, &["rmi", "built"]))?;
        program::output(&mut self.command(client, &["builder", "prune", "--all", "--force"]))?;
        program::output(Command::new("sync").arg("-f").arg(&self.large)).map(drop)
    }

    fn command(&self, client: &ClientProgram, arguments: &[&str]) -> Command {
        let mut command = client.command(arguments);
        command.env("DOCKER_CONFIG", &self.config).env("DOCKER_BUILDKIT", "1").env_remove("BUILDX_BUILDER");
        command
    }

    fn build(&self, client: &ClientProgram, context: &Path, flags: &[&str]) -> Result<Build> {
        let mut command = self.command(client, &["build", "--progress=plain", "-t", "built"]);
        let started = Instant::now();
        let output = command.args(flags).arg(context).output().context("start docker build")?;
        let time = started.elapsed();
        let progress = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{} failed:\n{progress}", program::format_command(&command));
        let transferred =
            transferred(&progress).with_context(|| format!("find the transfer in:\n{progress}"))?;
        Ok(Build { time, transferred: transferred.to_owned() })
    }
}

/// Returns the last amount of the context in the progress of a build. The client prints none for 0 bytes.
fn transferred(progress: &str) -> Option<&str> {
    let (_, rest) = progress.rsplit_once("transferring context:")?;
    Some(rest.split_whitespace().next().filter(|word| word.ends_with('B')).unwrap_or("0B"))
}
