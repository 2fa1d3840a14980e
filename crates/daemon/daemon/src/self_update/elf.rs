//! Checks the header of an executable (ELF, 64 bits, little-endian).
//!
//! A truncated program may start, and crash only when it reaches a missing page. Linkers put the table of sections at
//! the end of the file, so that its position shows the truncation.

/// The size of the file header.
pub(crate) const HEADER_BYTES: usize = 64;

/// The magic number, the class and the byte order.
const IDENTIFICATION: &[u8] = b"\x7fELF\x02\x01";
const DEBIAN_PACKAGE: &[u8] = b"!<arch>\ndebian";
/// The values of `e_machine`, with the names of `std::env::consts::ARCH`.
const MACHINES: [(u64, &str); 2] = [(62, "x86_64"), (183, "aarch64")];

/// The reason why a node cannot execute a file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ElfError {
    #[error("the file is a Debian package: `dpkg-deb --extract` unpacks its usr/bin/drover")]
    DebianPackage,
    #[error("the file is not an executable for 64-bit Linux")]
    NotExecutable,
    #[error("the file is for {file}, and the node is {node}")]
    Architecture { file: &'static str, node: String },
    #[error("the file is truncated: it has {size_bytes} of {expected_bytes} bytes")]
    Truncated { size_bytes: u64, expected_bytes: u64 },
}

/// Checks that a file of this size, which begins with `header`, is a complete executable for an architecture.
pub(crate) fn check(header: &[u8], size_bytes: u64, architecture: &str) -> Result<(), ElfError> {
    if header.starts_with(DEBIAN_PACKAGE) {
        return Err(ElfError::DebianPackage);
    }
    if !header.starts_with(IDENTIFICATION) || header.len() < HEADER_BYTES {
        return Err(ElfError::NotExecutable);
    }
    let field = |offset: usize, length: usize| {
        header[offset..offset + length].iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte))
    };
    let machine = MACHINES.iter().find(|(number, _)| *number == field(18, 2));
    let machine = machine.map_or("another processor", |(_, name)| name);
    if machine != architecture {
        return Err(ElfError::Architecture { file: machine, node: architecture.to_owned() });
    }
    let (table_offset, entry_bytes, entries) = (field(40, 8), field(58, 2), field(60, 2));
    let expected_bytes = table_offset.saturating_add(entry_bytes * entries);
    if size_bytes < expected_bytes {
        return Err(ElfError::Truncated { size_bytes, expected_bytes });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::env::consts::ARCH;
    use std::io::Read;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Returns the header and the size of this program.
    fn own_file() -> ([u8; HEADER_BYTES], u64) {
        let (mut file, mut header) = (std::fs::File::open("/proc/self/exe").unwrap(), [0; HEADER_BYTES]);
        file.read_exact(&mut header).unwrap();
        (header, file.metadata().unwrap().len())
    }

    #[test]
    fn only_a_complete_executable_for_this_processor_is_accepted() {
        let (header, size) = own_file();
        let reason =
            |header: &[u8], size, architecture| check(header, size, architecture).unwrap_err().to_string();

        assert_eq!(check(&header, size, ARCH), Ok(()));
        assert!(reason(&header, size - 1, ARCH).contains("truncated"));
        assert_eq!(
            reason(&header, size, "riscv64"),
            format!("the file is for {ARCH}, and the node is riscv64")
        );
        for other in [&header[..20], b"", b"#!/bin/sh\n"] {
            assert!(reason(other, size, ARCH).contains("not an executable"));
        }
        assert!(reason(b"!<arch>\ndebian-binary", size, ARCH).contains("dpkg-deb"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_table_of_sections_may_end_beyond_the_file(offset: u64, entry_bytes: u16, entries: u16, size: u64) {
            let (mut header, _) = own_file();
            header[40..48].copy_from_slice(&offset.to_le_bytes());
            header[58..60].copy_from_slice(&entry_bytes.to_le_bytes());
            header[60..62].copy_from_slice(&entries.to_le_bytes());

            let end = u128::from(offset) + u128::from(entry_bytes) * u128::from(entries);

            prop_assert_eq!(check(&header, size, ARCH).is_ok(), end <= u128::from(size));
        }
    }
}
