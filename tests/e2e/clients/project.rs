//! A working directory and the clients, on a host that has the image `busybox`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, eventually};

pub struct Project {
    pub lab: Lab,
    home: TempDir,
}

impl Project {
    pub fn start(test: &str) -> Self {
        Self::on(Lab::start(test, 1, 0))
    }

    pub fn on(lab: Lab) -> Self {
        let home = tempfile::tempdir().unwrap();
        let plugins = home.path().join(".docker/cli-plugins");
        fs::create_dir_all(&plugins).unwrap();
        fs::create_dir(home.path().join("app")).unwrap();
        symlink(find_program("docker-compose"), plugins.join("docker-compose")).unwrap();
        install_buildx(&plugins.join("docker-buildx"));
        Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
        Self { lab, home }
    }

    /// Returns a path relative to the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("app").join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    /// Runs a shell command in the working directory.
    pub fn sh(&self, line: &str) -> CommandOutput {
        self.lab.sh("m1", &self.script(line))
    }

    /// Runs `docker build`, which must succeed, and returns its progress.
    #[track_caller]
    pub fn build(&self, args: &str) -> String {
        self.sh(&format!("docker build {args} 2>&1")).success()
    }

    /// Starts a program, which ends with the lab at the latest. Its output is in `../log`, and its id in `../pid`.
    pub fn spawn(&self, line: &str) -> BackgroundProcess {
        self.write("../log", "");
        let script = self.script(&format!("echo $$ > ../pid; exec {line} > ../log 2>&1"));
        BackgroundProcess::start(self.lab.command_on("m1", &["sh", "-c", &script]))
    }

    /// Repeats a shell command until it succeeds.
    #[track_caller]
    pub fn wait_until(&self, line: &str) {
        let log = || fs::read_to_string(self.path("../log")).unwrap_or_default();
        eventually(line, || self.sh(line).into_result().map_err(|error| error + &log()));
    }

    fn script(&self, line: &str) -> String {
        let home = self.home.path().display();
        format!(
            "unset DOCKER_BUILDKIT DOCKER_CONFIG; export HOME={home} DOCKER_CLI_HINTS=false; cd ~/app; {line}"
        )
    }
}

pub fn find_program(name: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap();
    let found = std::env::split_paths(&path).find_map(|directory| directory.join(name).canonicalize().ok());
    found.unwrap_or_else(|| panic!("{name} is not on the PATH: `make test-clients` installs it"))
}

/// The buildx of conda-forge reports the version 0.0.0, which compose refuses. A wrapper reports that of its package.
fn install_buildx(plugin: &Path) {
    let program = find_program("docker-buildx");
    let mut packages = fs::read_dir(program.with_file_name("../conda-meta")).into_iter().flatten();
    let version = packages.find_map(|package| {
        Some(
            package.ok()?.file_name().to_str()?.strip_prefix("docker-buildx-")?.split('-').next()?.to_owned(),
        )
    });
    let Some(version) = version else { return symlink(program, plugin).unwrap() };
    let metadata =
        format!(r#"{{"SchemaVersion": "0.1.0", "Vendor": "conda-forge", "Version": "v{version}"}}"#);
    let script = format!(
        "#!/bin/sh\n[ \"$1\" = docker-cli-plugin-metadata ] || exec '{}' \"$@\"\necho '{metadata}'\n",
        program.display()
    );
    fs::write(plugin, script).unwrap();
    fs::set_permissions(plugin, fs::Permissions::from_mode(0o755)).unwrap();
}
