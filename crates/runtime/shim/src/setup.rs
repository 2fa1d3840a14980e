//! The set-up of a container's processes by themselves, between `clone3(2)` and `execve(2)`.
//!
//! Each is a copy of the shim, which has a single thread, so it may allocate memory and use any function.

use std::convert::Infallible;
use std::fmt::Display;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use cgroup::{Cgroups, JoinableCgroups, Pidfd};
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl::set_no_new_privs;
use nix::sys::stat::{Mode, umask};
use nix::unistd::{chdir, getcwd, setsid};
use privilege::apparmor::is_confining;

use crate::detached_mount::{Depth, flags, set_attributes};
use crate::init::ForkRole;
use crate::plan::{ContainerPlan, ProcessPlan};
use crate::prepared_mount::PreparedMount;
use crate::protocol::{Failure, setup_failure};
use crate::setup_channel::SetupReporter;
use crate::stdio::ChildStdio;
use crate::{
    Seccomp, Spec, UtsNamespace, credentials, exec_program, init, kernel, masked_paths, mounts, namespaces,
    rlimit, rootfs, terminal,
};

/// The files through which `/proc` of the host changes the calling process.
const OOM_SCORE_ADJ: &str = "/proc/self/oom_score_adj";
const APPARMOR_EXEC: &str = "/proc/self/attr/apparmor/exec";
const CPUS: &str = "/sys/devices/system/cpu";
/// The mask of new files, as in runc.
const UMASK: Mode = Mode::from_bits_truncate(0o022);

/// What the shim has prepared for the container's init process.
pub(crate) struct InitSetup<'a> {
    pub container: &'a ContainerPlan<'a>,
    pub process: &'a ProcessPlan<'a>,
    pub cgroups: &'a Cgroups,
    pub joinable: &'a JoinableCgroups,
    /// The mount point of the root file system.
    pub rootfs: &'a Path,
    /// The mounts below directories that the init process mounts itself, sorted by depth.
    pub late_mounts: Vec<PreparedMount>,
    pub stdio: ChildStdio,
}

/// Sets up the calling process as the container's init process, waits for the start, and executes the program.
pub(crate) fn run_init(setup: InitSetup<'_>, reporter: &mut SetupReporter) -> Result<Infallible, Failure> {
    let process = setup.process;
    enter_container(setup)?;
    close_descriptors(reporter)?;
    create_session(process.spec)?;
    let program = restrict_privileges(process)?;
    if process.spec.verifies_program {
        exec_program::verify(&program)?;
    }
    reporter.report_ready().map_err(failed("report to the shim"))?;
    // The kernel compiles the filter while the daemon attaches clients. A custom profile might forbid the wait.
    let loaded = matches!(process.spec.seccomp, Seccomp::Default).then(|| credentials::load_filter(process));
    reporter.wait_start().map_err(failed("wait for the start"))?;
    kernel::reset_signals();
    loaded.unwrap_or_else(|| credentials::load_filter(process)).map_err(failed("restrict the process"))?;
    run_program(process, &program)
}

/// Completes the namespaces and mounts of a new container, and connects the standard streams of its init process.
fn enter_container(setup: InitSetup<'_>) -> Result<(), Failure> {
    let InitSetup { container, process, cgroups, joinable, rootfs, late_mounts, stdio } = setup;
    let spec = process.spec;
    begin(spec, joinable)?;
    container.namespaces.enter_others()?;
    if spec.uts == UtsNamespace::Private {
        namespaces::set_names(&spec.hostname, &spec.domainname)?;
    }
    let root = File::open(rootfs).map_err(failed("open the root directory"))?;
    mounts::mount_pseudo_file_systems(&root, spec, cgroups)?;
    // They need the host's files, and must not inherit the AppArmor profile.
    cdi::run_hooks(&spec.hooks, &spec.id, rootfs)?;
    set_apparmor_profile(spec)?;
    rootfs::enter(rootfs).map_err(failed("enter the root file system"))?;
    if container.is_root_shared {
        rootfs::share().map_err(failed("share the root mount"))?;
    }
    namespaces::set_sysctls(&spec.sysctls)?;
    let stdio = match stdio {
        ChildStdio::Terminal(slave) => {
            ChildStdio::Terminal(terminal::open_console(&slave).map_err(failed("open the console"))?)
        }
        pipes @ ChildStdio::Pipes { .. } => pipes,
    };
    stdio.connect().map_err(failed("connect the standard streams"))?;
    if spec.read_only {
        set_attributes(&root, flags::READ_ONLY, Depth::Top)
            .map_err(failed("make the root file system read-only"))?;
    }
    masked_paths::make_read_only(&container.read_only_paths)?;
    let counters = container.masks_thermal_counters.then(|| masked_paths::thermal_counters(Path::new(CPUS)));
    let masked = container.masked_paths.iter().copied().chain(counters.iter().flatten().map(String::as_str));
    masked_paths::mask(&masked.collect::<Vec<_>>())?;
    mounts::attach_all(&root, &late_mounts).map_err(Failure::from)
}

