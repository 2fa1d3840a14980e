//! The default profile, which restricts the same system calls as Docker's.

use std::collections::HashMap;

use super::SocketRestriction;
use super::allowed_calls::allowed;
use super::policy::{ALLOW, INT_MASK, Policy, RET_ENOSYS, RET_EPERM};
use crate::capability::CapabilitySet;

/// All `CLONE_NEW*` flags of `clone(2)`.
const CLONE_NEW: u64 = 0x7e02_0000;
/// The harmless values of `personality(2)`: Linux with its own, a 16-bit or a 32-bit `uname`, and the query.
const PERSONALITIES: &[u64] = &[0, 8, 0x2_0000, 0x2_0008, 0xffff_ffff];
/// Address families that no namespace isolates: the kernel's cryptography, and connections to the hypervisor.
const REFUSED_FAMILIES: [i32; 2] = [libc::AF_ALG, libc::AF_VSOCK];
/// The operation of `socketcall(2)` that creates a socket.
const SYS_SOCKET: u64 = 1;

/// Returns the default profile for a container with these capabilities.
pub(super) fn policy(capabilities: CapabilitySet, sockets: SocketRestriction) -> Policy<'static> {
    let calls = HashMap::with_capacity(allowed(capabilities).count());
    let mut policy = Policy { default: RET_EPERM, calls, includes_32_bit: true };
    allowed(capabilities).chain(["socket", "socketcall"]).for_each(|name| policy.add(name, ALLOW));
    if !capabilities.contains("SYS_ADMIN") {
        // Seccomp cannot inspect the flags of clone3. `ENOSYS` makes the C library fall back to clone, whose flags it
        // can.
        policy.add("clone3", RET_ENOSYS);
        policy.add_for_first_argument("clone", CLONE_NEW, 0, ALLOW);
    }
    for family in REFUSED_FAMILIES {
        policy.add_for_first_argument("socket", INT_MASK, family as u64, RET_EPERM);
    }
    if sockets == SocketRestriction::AppArmor {
        policy.add_for_first_argument("socketcall", INT_MASK, SYS_SOCKET, ALLOW);
    }
    for personality in PERSONALITIES {
        policy.add_for_first_argument("personality", INT_MASK, *personality, ALLOW);
    }
    policy
}

#[cfg(test)]
mod tests {
    use super::super::abi::{AMD64, ARM64, Abi, Architecture};
    use super::super::program::compile;
    use super::super::tests::Call;
    use super::*;

    const ABIS: [(&Architecture, &Abi); 4] =
        [(&AMD64, &AMD64.native), (&AMD64, &AMD64.compat), (&ARM64, &ARM64.native), (&ARM64, &ARM64.compat)];

    fn default() -> CapabilitySet {
        CapabilitySet::for_container(&[], &[], false).unwrap()
    }

    fn filter(capabilities: CapabilitySet, architecture: &Architecture) -> Vec<libc::sock_filter> {
        compile(policy(capabilities, SocketRestriction::None), architecture)
    }

    /// Checks a call in all interfaces.
    fn check(capabilities: CapabilitySet, name: &str, argument: u64, expected: u32) {
        for (architecture, abi) in ABIS {
            let verdict = Call::named(abi, name, argument).verdict(&filter(capabilities, architecture));
            assert_eq!(verdict, expected, "{name}({argument:#x}) of {}", abi.name);
        }
    }

    #[test]
    fn exactly_the_listed_syscalls_are_allowed() {
        let allowed: Vec<&str> = allowed(default()).collect();

        for (architecture, abi) in ABIS {
            let program = filter(default(), architecture);
            for (_, name) in abi.calls() {
                let expected = match name {
                    "clone3" | "usr26" | "usr32" => RET_ENOSYS,
                    "clone" | "personality" | "socket" | "socketcall" => ALLOW,
                    _ if allowed.contains(&name) => ALLOW,
                    _ => RET_EPERM,
                };
                assert_eq!(Call::named(abi, name, 0).verdict(&program), expected, "{name} of {}", abi.name);
            }
        }
    }

    #[test]
    fn every_name_of_the_table_is_a_system_call() {
        for name in allowed(CapabilitySet::for_container(&[], &[], true).unwrap()) {
            assert!(ABIS.iter().any(|(_, abi)| abi.number(name).is_some()), "{name}");
        }
    }

    #[test]
    fn calls_of_newer_kernels_are_not_implemented() {
        for (architecture, abi) in ABIS {
            let program = filter(default(), architecture);
            for number in [470, 1000, 0x4000_0000] {
                let call = Call { arch: abi.audit_arch, ..Call::new(number) };
                assert_eq!(call.verdict(&program), RET_ENOSYS, "{number} of {}", abi.name);
            }
        }
    }

    #[test]
    fn program_is_short_enough_to_load_fast() {
        for architecture in [&AMD64, &ARM64] {
            let length = filter(default(), architecture).len();
            assert!(length < 350, "{length}");
        }
    }

    #[test]
    fn new_namespaces_need_sys_admin() {
        let admin = default().with("SYS_ADMIN");
        check(default(), "clone", libc::CLONE_NEWUSER as u64 | 17, RET_EPERM);
        check(default(), "clone", libc::CLONE_VM as u64 | 17, ALLOW);
        check(default(), "unshare", 0, RET_EPERM);
        check(admin, "clone", libc::CLONE_NEWUSER as u64, ALLOW);
        check(admin, "clone3", 0, ALLOW);
        check(admin, "unshare", 0, ALLOW);
    }

    #[test]
    fn conditional_syscalls_are_filtered_by_argument() {
        check(default(), "socket", libc::AF_INET as u64, ALLOW);
        check(default(), "socket", libc::AF_VSOCK as u64, RET_EPERM);
        check(default(), "socket", libc::AF_ALG as u64, RET_EPERM);
        check(default(), "socket", 1 << 32 | libc::AF_ALG as u64, RET_EPERM);
        check(default(), "personality", 0xffff_ffff, ALLOW);
        check(default(), "personality", 0x4_0000, RET_EPERM);
    }

    #[test]
    fn socketcall_creates_sockets_only_if_apparmor_checks_their_family() {
        const SYS_CONNECT: u64 = 3;
        let verdict = |sockets, operation| {
            let program = compile(policy(default(), sockets), &AMD64);
            Call::named(&AMD64.compat, "socketcall", operation).verdict(&program)
        };

        assert_eq!(verdict(SocketRestriction::None, SYS_SOCKET), RET_EPERM);
        assert_eq!(verdict(SocketRestriction::None, 1 << 32 | SYS_SOCKET), RET_EPERM);
        assert_eq!(verdict(SocketRestriction::None, SYS_CONNECT), ALLOW);
        assert_eq!(verdict(SocketRestriction::AppArmor, SYS_SOCKET), ALLOW);
    }

    #[test]
    fn foreign_architectures_are_refused() {
        assert_eq!(Call::named(&ARM64.native, "read", 0).verdict(&filter(default(), &AMD64)), RET_EPERM);
    }
}
