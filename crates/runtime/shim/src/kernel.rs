//! Wrappers for system calls that the `nix` crate lacks.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use archive::path_resolution::openat2;
use libc::{c_int, c_long, c_ulong, sock_filter, sock_fprog};
use nix::fcntl::{FcntlArg, OFlag, OpenHow, ResolveFlag, fcntl};
use nix::sched::CloneFlags;
use privilege::capability::CapabilitySet;

use crate::TerminalSize;

/// Takes ownership of a raw descriptor.
///
/// # Safety
/// `fd` must be open and owned by nobody else.
pub(crate) unsafe fn inherited(fd: RawFd) -> OwnedFd {
    // SAFETY: guaranteed by the caller.
    unsafe { OwnedFd::from_raw_fd(fd) }
}

/// Duplicates a descriptor onto the number `to` (`dup2(2)`).
pub(crate) fn dup2(from: &impl AsRawFd, to: RawFd) -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::dup2(from.as_raw_fd(), to) }))?;
    Ok(())
}

/// Makes a descriptor non-blocking.
pub(crate) fn set_nonblocking(fd: OwnedFd) -> io::Result<File> {
    fcntl(&fd, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    Ok(File::from(fd))
}

/// Sets the window size of a terminal, through either side.
pub(crate) fn set_window_size(terminal: &impl AsRawFd, size: TerminalSize) -> io::Result<()> {
    let TerminalSize { rows, columns } = size;
    let size = libc::winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: the kernel reads one structure of this type, which outlives the call.
    check(c_long::from(unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) }))?;
    Ok(())
}

/// Opens the slave side of a pseudoterminal (`TIOCGPTPEER`), which works in any mount namespace.
pub(crate) fn open_pty_peer(master: &impl AsRawFd) -> io::Result<OwnedFd> {
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: no memory is passed.
    let fd = check(c_long::from(unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags) }))?;
    // SAFETY: the kernel has just returned this new descriptor, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// Unlocks the slave side of a new pseudoterminal.
pub(crate) fn unlock_terminal(master: &impl AsRawFd) -> io::Result<()> {
    let locked: c_int = 0;
    // SAFETY: the kernel reads one integer, which outlives the call.
    check(c_long::from(unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCSPTLCK, &raw const locked) }))?;
    Ok(())
}

/// Makes standard input the controlling terminal of this process, which must be a session leader without one.
pub(crate) fn set_controlling_terminal() -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::ioctl(libc::STDIN_FILENO, libc::TIOCSCTTY, 0) }))?;
    Ok(())
}

/// Sets the NIS domain name of this process's UTS namespace.
pub(crate) fn set_domain_name(name: &str) -> io::Result<()> {
    // SAFETY: the name outlives the call, and its length is passed.
    check(c_long::from(unsafe { libc::setdomainname(name.as_ptr().cast(), name.len()) }))?;
    Ok(())
}

/// Gives this process and its children a new session keyring, so that they do not share keys with the daemon.
pub(crate) fn join_new_keyring() -> io::Result<()> {
    let join = libc::KEYCTL_JOIN_SESSION_KEYRING;
    // SAFETY: a null name stands for an anonymous keyring.
    match check(unsafe { libc::syscall(libc::SYS_keyctl, join, std::ptr::null::<libc::c_char>()) }) {
        // The kernel has no keys, or the daemon is itself confined by a filter, which its children inherit.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EPERM)) => Ok(()),
        result => result.map(drop),
    }
}