/// Moves the calling process into the namespaces of a container's init process, and executes the program in a further
/// process there.
///
/// A process cannot change its own PID namespace. If it was created in the container's, the container's processes would
/// see the host's mounts and connections in `/proc/PID` until it has joined the other namespaces.
pub(crate) fn run_exec(
    init: &Pidfd,
    process: &ProcessPlan<'_>,
    joinable: &JoinableCgroups,
    stdio: ChildStdio,
    reporter: &mut SetupReporter,
) -> Result<Infallible, Failure> {
    begin(process.spec, joinable)?;
    set_apparmor_profile(process.spec)?;
    let joined = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWCGROUP;
    setns(init, joined).map_err(failed("join the namespaces of the container"))?;
    stdio.connect().map_err(failed("connect the standard streams"))?;
    close_descriptors(reporter)?;
    // SAFETY: this is a copy of the shim, which has one thread.
    let pid = unsafe { kernel::clone_sibling() }.map_err(failed("create a process in the container"))?;
    if pid != 0 {
        reporter.report_pid(pid).map_err(failed("report to the shim"))?;
        std::process::exit(0);
    }
    create_session(process.spec)?;
    let program = restrict_privileges(process)?;
    reporter.report_ready().map_err(failed("report to the shim"))?;
    kernel::reset_signals();
    credentials::load_filter(process).map_err(failed("restrict the process"))?;
    run_program(process, &program)
}

/// Does what requires the host's files.
fn begin(spec: &Spec, joinable: &JoinableCgroups) -> Result<(), Failure> {
    kernel::die_with_parent().map_err(failed("set the parent death signal"))?;
    joinable.enter_version_1()?;
    if let Some(adjust) = spec.oom_score_adj {
        fs::write(OOM_SCORE_ADJ, adjust.to_string()).map_err(failed("set oom_score_adj"))?;
    }
    umask(UMASK);
    Ok(())
}

/// Sets the profile of the next program that is executed, which requires the host's `/proc`.
fn set_apparmor_profile(spec: &Spec) -> Result<(), Failure> {
    if let Some(profile) = spec.apparmor.as_deref().filter(|profile| is_confining(profile)) {
        fs::write(APPARMOR_EXEC, format!("exec {profile}")).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => setup_failure(format!(
                "the AppArmor profile {profile} is not loaded: load it with apparmor_parser, or use apparmor=unconfined"
            )),
            _ => setup_failure(format!("set the AppArmor profile {profile}: {error}")),
        })?;
    }
    Ok(())
}

/// Creates a session, with the terminal of the standard streams if there is one.
fn create_session(spec: &Spec) -> Result<(), Failure> {
    setsid().map_err(failed("create a session"))?;
    if spec.tty {
        kernel::set_controlling_terminal().map_err(failed("set the controlling terminal"))?;
    }
    Ok(())
}

/// Closes the descriptors of the shim.
///
/// Closing them on `execve` would be too late: with a directory of the host among them, an image whose program is
/// `/proc/self/fd/N/../../bin/sh` would execute the host's, and could then overwrite it through `/proc/self/exe`.
/// Drover's own binary cannot be overwritten like that, since the shim is executed from a read-only mount.
fn close_descriptors(reporter: &SetupReporter) -> Result<(), Failure> {
    kernel::close_all_except(reporter).map_err(failed("close descriptors"))
}

/// Enters the working directory, switches to the user, and returns the path of the program.
fn restrict_privileges(process: &ProcessPlan<'_>) -> Result<PathBuf, Failure> {
    let spec = process.spec;
    let cwd = if spec.cwd.is_empty() { "/" } else { &spec.cwd };
    // Only root may have access to the directory or, on a network file system, only the user of the process.
    let entered = chdir(cwd);
    if spec.no_new_privileges {
        set_no_new_privs().map_err(failed("set no_new_privs"))?;
    }
    rlimit::set_all(&spec.ulimits)?;
    credentials::switch_user(process).map_err(failed("switch to the user"))?;
    entered.or_else(|_| chdir(cwd)).map_err(failed(&format!("enter the working directory {cwd:?}")))?;
    // In the PID namespace of the host, `/proc/1/root` is its root directory.
    if !getcwd().map_err(failed("read the working directory"))?.is_absolute() {
        return Err(setup_failure(format!("the working directory {cwd:?} is outside of the container")));
    }
    // Changing the user has reset it.
    kernel::die_with_parent().map_err(failed("set the parent death signal"))?;
    let name = spec.args.first().map_or("", String::as_str);
    let search_path = process.env.iter().find_map(|pair| pair.strip_prefix("PATH=")).unwrap_or_default();
    exec_program::look_up(name, search_path)
}

/// Executes the program, with `docker-init` as its parent if the spec says so. The seccomp filter must be loaded.
fn run_program(process: &ProcessPlan<'_>, program: &Path) -> Result<Infallible, Failure> {
    let spec = process.spec;
    credentials::drop_admin(process).map_err(failed("restrict the process"))?;
    // Only now, so that it does not apply to the mount points and the working directory.
    if let Some(mask) = spec.umask {
        umask(Mode::from_bits_truncate(mask));
    }
    if spec.init {
        match init::fork_program(spec.tty).map_err(failed("start docker-init"))? {
            ForkRole::Program => {}
            ForkRole::Init(child) => {
                return Err(failed("start docker-init")(init::execute(child, &spec.args, &process.env)));
            }
        }
        kernel::die_with_parent().map_err(failed("set the parent death signal"))?;
    }
    Err(exec_program::execute(program, &spec.args, &process.env))
}

fn failed<E: Display>(doing: &str) -> impl Fn(E) -> Failure {
    move |error| setup_failure(format!("{doing}: {error}"))
}
