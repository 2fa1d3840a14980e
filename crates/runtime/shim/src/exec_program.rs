//! Look-up and execution of a program, with Docker's exit codes and error messages.

use std::ffi::{CStr, CString};
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::sys::prctl::set_no_new_privs;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{AccessFlags, Pid, access, execve};

use crate::protocol::Failure;
use crate::{kernel, program_defect};

/// The exit code for a file that cannot be executed.
const CODE_NOT_EXECUTABLE: i32 = 126;
/// The exit code for a program that does not exist.
const CODE_NOT_FOUND: i32 = 127;

/// Looks up the program in `PATH`; errors have Docker's exit codes and wording.
pub(crate) fn look_up(name: &str, search_path: &str) -> Result<PathBuf, Failure> {
    if name.contains('/') {
        let failure = |code, cause: &str| Failure::Command {
            message: format!("exec: {name:?}: {cause}"),
            code,
            defect: None,
        };
        return match check(Path::new(name)) {
            Ok(()) => Ok(PathBuf::from(name)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(failure(CODE_NOT_FOUND, &format!("stat {name}: no such file or directory")))
            }
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
                Err(failure(CODE_NOT_EXECUTABLE, "is a directory"))
            }
            Err(_) => Err(failure(CODE_NOT_EXECUTABLE, "permission denied")),
        };
    }
    let mut candidates =
        search_path.split(':').map(|dir| Path::new(if dir.is_empty() { "." } else { dir }).join(name));
    candidates.find(|path| !name.is_empty() && check(path).is_ok()).ok_or_else(|| Failure::Command {
        message: format!("exec: {name:?}: executable file not found in $PATH"),
        code: CODE_NOT_FOUND,
        defect: None,
    })
}

fn check(path: &Path) -> io::Result<()> {
    if path.metadata()?.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    Ok(access(path, AccessFlags::X_OK)?)
}

/// Executes the program; returns only on failure.
pub(crate) fn execute(program: &Path, args: &[String], env: &[String]) -> Failure {
    let texts = |values: &[String]| {
        values.iter().map(|value| CString::new(value.as_bytes())).collect::<Result<Vec<_>, _>>()
    };
    let path = CString::new(program.as_os_str().as_encoded_bytes());
    let (Ok(path), Ok(args), Ok(env)) = (path, texts(args), texts(env)) else {
        return Failure::Command {
            message: "an argument contains a null byte".into(),
            code: CODE_NOT_EXECUTABLE,
            defect: None,
        };
    };
    let Err(errno) = execve(&path, &args, &env);
    exec_failure(program, errno)
}

/// Fails as [`execute`] would if the program has an unknown format or lacks its interpreter. It runs none of its code.
///
/// Only the kernel knows the formats, including those of `binfmt_misc`. So a traced child executes the program, and is
/// killed at the stop that precedes its first instruction. Without permission to fork or trace, the check passes.
pub(crate) fn verify(program: &Path) -> Result<(), Failure> {
    let Ok(path) = CString::new(program.as_os_str().as_encoded_bytes()) else { return Ok(()) };
    // SAFETY: this is a copy of the shim, which has one thread.
    let child = match unsafe { kernel::fork() } {
        Ok(0) => std::process::exit(execute_traced(&path) as i32),
        Ok(child) => Pid::from_raw(child),
        Err(_) => return Ok(()),
    };
    loop {
        match waitpid(child, None) {
            Ok(WaitStatus::Exited(_, code @ (libc::ENOENT | libc::ENOEXEC))) => {
                return Err(exec_failure(program, Errno::from_raw(code)));
            }
            Ok(WaitStatus::Stopped(..)) if kill(child, Signal::SIGKILL).is_ok() => {}
            Err(Errno::EINTR) => {}
            Ok(_) | Err(_) => return Ok(()),
        }
    }
}

fn execute_traced(path: &CStr) -> Errno {
    // A blocked SIGTRAP would not stop the program.
    kernel::reset_signals();
    // SAFETY: this request reads none of its further arguments.
    let is_traced = unsafe { libc::ptrace(libc::PTRACE_TRACEME, 0, 0usize, 0usize) } == 0;
    // A set-user-ID program would lose the parent death signal.
    if !is_traced || kernel::die_with_parent().is_err() || set_no_new_privs().is_err() {
        return Errno::EPERM;
    }
    let Err(errno) = execve::<_, &CStr>(path, &[path], &[]);
    errno
}

fn exec_failure(program: &Path, errno: Errno) -> Failure {
    let cause = io::Error::from(errno).to_string();
    let cause = cause.split(" (os error").next().unwrap_or_default().to_lowercase();
    let code = if errno == Errno::ENOENT { CODE_NOT_FOUND } else { CODE_NOT_EXECUTABLE };
    let defect = match errno {
        Errno::ENOENT => program_defect::missing_interpreter(program),
        Errno::ENOEXEC => program_defect::other_architecture(program),
        _ => None,
    };
    let detail = defect.as_ref().map(|defect| format!(": {defect}")).unwrap_or_default();
    Failure::Command { message: format!("exec {}: {cause}{detail}", program.display()), code, defect }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, expected: Result<&str, (&str, i32)>) {
        let found = look_up(name, "/nowhere:/bin");
        let expected = expected.map(PathBuf::from).map_err(|(message, code)| Failure::Command {
            message: message.to_owned(),
            code,
            defect: None,
        });
        assert_eq!(found, expected, "{name}");
    }

    #[test]
    fn programs_are_resolved_or_refused_with_docker_messages() {
        check("sh", Ok("/bin/sh"));
        check("/bin/sh", Ok("/bin/sh"));
        check("foo", Err(("exec: \"foo\": executable file not found in $PATH", 127)));
        check("", Err(("exec: \"\": executable file not found in $PATH", 127)));
        check("/foo", Err(("exec: \"/foo\": stat /foo: no such file or directory", 127)));
        check("/etc", Err(("exec: \"/etc\": is a directory", 126)));
        check("/etc/passwd", Err(("exec: \"/etc/passwd\": permission denied", 126)));
    }
}