/// Opens a path as a process with this root directory would: symbolic links cannot leave it (`RESOLVE_IN_ROOT`).
pub(crate) fn open_in_root(root: &File, path: &std::path::Path, flags: c_int) -> io::Result<File> {
    let how = OpenHow::new()
        .flags(OFlag::from_bits_truncate(flags) | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
    Ok(File::from(openat2(root, path, how)?))
}

/// Loads a seccomp filter for this process and its children.
pub(crate) fn load_filter(program: &[sock_filter]) -> io::Result<()> {
    let program = sock_fprog { len: program.len() as u16, filter: program.as_ptr().cast_mut() };
    let set_filter = libc::SECCOMP_SET_MODE_FILTER;
    // Before Linux 5.16, a filter otherwise disables speculative store bypass, which slows programs down; as in runc.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the program outlives the call, and the kernel only reads it.
    check(unsafe { libc::syscall(libc::SYS_seccomp, set_filter, flags, &raw const program) })?;
    Ok(())
}

/// Removes all capabilities except `keep` from the bounding set, which requires `CAP_SETPCAP`.
pub(crate) fn limit_bounding_set(keep: CapabilitySet) -> io::Result<()> {
    for number in (0..u64::BITS).filter(|number| keep.bits() & (1 << number) == 0) {
        // SAFETY: no memory is passed.
        let dropped = unsafe { libc::prctl(libc::PR_CAPBSET_DROP, c_ulong::from(number), 0, 0, 0) };
        match check(c_long::from(dropped)) {
            // The kernel has no capability with this number or a higher one.
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => break,
            other => other.map(drop)?,
        }
    }
    Ok(())
}

/// Removes all capabilities except `keep` from the permitted set, makes the rest effective, and clears the inheritable
/// set.
pub(crate) fn limit_capabilities(keep: CapabilitySet) -> io::Result<()> {
    const VERSION_3: u32 = 0x2008_0522;
    let header: [u32; 2] = [VERSION_3, 0];
    // The effective, permitted and inheritable sets, first their lower and then their upper halves.
    let mut data = [0u32; 6];
    // SAFETY: version 3 reads two header words and writes six data words, which are the sizes of the arrays.
    check(unsafe { libc::syscall(libc::SYS_capget, header.as_ptr(), data.as_mut_ptr()) })?;
    let [_, permitted_low, _, _, permitted_high, _] = data;
    let (low, high) = (keep.bits() as u32 & permitted_low, (keep.bits() >> 32) as u32 & permitted_high);
    data = [low, low, 0, high, high, 0];
    // SAFETY: as above; the kernel only reads.
    check(unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), data.as_ptr()) })?;
    Ok(())
}

/// Makes the kernel kill this process when its parent, the shim, exits (`PR_SET_PDEATHSIG`).
pub(crate) fn die_with_parent() -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL, 0, 0, 0) }))?;
    Ok(())
}

/// Keeps other processes from tracing this one, and from what `/proc` shows of its memory, files and binary.
pub(crate) fn forbid_tracing() -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0) }))?;
    Ok(())
}

/// Gives every signal its default action and lets all through: what was ignored stays so over `execve`.
pub(crate) fn reset_signals() {
    // SAFETY: SIG_DFL is valid for every signal; where it cannot be set, the call fails without an effect. The set is
    // initialised by sigemptyset before it is used.
    unsafe {
        for signal in 1..=libc::SIGRTMAX() {
            libc::signal(signal, libc::SIG_DFL);
        }
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut());
    }
}

/// Blocks all signals, which stays in effect after `execve`; [`wait_for_signal`] receives them.
pub(crate) fn block_signals() -> io::Result<()> {
    // SAFETY: the set is initialised by sigfillset before it is used, and outlives the calls.
    check(c_long::from(unsafe {
        let mut all: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const all, std::ptr::null_mut())
    }))?;
    Ok(())
}

/// Waits for a blocked signal and consumes it. Returns the number, since real-time signals have no names.
pub(crate) fn wait_for_signal() -> io::Result<i32> {
    // SAFETY: the set is initialised by sigfillset before it is used; a null `siginfo` is allowed.
    let signal = unsafe {
        let mut all: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::sigwaitinfo(&raw const all, std::ptr::null_mut())
    };
    Ok(check(c_long::from(signal))? as i32)
}

/// Makes this process the leader of a new process group, and that the foreground group of the terminal if there is
/// one.
///
/// Signals must be blocked: the kernel would otherwise stop a background process that changes the foreground group
/// (SIGTTOU).
pub(crate) fn lead_process_group(has_terminal: bool) -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::setpgid(0, 0) }))?;
    if has_terminal {
        // SAFETY: no memory is passed.
        check(c_long::from(unsafe { libc::tcsetpgrp(0, libc::getpgrp()) }))?;
    }
    Ok(())
}

/// Returns free heap memory to the kernel, so that an idle shim stays small.
pub(crate) fn trim_memory() {
    // SAFETY: the allocator may be trimmed at any time.
    unsafe { libc::malloc_trim(0) };
}

/// Sends a signal. The PID must not be reusable: the process is a child that has not been reaped.
pub(crate) fn kill(pid: i32, signal: i32) -> io::Result<()> {
    // SAFETY: no memory is passed.
    check(c_long::from(unsafe { libc::kill(pid, signal) }))?;
    Ok(())
}

