//! The system calls that the default profile allows with any arguments, grouped by purpose.

use crate::capability::CapabilitySet;

const FILES: &[&str] = &[
    "openat", "openat2", "close", "close_range", "read", "write", "readv", "writev", "pread64", "pwrite64",
    "preadv", "pwritev", "preadv2", "pwritev2", "lseek", "fstat", "newfstatat", "statx", "statfs", "fstatfs",
    "faccessat", "faccessat2", "fchmod", "fchmodat", "fchmodat2", "fchown", "fchownat", "utimensat",
    "truncate", "ftruncate", "fallocate", "fadvise64", "readahead", "fsync", "fdatasync", "sync", "syncfs",
    "sync_file_range", "copy_file_range", "sendfile", "splice", "tee", "vmsplice", "dup", "dup3", "fcntl",
    "flock", "ioctl", "pipe2", "getdents64", "getcwd", "chdir", "fchdir", "mkdirat", "mknodat", "unlinkat",
    "linkat", "symlinkat", "readlinkat", "renameat", "renameat2", "umask", "name_to_handle_at", "cachestat",
    "setxattr", "lsetxattr", "fsetxattr", "getxattr", "lgetxattr", "fgetxattr", "listxattr", "llistxattr",
    "flistxattr", "removexattr", "lremovexattr", "fremovexattr", "inotify_init1", "inotify_add_watch",
    "inotify_rm_watch", "fanotify_mark", "memfd_create", "memfd_secret", "landlock_create_ruleset",
    "landlock_add_rule", "landlock_restrict_self", "setxattrat", "getxattrat", "listxattrat", "removexattrat",
    "file_getattr", "file_setattr", "statmount", "listmount",
];

const WAITING: &[&str] = &[
    "epoll_create1", "epoll_ctl", "epoll_pwait", "epoll_pwait2", "eventfd2", "signalfd4", "timerfd_create",
    "timerfd_gettime", "timerfd_settime", "ppoll", "pselect6", "io_setup", "io_destroy", "io_submit",
    "io_cancel", "io_getevents", "io_pgetevents", "futex", "futex_waitv", "futex_wake", "futex_wait",
    "futex_requeue", "get_robust_list", "set_robust_list", "membarrier", "rseq",
];

const MEMORY: &[&str] = &[
    "brk", "mmap", "munmap", "mremap", "mprotect", "madvise", "mincore", "msync", "mlock", "mlock2",
    "munlock", "mlockall", "munlockall", "remap_file_pages", "pkey_alloc", "pkey_free", "pkey_mprotect",
    "map_shadow_stack", "mseal",
];

const PROCESSES: &[&str] = &[
    "execve", "execveat", "exit", "exit_group", "wait4", "waitid", "getpid", "getppid", "gettid", "getpgid",
    "setpgid", "getsid", "setsid", "set_tid_address", "restart_syscall", "prctl", "prlimit64", "getrlimit",
    "setrlimit", "getrusage", "getpriority", "setpriority", "ioprio_get", "ioprio_set", "getcpu",
    "sched_getaffinity", "sched_setaffinity", "sched_getattr", "sched_setattr", "sched_getparam",
    "sched_setparam", "sched_getscheduler", "sched_setscheduler", "sched_get_priority_max",
    "sched_get_priority_min", "sched_rr_get_interval", "sched_yield", "pidfd_open", "pidfd_send_signal",
    "process_mrelease", "process_vm_readv", "process_vm_writev", "ptrace", "seccomp", "uname", "sysinfo",
    "getrandom", "uretprobe", "uprobe",
];

const SIGNALS: &[&str] = &[
    "kill", "tkill", "tgkill", "rt_sigaction", "rt_sigprocmask", "rt_sigpending", "rt_sigsuspend",
    "rt_sigtimedwait", "rt_sigqueueinfo", "rt_tgsigqueueinfo", "rt_sigreturn", "sigaltstack",
];

const IDENTITY: &[&str] = &[
    "getuid", "geteuid", "getgid", "getegid", "getresuid", "getresgid", "getgroups", "setuid", "setgid",
    "setreuid", "setregid", "setresuid", "setresgid", "setgroups", "setfsuid", "setfsgid", "capget", "capset",
];

const TIME: &[&str] = &[
    "clock_gettime", "clock_getres", "clock_nanosleep", "clock_adjtime", "adjtimex", "nanosleep",
    "gettimeofday", "times", "getitimer", "setitimer", "timer_create", "timer_delete", "timer_getoverrun",
    "timer_gettime", "timer_settime",
];

