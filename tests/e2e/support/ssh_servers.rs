//! OpenSSH servers on the hosts of a lab, and a workstation that can log in to them.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::{BackgroundProcess, CommandOutput, Lab, drover, eventually};

/// A server on port 22 of some hosts, which accepts one key for root.
pub struct SshServers {
    dir: TempDir,
    _servers: Vec<BackgroundProcess>,
}

impl SshServers {
    /// Starts servers whose sessions have `drover` and `docker` from `remote` in [`Self::dir`], and the host's daemon.
    pub fn start(lab: &Lab, hosts: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let programs = dir.path().join("remote");
        fs::create_dir(&programs).unwrap();
        for name in ["drover", "docker"] {
            symlink(drover(), programs.join(name)).unwrap();
        }
        Self::start_in(dir, lab, hosts, |host| {
            format!(
                "PATH={}:/usr/bin:/bin DROVER_HOST=unix://{}",
                programs.display(),
                lab.socket(host).display()
            )
        })
    }

    fn start_in(dir: TempDir, lab: &Lab, hosts: &[&str], variables: impl Fn(&str) -> String) -> Self {
        let path = dir.path().display().to_string();
        create_workstation(&path);
        let mut servers = Vec::new();
        for &host in hosts {
            let (config, log) = (format!("{path}/{host}.conf"), format!("{path}/{host}.log"));
            let text = format!(
                "ListenAddress {}\nHostKey {path}/host_key\nAuthorizedKeysFile {path}/key.pub\nStrictModes no\nUsePAM no\n\
                 AuthenticationMethods publickey\nPermitRootLogin prohibit-password\nPidFile none\nSetEnv {}\n",
                lab.address(host),
                variables(host)
            );
            fs::write(&config, text).unwrap();
            let line =
                format!("mkdir -p /run/sshd && exec \"$(command -v sshd)\" -D -e -f {config} 2>>{log}");
            servers.push(BackgroundProcess::start(lab.command_on(host, &["sh", "-c", &line])));
            eventually("sshd listens", || {
                let text = fs::read_to_string(&log).unwrap_or_default();
                if text.contains("Server listening") { Ok(()) } else { Err(text) }
            });
        }
        Self { dir, _servers: servers }
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns how many logins a host has accepted.
    pub fn logins(&self, host: &str) -> usize {
        fs::read_to_string(self.dir().join(format!("{host}.log")))
            .unwrap()
            .matches("Accepted publickey")
            .count()
    }

    /// Makes ssh ask whether it should trust the hosts.
    pub fn forget_host_keys(&self) {
        fs::write(self.dir().join("known_hosts"), "").unwrap();
    }

    /// Returns shell commands that give the rest of a line the programs and the contexts of the workstation.
    pub fn environment(&self) -> String {
        let path = self.dir().display();
        format!(
            "unset DROVER_HOST DOCKER_HOST DOCKER_CONTEXT; export PATH=\"{path}/bin:$PATH\" DOCKER_CONFIG={path}/docker;"
        )
    }

    /// Runs a shell command on the workstation: this machine, which is no node.
    pub fn sh(&self, line: &str) -> CommandOutput {
        let script = format!("{} {line}", self.environment());
        CommandOutput::run(Command::new("timeout").args(["--kill-after=5", "180", "sh", "-c", &script]))
    }
}

fn create_workstation(path: &str) {
    for key in ["host_key", "key"] {
        let file = format!("{path}/{key}");
        CommandOutput::run(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &file]))
            .success();
    }
    let host_key = fs::read_to_string(format!("{path}/host_key.pub")).unwrap();
    fs::write(format!("{path}/known_hosts"), format!("* {host_key}")).unwrap();
    let config =
        format!("IdentityFile {path}/key\nIdentityAgent none\nUserKnownHostsFile {path}/known_hosts\n");
    fs::write(format!("{path}/ssh_config"), config).unwrap();
    fs::create_dir(format!("{path}/bin")).unwrap();
    symlink(drover(), format!("{path}/bin/drover")).unwrap();
    // ssh does not look for its configuration in `HOME`.
    let wrapper = format!("{path}/bin/ssh");
    fs::write(&wrapper, format!("#!/bin/sh\nexec /usr/bin/ssh -F {path}/ssh_config \"$@\"\n")).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
}
