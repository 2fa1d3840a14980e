//! Seccomp filters: the default profile and custom profiles, compiled into BPF programs.
//!
//! A filter merges system calls into ranges. The default one has about 300 instructions for 64-bit and 32-bit programs
//! together, where a comparison per call takes over a thousand for each. That matters each time a container starts,
//! since the kernel verifies and compiles the program when it is loaded.
//!
//! The crate `seccompiler` is not used: it does not read Docker's profiles, and supports no 32-bit programs.

mod abi;
#[rustfmt::skip]
mod allowed_calls;
mod default_profile;
#[rustfmt::skip]
mod names;
mod policy;
mod profile;
mod program;

use libc::sock_filter;
use serde::{Deserialize, Serialize};

use crate::capability::CapabilitySet;
use abi::HOST;
use profile::RuleContext;
pub use profile::SeccompError;

/// What restricts the address families of a container's sockets, besides seccomp.
///
/// i386 programs can create sockets with `socketcall(2)`, whose address family a filter cannot see. The default profile
/// allows that only if something else checks the family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketRestriction {
    None,
    AppArmor,
}

/// The seccomp profile of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seccomp {
    /// Docker's default profile.
    #[default]
    Default,
    /// No filter.
    Unconfined,
    /// A custom profile in Docker's JSON format.
    Profile(String),
}

impl Seccomp {
    /// Validates the profile, including the rules that depend on a capability or on its absence.
    pub fn validate(&self) -> Result<(), SeccompError> {
        [CapabilitySet::EMPTY, CapabilitySet::all()]
            .into_iter()
            .try_for_each(|set| self.filter(set, SocketRestriction::None).map(drop))
    }

    /// Compiles the profile for a container with these capabilities; returns `None` if it has no filter.
    pub fn filter(
        &self,
        capabilities: CapabilitySet,
        sockets: SocketRestriction,
    ) -> Result<Option<Vec<sock_filter>>, SeccompError> {
        match self {
            Seccomp::Unconfined => Ok(None),
            Seccomp::Default => {
                Ok(Some(program::compile(default_profile::policy(capabilities, sockets), HOST)))
            }
            Seccomp::Profile(text) => {
                let host = nix::sys::utsname::uname().map_err(SeccompError::ReadKernelVersion)?;
                let kernel = profile::parse_kernel_version(&host.release().to_string_lossy())?;
                profile::compile(text, RuleContext { capabilities, kernel, architecture: HOST }).map(Some)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use libc::{
        BPF_ABS, BPF_ALU, BPF_AND, BPF_JA, BPF_JEQ, BPF_JGE, BPF_JGT, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W,
    };

    use super::abi::Abi;
    use super::program::{ARCH_OFFSET, ARGS_OFFSET, NR_OFFSET};
    use super::*;

    /// A system call as the filter sees it (`struct seccomp_data`).
    #[derive(Clone, Copy, Debug)]
    pub(super) struct Call {
        pub arch: u32,
        pub number: i64,
        pub arguments: [u64; 6],
    }

    impl Call {
        pub(super) fn new(number: i64) -> Call {
            Call { arch: HOST.native.audit_arch, number, arguments: [0; 6] }
        }

        pub(super) fn named(abi: &Abi, name: &str, first_argument: u64) -> Call {
            let number = abi.number(name).unwrap().into();
            Call { arch: abi.audit_arch, number, arguments: [first_argument, 0, 0, 0, 0, 0] }
        }

        fn word(self, offset: u32) -> u32 {
            match offset {
                NR_OFFSET => self.number as u32,
                ARCH_OFFSET => self.arch,
                at if (ARGS_OFFSET..ARGS_OFFSET + 48).contains(&at) && at % 4 == 0 => {
                    let (index, is_high) = ((at - ARGS_OFFSET) as usize / 8, at % 8 == 4);
                    (self.arguments[index] >> if is_high { 32 } else { 0 }) as u32
                }
                other => panic!("loads {other}"),
            }
        }

        /// Interprets the program as the kernel does.
        pub(super) fn verdict(self, program: &[sock_filter]) -> u32 {
            let (mut at, mut value) = (0, 0u32);
            loop {
                let i = program[at];
                at += 1;
                let jump = |holds: bool| usize::from(if holds { i.jt } else { i.jf });
                match u32::from(i.code) {
                    c if c == BPF_LD | BPF_W | BPF_ABS => value = self.word(i.k),
                    c if c == BPF_ALU | BPF_AND | BPF_K => value &= i.k,
                    c if c == BPF_RET | BPF_K => return i.k,
                    c if c == BPF_JMP | BPF_JA => at += i.k as usize,
                    c if c == BPF_JMP | BPF_JEQ | BPF_K => at += jump(value == i.k),
                    c if c == BPF_JMP | BPF_JGT | BPF_K => at += jump(value > i.k),
                    c if c == BPF_JMP | BPF_JGE | BPF_K => at += jump(value >= i.k),
                    c => panic!("instruction {c:#x}"),
                }
            }
        }
    }
}
