//! Creates a container: root file system, namespaces, cgroups and standard streams. Its init process waits before it
//! executes the program, as after `runc create`.

use std::fs::{self, File};
use std::os::unix::net::UnixListener;
use std::path::Path;

use cgroup::{Cgroups, JoinableCgroups, Pidfd, Scope};
use container_log::Forwarder;
use nix::sys::wait::waitpid;
use nix::unistd::Pid;

use crate::event_loop::KILL_TIMEOUT;
use crate::paths::LaunchConfig;
use crate::plan::{ContainerPlan, ProcessPlan};
use crate::protocol::{Failure, forwarder_failure, setup_failure};
use crate::setup::InitSetup;
use crate::setup_channel::SetupMonitor;
use crate::spawn::{Destination, spawn};
use crate::stdio::{ParentStdio, create_pipes, create_terminal};
use crate::{
    device_nodes, devices, diagnostic, image_mount, init, kernel, mounts, prepared_mount, rootfs, setup, user,
};

/// A created container, and the shim's ends of its standard streams.
pub(crate) struct PreparedContainer {
    pub cgroups: Cgroups,
    pub pid: i32,
    pub process: Pidfd,
    pub listener: UnixListener,
    /// Starts the program.
    pub monitor: SetupMonitor,
    pub ends: ParentStdio,
    /// The cgroups for exec processes.
    pub joinable: JoinableCgroups,
    pub forwarder: Option<Forwarder>,
}

/// Creates the container, up to the execution of its program. `binary` is the path of this binary, and `cgroups`
/// are those of the container if they have been looked up already.
pub(crate) fn prepare(
    launch: &LaunchConfig,
    binary: &Path,
    cgroups: Option<Cgroups>,
) -> Result<PreparedContainer, Failure> {
    let spec = &launch.spec;
    // systemd creates the scope while the mounts are prepared. The shim kills its container before systemd does.
    let scope = Scope::of(&launch.cgroup)
        .map(|scope| scope.start(&spec.resources, spec.shutdown_timeout() + KILL_TIMEOUT));
    // The exec processes inherit it too.
    kernel::join_new_keyring().map_err(|error| {
        setup_failure(format!(
            "create a session keyring: {error}; the sysctl kernel.keys.root_maxkeys limits the keys of root"
        ))
    })?;
    let mut prepared_mounts = prepared_mount::prepare_mounts(&spec.mounts)?;
    if spec.init {
        prepared_mounts.extend(init::init_mount(binary)?);
    }
    let shm = mounts::shared_memory(&spec.ipc)?;
    rootfs::unshare_mounts()?;
    rootfs::mount_scratch(&launch.paths, spec)?;
    image_mount::mount_images(&launch.paths, spec, &mut prepared_mounts)?;
    let rootfs = rootfs::mount_root(&launch.paths, &spec.layers)?;
    let user = user::look_up(&rootfs, &spec.user, &spec.groups)
        .map_err(|error| Failure::User { message: format::error_chain(&error) })?;
    let nodes = devices::nodes(spec, &user)?;
    let devices = devices::allowed(spec, &nodes)?;
    let files = rootfs::write_files(&launch.paths, spec)?;
    prepared_mounts.extend(prepared_mount::prepare_files(spec, &files)?);
    prepared_mount::sort(&mut prepared_mounts);
    let (late, early): (Vec<_>, Vec<_>) =
        prepared_mounts.into_iter().partition(|p| mounts::is_late(&p.target));
    let mut process = ProcessPlan::new(spec, user)?;
    if let Some(path) = &spec.secret_env_file {
        let pairs = std::fs::read_to_string(path);
        let pairs = pairs.map_err(|error| setup_failure(format!("read the secret variables: {error}")))?;
        pairs.split('\0').for_each(|pair| process.set_variable(pair));
    }
    let cgroups = cgroups
        .map_or_else(|| Cgroups::find(&launch.cgroup), Ok)
        .map_err(|error| setup_failure(format!("find the cgroups: {error}")))?;
    mounts::mount_defaults(&rootfs, spec, &cgroups, shm.as_ref())?;
    mounts::attach_all(&rootfs, &early)?;
    device_nodes::create(&rootfs, &nodes)?;
    rootfs::make_dir(&rootfs, spec.cwd.as_ref())?;
    drop((early, shm));
    scope.map_or(Ok(()), |scope| scope.enter(&cgroups))?;
    let joinable = JoinableCgroups::create(&cgroups, &spec.resources, &devices)?;
    create_init(launch, &process, rootfs, late, cgroups, joinable)
}

/// Creates the init process, and waits until it is ready to execute the program.
fn create_init(
    launch: &LaunchConfig,
    process: &ProcessPlan<'_>,
    root: File,
    late_mounts: Vec<prepared_mount::PreparedMount>,
    cgroups: Cgroups,
    joinable: JoinableCgroups,
) -> Result<PreparedContainer, Failure> {
    let spec = &launch.spec;
    let failed =
        |doing: &'static str| move |error: std::io::Error| setup_failure(format!("{doing}: {error}"));
    // Not before the shim is in its systemd scope, to which the forwarder is to belong too.
    let forwarder = spec.log_forwarder.as_ref().map(Forwarder::start).transpose();
    let forwarder = forwarder.map_err(|error| forwarder_failure(&error))?;
    let container = ContainerPlan::new(spec, &cgroups);
    let (ends, stdio) = if spec.tty {
        create_terminal(&root, &process.user, spec.console).map_err(failed("create a terminal"))?
    } else {
        create_pipes(spec.open_stdin, &process.user).map_err(failed("create a pipe"))?
    };
    drop(root);
    let pid_namespace = container.namespaces.pid.as_ref().map(File::open).transpose();
    let pid_namespace = pid_namespace.map_err(failed("open the PID namespace"))?;
    let destination = Destination {
        new_namespaces: container.namespaces.new,
        pid_namespace: pid_namespace.as_ref(),
        cgroup: joinable.version_2(),
    };
    let rootfs = launch.paths.rootfs();
    let setup = InitSetup {
        container: &container,
        process,
        cgroups: &cgroups,
        joinable: &joinable,
        rootfs: &rootfs,
        late_mounts,
        stdio,
    };
    let (pid, mut monitor) = spawn(&destination, |reporter| setup::run_init(setup, reporter))
        .map_err(failed("create the init process"))?;
    // The init process sets itself up meanwhile.
    if let Err(error) = launch.paths.reserve_exit_space() {
        diagnostic::warn(format_args!("reserve disk space for the exit status of {}: {error}", spec.id));
    }
    let connected = monitor.wait_ready().and_then(|()| {
        let process = Pidfd::open(pid).map_err(failed("open the init process"))?;
        Ok((process, listen(launch).map_err(failed("listen on the control socket"))?))
    });
    match connected {
        Ok((process, listener)) => {
            Ok(PreparedContainer { cgroups, pid, process, listener, monitor, ends, joinable, forwarder })
        }
        Err(failure) => {
            // The process exits without its monitor. Its cgroups can only be removed afterwards.
            drop(monitor);
            let _ = waitpid(Pid::from_raw(pid), None);
            Err(failure)
        }
    }
}

fn listen(launch: &LaunchConfig) -> std::io::Result<UnixListener> {
    let path = &launch.paths.socket;
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let listener = UnixListener::bind(path)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}
