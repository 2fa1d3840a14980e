//! Starts shims and waits until their containers are created.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;

use crate::shim_binary::ShimBinary;
use crate::shim_monitor::{ShimConnection, watch_process, write_missing_exit};
use crate::{Error, Exit, Spec};
use shim::paths::{ContainerPaths, LaunchConfig};
use shim::protocol::{Failure, Message};

/// Much longer than any start; a shim that takes longer is blocked in the kernel.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// The time for reading the reply of a shim that has exited, which is available at once if there is one.
const LAST_REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Creates the container's directories and its record.
pub(crate) fn create_container_dir(launch: &LaunchConfig) -> Result<(), Error> {
    let ContainerPaths { dir, .. } = &launch.paths;
    let create_dir = |mode: u32, path: &std::path::Path| {
        DirBuilder::new().mode(mode).create(path).map_err(Error::io("create directory", path))
    };
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            return Err(Error::Exists { id: launch.spec.id.clone() });
        }
        other => other.map_err(Error::io("create directory", dir))?,
    }
    let paths = &launch.paths;
    let result = create_dir(0o755, &paths.upper())
        .and_then(|()| create_dir(0o700, &paths.work()))
        .and_then(|()| create_dir(0o700, &paths.scratch()))
        .and_then(|()| launch.write().map_err(Error::io("write", paths.launch())));
    if result.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_dir_all(dir);
    }
    result
}

/// Removes the status of the previous run, so that the container can be started again with its writable layer.
///
/// If the daemon exits in between, the container is recovered as exited or as never started.
pub(crate) fn clear_former_run(paths: &ContainerPaths) -> Result<(), Error> {
    mark_complete(paths)?;
    for path in [paths.started(), paths.exit(), paths.execs()] {
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(Error::Io { doing: "remove", path, source: error });
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// Marks the container as complete, so that it can be started.
pub(crate) fn mark_complete(paths: &ContainerPaths) -> Result<(), Error> {
    let path = paths.created();
    fs::File::create(&path).map(drop).map_err(Error::io("create", path))
}

/// Restores the exit status of the previous run after a failed start.
pub(crate) fn restore_exit(paths: &ContainerPaths, previous_exit: Option<Exit>) {
    if let Some(exit) = previous_exit {
        write_missing_exit(paths, &exit);
    }
}

/// A shim that was just executed.
pub(crate) struct SpawnedShim {
    pub child: Child,
    pub control: UnixStream,
}

/// Executes the shim.
pub(crate) fn spawn(
    binary: &ShimBinary,
    paths: &ContainerPaths,
    options: &[&OsStr],
) -> Result<SpawnedShim, Error> {
    let io_error = |doing| Error::io(doing, binary.path());
    let (mut command, _mount) = binary.command(options).map_err(io_error("create a read-only mount of"))?;
    let (control, shim_end) = UnixStream::pair().map_err(io_error("create a socket for"))?;
    control.set_nonblocking(true).map_err(io_error("create a socket for"))?;
    let stderr_path = paths.shim_stderr();
    let stderr_file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&stderr_path)
        .map_err(Error::io("open", &stderr_path))?;
    // The environment is cleared, since the container's init process is a fork of the shim and would expose it.
    let child = command
        .arg(&paths.dir)
        .env_clear()
        .stdin(OwnedFd::from(shim_end))
        .stdout(Stdio::null())
        .stderr(stderr_file)
        .spawn()
        .map_err(io_error("execute"))?;
    Ok(SpawnedShim { child, control })
}

/// Waits until the shim has created the container. After a failure, the shim has exited.
pub(crate) async fn wait_created(
    spawned: SpawnedShim,
    spec: &Spec,
    paths: &ContainerPaths,
) -> Result<ShimConnection, Error> {
    let SpawnedShim { mut child, control } = spawned;
    let io_error = |doing| Error::io(doing, &paths.dir);
    let control = tokio::net::UnixStream::from_std(control).map_err(io_error("connect to the shim of"))?;
    let mut stream = BufReader::new(control);
    let process = watch_process(child.id() as i32).map_err(io_error("open the shim process of"))?;
    let mut line = Vec::new();
    // The end of the connection is no reliable sign: a child of a killed shim would keep it open.
    let has_exited = tokio::select! {
        biased;
        _ = timeout(READY_TIMEOUT, stream.read_until(b'\n', &mut line)) => false,
        _ = process.readable() => true,
    };
    if has_exited {
        // The shim may have replied before it exited.
        let _ = timeout(LAST_REPLY_TIMEOUT, stream.read_until(b'\n', &mut line)).await;
    }
    drop(process);
    let reply = serde_json::from_slice::<Message>(&line).ok();
    if let Some(Message::Done) = reply {
        return ShimConnection::to_child(stream, child).map_err(io_error("open the shim process of"));
    }
    // After a failure the shim exits by itself; without a reply it is useless.
    let _ = child.kill();
    blocking_task::spawn_blocking(move || child.wait())
        .await
        .expect("waiting does not panic")
        .map_err(io_error("wait for the shim of"))?;
    Err(match reply {
        Some(Message::Failed(failure)) => error_from_failure(&spec.id, failure),
        Some(_) | None => Error::Setup { id: spec.id.clone(), reason: read_shim_stderr(paths) },
    })
}

/// Converts a failure that the shim reported into an error.
pub(crate) fn error_from_failure(id: &str, failure: Failure) -> Error {
    let id = id.to_owned();
    match failure {
        Failure::Command { message, code, defect } => Error::Command { message, code, defect },
        Failure::LogCollector { reason } => Error::LogCollector { id, reason },
        Failure::User { message } => Error::User { message },
        Failure::Setup { reason } => Error::Setup { id, reason },
        Failure::NotRunning => Error::NotRunning { id },
        Failure::NoExec => Error::NoExec { id },
        Failure::ExecExists => Error::ExecExists { id },
    }
}

fn read_shim_stderr(paths: &ContainerPaths) -> String {
    let stderr = fs::read_to_string(paths.shim_stderr()).unwrap_or_default();
    let stderr = stderr.trim();
    if stderr.is_empty() {
        "the shim exited without a message".into()
    } else {
        format!("the shim failed: {stderr}")
    }
}
