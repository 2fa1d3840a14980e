//! Debian's docker-registry, as an external registry.

use std::fs;
use std::path::{Path, PathBuf};

use super::background_process::BackgroundProcess;
use super::lab::Lab;
use super::wait::eventually;

/// A registry on a host, which is killed when it is dropped.
pub struct DockerRegistry<'a> {
    lab: &'a Lab,
    host: &'a str,
    pid_file: PathBuf,
    _client: BackgroundProcess,
    /// Its log, with all requests.
    pub log: PathBuf,
}

impl<'a> DockerRegistry<'a> {
    /// Starts a registry that listens on an address of a host, with its files in a directory.
    pub fn start(lab: &'a Lab, host: &'a str, address: &str, dir: &Path) -> Self {
        let (config, log, pid_file) =
            (dir.join("registry.yml"), dir.join("registry.log"), dir.join("registry.pid"));
        let text = format!(
            "version: 0.1\nlog:\n  level: info\nstorage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: {address}\n",
            dir.join("registry").display()
        );
        fs::write(&config, text).unwrap();
        let line = format!(
            "echo $$ > {}; exec docker-registry serve {} > {} 2>&1",
            pid_file.display(),
            config.display(),
            log.display()
        );
        let client = BackgroundProcess::start(lab.command_on(host, &["sh", "-c", &line]));
        // Until then, the registry of the daemon may answer on the same port.
        let probe = format!("grep -q 'listening on' {} && curl -sSf http://{address}/v2/", log.display());
        eventually("the registry answers", || lab.sh(host, &probe).into_result());
        Self { lab, host, pid_file, _client: client, log }
    }
}

impl Drop for DockerRegistry<'_> {
    fn drop(&mut self) {
        // It is no child of this process, and may have been killed with its host.
        let _killed = self.lab.sh(self.host, &format!("kill -9 $(cat {})", self.pid_file.display()));
    }
}
