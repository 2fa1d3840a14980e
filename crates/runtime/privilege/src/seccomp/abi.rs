//! The system call interfaces (ABIs) that the kernel of an architecture offers.

use super::names;

/// The first number of the calls that only 32-bit arm has (`__ARM_NR_BASE`).
pub(super) const ARM_PRIVATE_BASE: u32 = 0x000f_0000;

/// An architecture, with the interfaces of its 64-bit and its 32-bit programs.
#[derive(Debug)]
pub(super) struct Architecture {
    /// The name in the conditions of a profile's rules.
    pub name: &'static str,
    pub native: Abi,
    pub compat: Abi,
}

/// A system call interface.
#[derive(Debug)]
pub(super) struct Abi {
    /// The name in libseccomp, and so in the `architectures` of a profile.
    pub name: &'static str,
    /// The value of `arch` in `struct seccomp_data`.
    pub audit_arch: u32,
    pub is_32_bit: bool,
    /// Lists of names in ascending order, each with the number of its first.
    tables: &'static [(u32, &'static [&'static str])],
}

pub(super) const AMD64: Architecture = Architecture {
    name: "amd64",
    native: Abi {
        name: "SCMP_ARCH_X86_64",
        audit_arch: 0xc000_003e,
        is_32_bit: false,
        tables: &[(0, names::X86_64), (424, names::SINCE_424)],
    },
    compat: Abi {
        name: "SCMP_ARCH_X86",
        audit_arch: 0x4000_0003,
        is_32_bit: true,
        tables: &[(0, names::I386), (424, names::SINCE_424)],
    },
};

pub(super) const ARM64: Architecture = Architecture {
    name: "arm64",
    native: Abi {
        name: "SCMP_ARCH_AARCH64",
        audit_arch: 0xc000_00b7,
        is_32_bit: false,
        tables: &[(0, names::AARCH64), (424, names::SINCE_424)],
    },
    compat: Abi {
        name: "SCMP_ARCH_ARM",
        audit_arch: 0x4000_0028,
        is_32_bit: true,
        tables: &[(0, names::ARM), (424, names::SINCE_424), (ARM_PRIVATE_BASE, names::ARM_PRIVATE)],
    },
};

/// The architecture of this binary.
pub(super) const HOST: &Architecture = if cfg!(target_arch = "aarch64") { &ARM64 } else { &AMD64 };

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
compile_error!("the numbers of system calls are known for x86-64 and arm64 only");

impl Abi {
    /// Returns the numbers and names of all system calls, in ascending order.
    pub(super) fn calls(&self) -> impl Iterator<Item = (u32, &'static str)> {
        let calls = self.tables.iter().flat_map(|(first, names)| (*first..).zip(names.iter().copied()));
        calls.filter(|(_, name)| !name.is_empty())
    }

    /// Returns the number of a system call; `None` if this interface does not have it.
    #[cfg(test)]
    pub(super) fn number(&self, name: &str) -> Option<u32> {
        self.calls().find(|(_, known)| *known == name).map(|(number, _)| number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syscall_numbers_match_the_kernel() {
        for (name, expected) in [
            ("read", libc::SYS_read),
            ("openat", libc::SYS_openat),
            ("umount2", libc::SYS_umount2),
            ("statx", libc::SYS_statx),
            ("clone3", libc::SYS_clone3),
            ("mseal", libc::SYS_mseal),
        ] {
            assert_eq!(HOST.native.number(name).map(libc::c_long::from), Some(expected), "{name}");
        }
        for (abi, name, expected) in [
            (&AMD64.native, "uretprobe", Some(335)),
            (&AMD64.native, "socketcall", None),
            (&AMD64.compat, "socketcall", Some(102)),
            (&AMD64.compat, "socket", Some(359)),
            (&AMD64.compat, "futex_time64", Some(422)),
            (&ARM64.native, "sync_file_range", Some(84)),
            (&ARM64.native, "", None),
            (&ARM64.compat, "socketcall", None),
            (&ARM64.compat, "socket", Some(281)),
            (&ARM64.compat, "set_tls", Some(0xf_0005)),
        ] {
            assert_eq!(abi.number(name), expected, "{name} of {}", abi.name);
        }
    }
}
