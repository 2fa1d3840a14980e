//! Pulls of an image from a registry on the same machine.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::super::side::Side;
use super::runs::{ClientProgram, median};
use xtask::program;

/// On the loopback interface of the side's own network namespace.
const REGISTRY_ADDRESS: &str = "127.0.0.1:5000";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the median time of pulling an image that the client does not have.
pub fn measure(side: &Side, client: &ClientProgram, archive: &Path, rounds: usize) -> Result<Duration> {
    let registry = Registry::start(side)?;
    let name = format!("{REGISTRY_ADDRESS}/pulled");
    registry.push(side, archive, &name)?;
    let mut times = Vec::new();
    for _ in 0..rounds.max(1) {
        let started = Instant::now();
        program::output(&mut client.command(&["pull", "-q", &name]))?;
        times.push(started.elapsed());
        program::output(&mut client.command(&["rmi", &name]))?;
    }
    median(times)
}

/// Debian's `docker-registry`, which is stopped when it is dropped.
struct Registry(Child);

impl Registry {
    fn start(side: &Side) -> Result<Self> {
        let dir = side.config.socket.parent().context("the socket has no parent directory")?.join("registry");
        fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
        let config = dir.join("config.yml");
        let text = format!(
            "version: 0.1\nlog:\n  level: error\nstorage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: {REGISTRY_ADDRESS}\n",
            dir.join("data").display()
        );
        fs::write(&config, text).with_context(|| format!("write {}", config.display()))?;
        // An interrupted benchmark exits without dropping it.
        let mut serve = side.command_in_network("setpriv");
        serve.args(["--pdeathsig=KILL", "docker-registry"]);
        serve.arg("serve").arg(&config).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self(serve.spawn().context("start docker-registry")?))
    }

    /// Pushes the image of an archive, and retries until the registry responds.
    fn push(&self, side: &Side, archive: &Path, name: &str) -> Result<()> {
        let started = Instant::now();
        loop {
            let mut copy = side.command_in_network("skopeo");
            copy.args(["copy", "--quiet", "--dest-tls-verify=false"]);
            copy.arg(format!("docker-archive:{}", archive.display())).arg(format!("docker://{name}"));
            match program::output(&mut copy) {
                Ok(_) => return Ok(()),
                Err(error) if started.elapsed() > TIMEOUT => bail!(error.context("push to the registry")),
                Err(_) => std::thread::sleep(Duration::from_millis(100)),
            }
        }
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _reaped = self.0.wait();
    }
}
