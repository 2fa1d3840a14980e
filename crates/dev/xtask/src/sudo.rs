//! Runs single commands as root, so that everything else is built and run as the user.

use std::env;
use std::ffi::OsStr;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::program;

/// Shorter than the time for which sudo remembers a password, which is 5 or 15 minutes by default.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Returns `true` if this process runs as root.
pub fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// Returns a command that runs another as root, with the environment of this process. It never asks for a password.
pub fn as_root(command: Command) -> Command {
    if is_root() {
        return command;
    }
    let mut sudo = Command::new("sudo");
    sudo.args(["--non-interactive", "--preserve-env", "env"]);
    // sudo replaces the PATH in any case, and its policy may drop other variables.
    let path = env::var_os("PATH");
    for (name, value) in command.get_envs().chain([(OsStr::new("PATH"), path.as_deref())]) {
        if let Some(value) = value {
            sudo.arg([name, value].join(OsStr::new("=")));
        }
    }
    program::wrap(sudo, &command)
}

/// Returns a command that runs this program as root.
pub fn xtask() -> Command {
    // Not `current_exe`, whose file a build may have replaced.
    as_root(Command::new(env::args_os().next().expect("cargo starts this program by its path")))
}

/// Keeps sudo from forgetting the user's password during a long build.
pub fn keep_authenticated() {
    if is_root() {
        return;
    }
    thread::spawn(|| {
        while program::output(&mut as_root(Command::new("true"))).is_ok() {
            thread::sleep(REFRESH_INTERVAL);
        }
    });
}
