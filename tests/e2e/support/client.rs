//! The command line clients of the tests.

use std::path::{Path, PathBuf};

use super::command_output::CommandOutput;
use super::lab::Lab;
use super::wait::eventually;

/// The interpreter for which Debian installs its Python packages. `PATH` may lead to another one.
pub const PYTHON: &str = "/usr/bin/python3";

/// A client on a host: `drover`, or the unmodified `docker`.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    pub lab: &'a Lab,
    pub host: &'a str,
    pub program: &'a str,
}

impl<'a> Client<'a> {
    /// Returns both clients of a host.
    pub fn both(lab: &'a Lab, host: &'a str) -> [Self; 2] {
        ["drover", "docker"].map(|program| Self { lab, host, program })
    }

    /// Runs a command. Words are split like in a shell, with single quotes.
    pub fn run(&self, args: &str) -> CommandOutput {
        self.lab.run_program(self.host, self.program, args)
    }

    /// Loads an image of `tests/images`.
    #[track_caller]
    pub fn load(&self, image: &str) {
        self.run(&format!("load -i {}", image_archive(image).display())).prints(&["Loaded image"]);
    }

    /// Runs a command until stdout or stderr contains a text, even if it fails, and returns stdout.
    #[track_caller]
    pub fn wait_for_output(&self, args: &str, expected: &str) -> String {
        let condition = format!("`{} {args}` prints {expected:?}", self.program);
        let poll = || {
            let output = self.run(args);
            let all = format!("{}\n{}", output.stdout, output.stderr);
            if all.contains(expected) { Ok(output.stdout) } else { Err(all) }
        };
        eventually(&condition, poll).0
    }

    /// Sends requests to a port of the host until the response contains a text, and returns it with the status code.
    #[track_caller]
    pub fn wait_for_response(&self, port: u16, expected: &str) -> String {
        let poll = || {
            let output = self
                .lab
                .sh(self.host, &format!("curl -s -m 2 -w ' %{{http_code}}' http://127.0.0.1:{port}/"));
            if output.stdout.contains(expected) { Ok(output.stdout) } else { Err(format!("{output:?}")) }
        };
        eventually(&format!("port {port} serves {expected:?}"), poll).0
    }
}

/// Returns the archive of an image of `tests/images`, which is built before the tests run.
pub fn image_archive(image: &str) -> PathBuf {
    let program = std::env::current_exe().unwrap();
    let archive_path = |dir: &Path| dir.join("images").join(format!("{image}.tar"));
    let found = program.ancestors().map(archive_path).find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("no archive of image {image}: `cargo xtask image {image}` builds it"))
}

/// Returns the directory of a stack in `tests/stacks`.
pub fn stack_dir(stack: &str) -> PathBuf {
    tests_dir().join("stacks").join(stack)
}

/// Returns the directory `tests`.
pub fn tests_dir() -> PathBuf {
    // Read at run time, because clones that share a target directory share this program.
    std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets the directory of the crate").into()
}
