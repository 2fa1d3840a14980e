//! Entry point of the shim, a process per container that keeps running when the daemon exits.
//!
//! The shim has a single thread and blocks in `poll(2)`. After the exit of its container it writes the exit status to
//! disk, removes the cgroups and exits; its mounts disappear with its mount namespace.

use std::ffi::{CString, OsString};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use cgroup::{Cgroups, JoinableCgroups, Scope};

use crate::paths::ContainerPaths;
use crate::protocol::{FREEZE_OPTION, Message, PRESTART_OPTION};
use crate::{diagnostic, event_loop, freeze_guard, kernel, prepare, shim_lock};

/// Runs the shim. The arguments are the path of this binary, which earlier daemons omit, and the container's directory.
/// [`PRESTART_OPTION`] may precede them. Standard input is the control connection to the daemon.
///
/// Must be called before any thread is started.
pub fn shim_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    match run(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            diagnostic::warn(format_args!("shim: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn run(args: impl IntoIterator<Item = OsString>) -> io::Result<()> {
    let missing = || io::Error::new(io::ErrorKind::InvalidInput, "no container directory was given");
    let mut args: Vec<PathBuf> = args.into_iter().map(PathBuf::from).collect();
    if let [option, cgroup, limit] = args.as_slice()
        && option.as_os_str() == FREEZE_OPTION
    {
        kernel::forbid_tracing()?;
        return freeze_guard::run(detach()?, cgroup, &limit.to_string_lossy());
    }
    let dir = args.pop().ok_or_else(missing)?;
    // `/proc/self/exe` is on a detached mount, which cannot be mounted again for `docker-init`.
    let binary =
        args.pop().inspect(|binary| set_process_name(binary)).unwrap_or_else(|| "/proc/self/exe".into());
    let mut control = detach()?;
    // Containers in the host's PID namespace must not reach the host through `/proc/PID` of the shim.
    kernel::forbid_tracing()?;
    if !shim_lock::try_lock_file(io::stderr())? {
        return Err(io::Error::other("another process has locked the container"));
    }
    let prestarted = match args.as_slice() {
        [option, cgroup] if option.as_os_str() == PRESTART_OPTION => {
            let Some(cgroups) = wait_for_record(&mut control, cgroup)? else { return Ok(()) };
            Some((cgroup, cgroups))
        }
        _ => None,
    };
    let launch = ContainerPaths { dir, socket: PathBuf::new() }.read_launch()?;
    let cgroups = prestarted.filter(|(cgroup, _)| **cgroup == launch.cgroup).map(|(_, cgroups)| cgroups);

    let prepared = match prepare::prepare(&launch, &binary, cgroups) {
        Ok(prepared) => prepared,
        Err(failure) => {
            // The daemon kills what is left in them.
            if let Err(error) = Cgroups::find(&launch.cgroup).and_then(|cgroups| cgroups.remove()) {
                diagnostic::warn(format_args!("remove cgroups of {}: {error}", launch.spec.id));
            }
            return send_message(&mut control, &Message::Failed(failure));
        }
    };
    let cgroup = launch.cgroup.clone();
    event_loop::run(launch, prepared, control).inspect_err(|_| {
        // No event loop runs that would end the processes that were created.
        let cleaned = Cgroups::find(&cgroup).and_then(|cgroups| cgroups.destroy(event_loop::KILL_TIMEOUT));
        if let Err(error) = cleaned {
            diagnostic::warn(format_args!("clean up {}: {error}", cgroup.display()));
        }
    })
}

/// Creates the cgroups, and waits until the daemon has written the container's record. If the daemon exits instead,
/// removes them and returns `None`.
fn wait_for_record(control: &mut UnixStream, cgroup: &Path) -> io::Result<Option<Cgroups>> {
    let cgroups = Cgroups::find(cgroup)?;
    // A scope is created by systemd.
    if Scope::of(cgroup).is_none() {
        // The creation of the container repeats a step that fails, and reports the error.
        let _ = JoinableCgroups::create_directories(&cgroups);
    }
    match control.read_exact(&mut [0]) {
        Ok(()) => Ok(Some(cgroups)),
        Err(_) => cgroups.remove().map(|()| None),
    }
}

/// Names this process after its binary, instead of the number of the descriptor that it was executed from.
fn set_process_name(binary: &Path) {
    if let Some(name) = binary.file_name().and_then(|name| CString::new(name.as_encoded_bytes()).ok()) {
        // The name is only for `ps` and `top`.
        let _ = nix::sys::prctl::set_name(&name);
    }
}

/// Starts a new session and redirects standard input and output to `/dev/null`.
fn detach() -> io::Result<UnixStream> {
    use std::os::fd::AsFd;

    let control: OwnedFd = io::stdin().as_fd().try_clone_to_owned()?;
    let null = std::fs::OpenOptions::new().read(true).write(true).open("/dev/null")?;
    kernel::dup2(&null, 0)?;
    kernel::dup2(&null, 1)?;
    // Fails only if the process is a session leader already.
    let _ = nix::unistd::setsid();
    Ok(UnixStream::from(control))
}

pub(crate) fn send_message(stream: &mut UnixStream, message: &Message) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line)
}
