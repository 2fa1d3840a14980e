//! The reason why the kernel refuses a program that exists, which its error number does not tell.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Linkers put the name of the loader into the first page.
const HEADER_BYTES: u64 = 4096;
/// The interpreter of a script may have an interpreter itself.
const FILES_MAX: usize = 5;
const NAME_BYTES_MAX: usize = 256;
const ELF_MAGIC: &[u8] = b"\x7fELF";

/// The reason why an existing program cannot be executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramDefect {
    /// The interpreter of a script, or the dynamic loader, does not exist. Its name lacks the carriage return.
    MissingInterpreter { interpreter: String, has_crlf: bool },
    /// The architectures differ. They have the names that images use.
    OtherArchitecture { program: String, host: String },
}

impl fmt::Display for ProgramDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingInterpreter { interpreter, has_crlf: true } => write!(
                f,
                "the file exists, but the line that names its interpreter {interpreter:?} ends in CRLF instead of LF"
            ),
            Self::MissingInterpreter { interpreter, has_crlf: false } => {
                write!(f, "the file exists, but its interpreter {interpreter:?} does not")
            }
            Self::OtherArchitecture { program, host } => {
                write!(f, "the program is built for {program}, but this host is {host}")
            }
        }
    }
}

/// Explains `ENOENT`.
pub(crate) fn missing_interpreter(program: &Path) -> Option<ProgramDefect> {
    let mut names = headers(program).filter_map(|header| interpreter(&header));
    let name = names.find(|name| !Path::new(name).exists())?;
    let interpreter = name.trim_end_matches('\r').to_owned();
    Some(ProgramDefect::MissingInterpreter { interpreter, has_crlf: name.ends_with('\r') })
}

/// Explains `ENOEXEC`.
pub(crate) fn other_architecture(program: &Path) -> Option<ProgramDefect> {
    let host = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let program = headers(program).find_map(|header| architecture(&header)).filter(|name| *name != host)?;
    Some(ProgramDefect::OtherArchitecture { program: program.to_owned(), host: host.to_owned() })
}

/// Returns the first bytes of a program and of its interpreters.
fn headers(program: &Path) -> impl Iterator<Item = Vec<u8>> {
    std::iter::successors(read_header(program), |header| read_header(&PathBuf::from(interpreter(header)?)))
        .take(FILES_MAX)
}

fn read_header(path: &Path) -> Option<Vec<u8>> {
    // Opening a named pipe would block.
    if !path.is_file() {
        return None;
    }
    let mut header = Vec::new();
    File::open(path).ok()?.take(HEADER_BYTES).read_to_end(&mut header).ok()?;
    Some(header)
}

fn interpreter(header: &[u8]) -> Option<String> {
    let name = match header.strip_prefix(b"#!") {
        Some(script) => {
            let line = script.split(|byte| *byte == b'\n').next()?;
            line.split(|byte| b" \t".contains(byte)).find(|word| !word.is_empty())?
        }
        None => loader(header)?,
    };
    (name.len() <= NAME_BYTES_MAX).then(|| String::from_utf8_lossy(name).into_owned())
}

/// Returns the content of the segment `PT_INTERP` of a little-endian ELF file with 64 bits.
fn loader(header: &[u8]) -> Option<&[u8]> {
    const ENTRY_BYTES: usize = 56;
    let offset = |bytes: &[u8]| usize::try_from(u64::from_le_bytes(*bytes.first_chunk()?)).ok();
    if !header.strip_prefix(ELF_MAGIC)?.starts_with(&[2, 1]) {
        return None;
    }
    // The fields `e_phoff` and `e_phnum`, then `p_type` and `p_offset`.
    let table = header.get(offset(header.get(32..)?)?..)?;
    let count = u16::from_le_bytes(*header.get(56..)?.first_chunk()?);
    let entry =
        table.chunks(ENTRY_BYTES).take(count.into()).find(|entry| entry.starts_with(&[3, 0, 0, 0]))?;
    let name = header.get(offset(entry.get(8..)?)?..)?;
    name.get(..name.iter().position(|byte| *byte == 0)?)
}

fn architecture(header: &[u8]) -> Option<&'static str> {
    // The field `e_machine`, in the byte order of the program.
    match header.get(18..20).filter(|_| header.starts_with(ELF_MAGIC))? {
        [3, 0] => Some("386"),
        [21, 0] => Some("ppc64le"),
        [0, 22] => Some("s390x"),
        [40, 0] => Some("arm"),
        [62, 0] => Some("amd64"),
        [183, 0] => Some("arm64"),
        [243, 0] => Some("riscv64"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a program for riscv64 whose loader is `/no/ld.so`.
    fn elf() -> Vec<u8> {
        let mut bytes = ELF_MAGIC.to_vec();
        bytes.resize(120, 0);
        for (index, value) in [(4, 2), (5, 1), (18, 243), (32, 64), (56, 1), (64, 3), (72, 120)] {
            bytes[index] = value;
        }
        bytes.extend(b"/no/ld.so\0");
        bytes
    }

    #[test]
    fn missing_interpreter_is_named_with_its_line_ending() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("program");
        let cases = [
            (b"#!/bin/sh\r\ntrue\r\n".to_vec(), Some(("/bin/sh", true))),
            (b"#! /no/bash -e\n".to_vec(), Some(("/no/bash", false))),
            (elf(), Some(("/no/ld.so", false))),
            (elf()[..125].to_vec(), None),
            (b"#!/bin/sh\n".to_vec(), None),
            (format!("#!{}\n", path.display()).into_bytes(), None),
            (Vec::new(), None),
        ];

        for (content, expected) in cases {
            std::fs::write(&path, content).unwrap();
            let expected = expected.map(|(name, has_crlf)| ProgramDefect::MissingInterpreter {
                interpreter: name.into(),
                has_crlf,
            });
            assert_eq!(missing_interpreter(&path), expected);
        }
    }

    #[test]
    fn architecture_of_a_script_is_that_of_its_interpreter() {
        let directory = tempfile::tempdir().unwrap();
        let [binary, script] = ["binary", "script"].map(|name| directory.path().join(name));
        std::fs::write(&binary, elf()).unwrap();
        std::fs::write(&script, format!("#!{}\n", binary.display())).unwrap();

        assert!(other_architecture(&binary).unwrap().to_string().contains("built for riscv64"));
        assert_eq!(other_architecture(&script), other_architecture(&binary));
        assert_eq!(other_architecture(Path::new("/bin/sh")), None);
    }
}