/// Without `socket` and `socketcall`, which are allowed depending on their arguments.
const NETWORK_AND_IPC: &[&str] = &[
    "socketpair", "bind", "listen", "accept", "accept4", "connect", "shutdown", "getsockname", "getpeername",
    "getsockopt", "setsockopt", "sendto", "sendmsg", "sendmmsg", "recvfrom", "recvmsg", "recvmmsg", "msgget",
    "msgctl", "msgsnd", "msgrcv", "semget", "semctl", "semop", "semtimedop", "shmget", "shmctl", "shmat",
    "shmdt", "mq_open", "mq_unlink", "mq_timedsend", "mq_timedreceive", "mq_notify", "mq_getsetattr",
];

/// Legacy system calls, which newer architectures do not have.
const OLD_FORMS: &[&str] = &[
    "open", "creat", "stat", "lstat", "access", "chmod", "chown", "lchown", "utime", "utimes", "futimesat",
    "mkdir", "rmdir", "mknod", "link", "unlink", "symlink", "readlink", "rename", "getdents", "dup2", "pipe",
    "poll", "select", "epoll_create", "epoll_wait", "epoll_ctl_old", "epoll_wait_old", "eventfd", "signalfd",
    "inotify_init", "alarm", "pause", "time", "getpgrp", "fork", "vfork", "arch_prctl", "modify_ldt",
    "get_thread_area", "set_thread_area",
];

/// The forms of the same calls for 32-bit programs.
const FORMS_32_BIT: &[&str] = &[
    "_llseek", "_newselect", "chown32", "fchown32", "lchown32", "fadvise64_64", "fcntl64", "fstat64",
    "fstatat64", "fstatfs64", "lstat64", "stat64", "statfs64", "ftruncate64", "truncate64", "sendfile64",
    "mmap2", "ugetrlimit", "waitpid", "ipc", "send", "recv", "getegid32", "geteuid32", "getgid32",
    "getgroups32", "getresgid32", "getresuid32", "getuid32", "setfsgid32", "setfsuid32", "setgid32",
    "setgroups32", "setregid32", "setresgid32", "setresuid32", "setreuid32", "setuid32", "sigprocmask",
    "sigreturn", "sigaction", "sigpending", "sigsuspend", "signal", "clock_adjtime64", "clock_getres_time64",
    "clock_gettime64", "clock_nanosleep_time64", "futex_time64", "io_pgetevents_time64",
    "mq_timedreceive_time64", "mq_timedsend_time64", "ppoll_time64", "pselect6_time64", "recvmmsg_time64",
    "rt_sigtimedwait_time64", "sched_rr_get_interval_time64", "semtimedop_time64", "timer_gettime64",
    "timer_settime64", "timerfd_gettime64", "timerfd_settime64", "utimensat_time64", "arm_fadvise64_64",
    "arm_sync_file_range", "breakpoint", "cacheflush", "set_tls", "get_tls",
];

/// System calls that a capability allows.
const BY_CAPABILITY: &[(&str, &[&str])] = &[
    ("DAC_READ_SEARCH", &["open_by_handle_at"]),
    (
        "SYS_ADMIN",
        &[
            "bpf", "clone", "clone3", "fanotify_init", "fsconfig", "fsmount", "fsopen", "fspick",
            "lookup_dcookie", "lsm_get_self_attr", "lsm_list_modules", "lsm_set_self_attr", "mount",
            "mount_setattr", "move_mount", "open_tree", "open_tree_attr", "perf_event_open", "quotactl",
            "quotactl_fd", "setdomainname", "sethostname", "setns", "syslog", "umount", "umount2", "unshare",
        ],
    ),
    ("SYS_BOOT", &["reboot"]),
    ("SYS_CHROOT", &["chroot"]),
    ("SYS_MODULE", &["init_module", "finit_module", "delete_module"]),
    ("SYS_PACCT", &["acct"]),
    ("SYS_PTRACE", &["kcmp", "pidfd_getfd", "process_madvise"]),
    ("SYS_TIME", &["settimeofday", "stime", "clock_settime", "clock_settime64"]),
    ("SYS_TTY_CONFIG", &["vhangup"]),
    ("SYS_NICE", &["get_mempolicy", "set_mempolicy", "mbind", "set_mempolicy_home_node"]),
    ("SYSLOG", &["syslog"]),
    ("BPF", &["bpf"]),
    ("PERFMON", &["perf_event_open"]),
    ("SYS_RAWIO", &["iopl", "ioperm"]),
];

/// Returns the system calls that are allowed with any arguments. No architecture has all of them.
pub(super) fn allowed(capabilities: CapabilitySet) -> impl Iterator<Item = &'static str> {
    let always =
        [FILES, WAITING, MEMORY, PROCESSES, SIGNALS, IDENTITY, TIME, NETWORK_AND_IPC, OLD_FORMS, FORMS_32_BIT];
    let granted = BY_CAPABILITY.iter().filter(move |(name, _)| capabilities.contains(name));
    always.into_iter().chain(granted.map(|(_, calls)| *calls)).flatten().copied()
}
