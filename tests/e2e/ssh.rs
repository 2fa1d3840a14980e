//! Clients that reach a daemon over SSH.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::support::{BackgroundProcess, CommandOutput, Lab, drover, eventually};

fn run(program: &str, args: &[&str]) -> String {
    CommandOutput::run(Command::new(program).args(args)).success()
}

/// Starts an SSH server on this machine alone, and returns its port. Only the key in the directory is accepted.
fn start_server(dir: &Path, socket: &Path) -> (BackgroundProcess, u16) {
    let path = |name: &str| dir.join(name).display().to_string();
    for key in ["host_key", "key"] {
        run("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &path(key)]);
    }
    fs::copy(dir.join("key.pub"), dir.join("authorized_keys")).unwrap();
    // The server looks there for the program that each client runs.
    for name in ["drover", "docker"] {
        std::os::unix::fs::symlink(drover(), dir.join(name)).unwrap();
    }
    fs::create_dir_all("/run/sshd").unwrap();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let config = format!(
        "ListenAddress 127.0.0.1:{port}\nHostKey {}\nAuthorizedKeysFile {}\nStrictModes no\nUsePAM no\n\
         PermitRootLogin prohibit-password\nPidFile none\nSetEnv PATH={}:/usr/bin:/bin DROVER_HOST=unix://{}\n",
        path("host_key"),
        path("authorized_keys"),
        dir.display(),
        socket.display()
    );
    fs::write(dir.join("sshd_config"), config).unwrap();
    let mut server = Command::new("sshd");
    server.args(["-D", "-e", "-f", &path("sshd_config")]);
    (BackgroundProcess::start(server), port)
}

#[test]
fn clients_reach_a_daemon_over_ssh() {
    let lab = Lab::start("ssh", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    let (_server, port) = start_server(dir.path(), &lab.socket("m1"));
    // Options that users have in ~/.ssh/config.
    let wrapper = dir.path().join("bin/ssh");
    fs::create_dir(dir.path().join("bin")).unwrap();
    let options = "-F none -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR";
    let script = format!("#!/bin/sh\nexec /usr/bin/ssh {options} -i {}/key \"$@\"\n", dir.path().display());
    fs::write(&wrapper, script).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let host = format!("ssh://root@127.0.0.1:{port}{}", lab.socket("m1").display());
    let client = |args: &[&str]| {
        let path = format!("{}/bin:{}", dir.path().display(), std::env::var("PATH").unwrap());
        CommandOutput::run(Command::new(drover()).env("PATH", path).args(["-H", &host]).args(args))
    };

    eventually(10, "the server accepts clients", || client(&["version"]).into_result());
    client(&["service", "create", "--replicas", "2", "--name", "web", "drover/whoami"]).success();
    client(&["service", "ls"]).prints(&["web", "2/2"]);
    client(&["exec", "web.1", "/whoami", "--help"]).into_result().unwrap_or_default();

    let missing = format!("ssh://root@127.0.0.1:{port}/no/such.sock");
    let path = format!("{}/bin:/usr/bin:/bin", dir.path().display());
    let host = format!("ssh://root@127.0.0.1:{port}");
    let with_docker = format!("{path}:{}", std::env::var("PATH").unwrap());
    CommandOutput::run(Command::new("docker").env("PATH", with_docker).args(["-H", &host, "service", "ls"]))
        .prints(&["web"]);
    let output = CommandOutput::run(Command::new(drover()).env("PATH", path).args(["-H", &missing, "ps"]));
    output.fails_with(&["/no/such.sock"]);
}