/// Forks this process; returns 0 in the child.
///
/// # Safety
/// The process must have a single thread, or the child must only make system calls.
pub(crate) unsafe fn fork() -> io::Result<i32> {
    // SAFETY: the child cannot wait for a lock that another thread holds, as guaranteed by the caller.
    Ok(check(c_long::from(unsafe { libc::fork() }))? as i32)
}

/// The kernel's `struct clone_args`.
#[repr(C)]
#[derive(Default)]
struct CloneArgs {
    flags: u64,
    pidfd: u64,
    child_tid: u64,
    parent_tid: u64,
    exit_signal: u64,
    stack: u64,
    stack_size: u64,
    tls: u64,
    set_tid: u64,
    set_tid_size: u64,
    cgroup: u64,
}

/// Creates a child process in new namespaces, and in the version 2 cgroup with this directory; returns 0 in the child.
///
/// # Safety
/// The process must have a single thread.
pub(crate) unsafe fn clone(namespaces: CloneFlags, cgroup: Option<BorrowedFd<'_>>) -> io::Result<i32> {
    const INTO_CGROUP: u64 = 0x2_0000_0000;

    let mut args = CloneArgs {
        flags: namespaces.bits() as u64,
        exit_signal: libc::SIGCHLD as u64,
        ..CloneArgs::default()
    };
    if let Some(dir) = cgroup {
        args.flags |= INTO_CGROUP;
        args.cgroup = dir.as_raw_fd() as u64;
    }
    // SAFETY: guaranteed by the caller.
    unsafe { clone3(&args) }
}

/// Creates a process with the same parent as this one, which gets its exit signal too; returns 0 in the new process.
///
/// # Safety
/// The process must have a single thread.
pub(crate) unsafe fn clone_sibling() -> io::Result<i32> {
    let args = CloneArgs { flags: libc::CLONE_PARENT as u64, ..CloneArgs::default() };
    // SAFETY: guaranteed by the caller.
    unsafe { clone3(&args) }
}

/// # Safety
/// The process must have a single thread, and the flags must not contain `CLONE_VM`.
unsafe fn clone3(args: &CloneArgs) -> io::Result<i32> {
    let size = std::mem::size_of::<CloneArgs>();
    // SAFETY: the size is that of the structure, which outlives the call. Without `CLONE_VM`, the child continues with
    // a copy of the memory, as after `fork`; with a single thread, nothing in it is locked.
    Ok(check(unsafe { libc::syscall(libc::SYS_clone3, std::ptr::from_ref(args), size) })? as i32)
}

/// Closes all descriptors above standard error except `kept`.
pub(crate) fn close_all_except(kept: &impl AsRawFd) -> io::Result<()> {
    let kept = kept.as_raw_fd() as u32;
    for (first, last) in [(3, kept - 1), (kept + 1, u32::MAX)] {
        if first <= last {
            // SAFETY: the caller uses no other descriptor that was opened before.
            check(unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) })?;
        }
    }
    Ok(())
}

/// Closes all descriptors above standard error.
pub(crate) fn close_all_but_standard() {
    // SAFETY: the caller uses no descriptor that was opened before.
    unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, 0) };
}

/// Converts the return value of a system call into a result, with the error from `errno`.
pub(crate) fn check(result: c_long) -> io::Result<c_long> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

#[cfg(test)]
mod tests {
    use nix::sys::wait::{WaitStatus, waitpid};
    use nix::unistd::Pid;

    use super::*;

    #[test]
    fn only_the_kept_descriptor_stays_open() {
        let [low, kept, high] = [(); 3].map(|()| File::open("/").unwrap());
        let is_open = |file: &File| fcntl(file, FcntlArg::F_GETFD).is_ok();

        // SAFETY: the child only makes system calls.
        let child = unsafe { fork() }.unwrap();
        if child == 0 {
            let is_right =
                close_all_except(&kept).is_ok() && is_open(&kept) && !is_open(&low) && !is_open(&high);
            // SAFETY: no memory is passed.
            unsafe { libc::_exit(i32::from(!is_right)) };
        }

        let child = Pid::from_raw(child);
        assert_eq!(waitpid(child, None), Ok(WaitStatus::Exited(child, 0)));
    }
}
