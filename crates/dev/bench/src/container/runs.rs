//! Runs of containers through a command line client.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::Arguments;
use xtask::program;

/// A command line client and the daemon that it connects to.
pub struct ClientProgram {
    program: PathBuf,
    host: String,
}

/// Median times of one run, and of all runs started at the same time.
pub struct Times {
    pub sequential: Duration,
    pub concurrent: Duration,
}

impl ClientProgram {
    /// Creates a client program for a socket.
    pub fn new(program: &Path, socket: &Path) -> Self {
        Self { program: program.to_owned(), host: format!("unix://{}", socket.display()) }
    }

    /// Creates a `docker` client for a socket.
    pub fn docker(socket: &Path) -> Self {
        Self::new(Path::new("docker"), socket)
    }

    /// Returns a command of the client.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.env("DOCKER_HOST", &self.host).args(arguments);
        command
    }

    pub fn load(&self, archive: &Path) -> Result<()> {
        program::output(self.command(&["load", "-q", "-i"]).arg(archive)).map(drop)
    }

    fn start_container(&self) -> Result<Child> {
        let mut run = self.command(&["run", "--rm", "busybox", "true"]);
        run.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit());
        run.spawn().with_context(|| format!("start {}", program::format_command(&run)))
    }
}

/// Measures `run --rm` with a client.
pub fn measure(client: &ClientProgram, arguments: &Arguments) -> Result<Times> {
    measure_runs(arguments, || client.start_container())
}

/// Measures the processes that `spawn` starts, sequentially and concurrently. Returns medians over the rounds.
pub fn measure_runs(arguments: &Arguments, spawn: impl Fn() -> Result<Child>) -> Result<Times> {
    // The first run is a warm-up, which fills the caches.
    wait_for_success(spawn()?)?;
    let (mut sequential, mut concurrent) = (Vec::new(), Vec::new());
    for _ in 0..arguments.rounds.max(1) {
        for _ in 0..arguments.containers {
            let started = Instant::now();
            wait_for_success(spawn()?)?;
            sequential.push(started.elapsed());
        }
        let started = Instant::now();
        let runs = (0..arguments.containers).map(|_| spawn()).collect::<Result<Vec<_>>>()?;
        runs.into_iter().try_for_each(wait_for_success)?;
        concurrent.push(started.elapsed());
    }
    Ok(Times { sequential: median(sequential)?, concurrent: median(concurrent)? })
}

fn wait_for_success(mut run: Child) -> Result<()> {
    let status = run.wait().context("wait for a run")?;
    if status.success() { Ok(()) } else { bail!("a run failed: {status}") }
}

/// Returns the median.
pub fn median(mut times: Vec<Duration>) -> Result<Duration> {
    times.sort_unstable();
    times.get(times.len() / 2).copied().context("nothing was measured")
}
