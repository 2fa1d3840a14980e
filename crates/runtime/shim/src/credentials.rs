//! The user and the privileges of a process, in the order that the kernel requires.

use std::io;

use nix::sys::prctl::set_keepcaps;
use nix::unistd::{Gid, Uid, setgroups, setresgid, setresuid};

use crate::kernel;
use crate::plan::ProcessPlan;
use crate::user::User;

/// Switches to the user of the process and limits its capabilities.
///
/// `CAP_SYS_ADMIN` remains until [`drop_admin`] is called if loading the seccomp filter requires it.
pub(crate) fn switch_user(plan: &ProcessPlan<'_>) -> io::Result<()> {
    let User { uid, gid, groups, home: _ } = &plan.user;
    let (uid, gid) = (Uid::from_raw(*uid), Gid::from_raw(*gid));
    // The primary group is among the supplementary ones, so that a process cannot drop it to pass a mode such as 0705,
    // which excludes the group (CVE-2022-36109).
    let supplementary = groups.iter().copied().map(Gid::from_raw).filter(|group| *group != gid);
    setgroups(&[gid].into_iter().chain(supplementary).collect::<Vec<_>>())?;
    kernel::limit_bounding_set(plan.capabilities.bounding)?;
    set_keepcaps(true)?;
    setresgid(gid, gid, gid)?;
    setresuid(uid, uid, uid)?;
    set_keepcaps(false)?;
    let held = plan.capabilities.effective;
    kernel::limit_capabilities(if requires_admin(plan) { held.with("SYS_ADMIN") } else { held })
}

/// Loads the seccomp filter.
pub(crate) fn load_filter(plan: &ProcessPlan<'_>) -> io::Result<()> {
    let Some(filter) = &plan.seccomp_filter else { return Ok(()) };
    kernel::load_filter(filter)
}

/// Drops the capability that [`load_filter`] required.
pub(crate) fn drop_admin(plan: &ProcessPlan<'_>) -> io::Result<()> {
    // With `no_new_privs`, a filter need not allow more system calls than the program makes, as in runc.
    if requires_admin(plan) { kernel::limit_capabilities(plan.capabilities.effective) } else { Ok(()) }
}

/// Returns `true` if the kernel requires `CAP_SYS_ADMIN` for loading the seccomp filter.
fn requires_admin(plan: &ProcessPlan<'_>) -> bool {
    plan.seccomp_filter.is_some() && !plan.spec.no_new_privileges
}
