//! Resource limits of processes (`setrlimit(2)`).

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::Ulimit;
use crate::error::{InvalidSpec, SetupError};

/// The default soft limit for open files: enough for servers that do not raise it themselves, such as databases, and
/// small enough for programs that close or allocate memory for every possible descriptor.
const OPEN_FILES_SOFT: u64 = 65_536;

/// Docker's names of the limits.
const RESOURCES: &[(&str, Resource)] = &[
    ("as", Resource::RLIMIT_AS),
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("nproc", Resource::RLIMIT_NPROC),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("rttime", Resource::RLIMIT_RTTIME),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// Returns the resource that a limit applies to; `None` if the name is unknown.
pub(crate) fn resource(limit: &Ulimit) -> Option<Resource> {
    RESOURCES.iter().find(|(name, _)| *name == limit.name).map(|(_, resource)| *resource)
}

/// Sets the limits of the calling process. Those that are not given are the daemon's, except the soft one for open files.
pub(crate) fn set_all(limits: &[Ulimit]) -> Result<(), SetupError> {
    getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, OPEN_FILES_SOFT.min(hard), hard))
        .map_err(|errno| SetupError::syscall("set the default limit for open files", errno))?;
    limits.iter().try_for_each(|limit| {
        let Ulimit { name, soft, hard } = limit;
        let resource = resource(limit).ok_or_else(|| InvalidSpec::UnknownUlimit(name.clone()))?;
        setrlimit(resource, *soft, *hard).map_err(|errno| {
            let own = getrlimit(resource).map_or(0, |(_, hard)| hard);
            // `-1` is unlimited.
            let [soft, hard, daemon_hard] = [*soft, *hard, own].map(u64::cast_signed);
            SetupError::Ulimit { name: name.clone(), soft, hard, daemon_hard, errno }
        })
    })
}
