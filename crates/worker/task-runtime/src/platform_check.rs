//! Decides whether this node can execute the programs of an image. The kernel ignores the platform that an image declares.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const HANDLERS: &str = "/proc/sys/fs/binfmt_misc";
/// The part of a program by which the kernel selects its format.
const HEADER_BYTES: u64 = 256;

/// Returns `true` if layers have ELF programs, and the kernel refuses all of them, so that the command of a task does not
/// matter. Returns `false` in doubt. Blocks.
pub(crate) fn is_foreign(layers: Vec<PathBuf>) -> bool {
    handlers().and_then(|handlers| refuses_all(layers, &handlers)).unwrap_or(false)
}

/// Returns the entries of `binfmt_misc`. Fails if it is not mounted here, since its entries apply nevertheless.
fn handlers() -> io::Result<Vec<String>> {
    if !fs::read_to_string("/proc/filesystems")?.contains("binfmt_misc")
        || fs::read_to_string(Path::new(HANDLERS).join("status"))?.starts_with("disabled")
    {
        return Ok(Vec::new());
    }
    Ok(fs::read_dir(HANDLERS)?.filter_map(|entry| fs::read_to_string(entry.ok()?.path()).ok()).collect())
}

fn refuses_all(mut directories: Vec<PathBuf>, handlers: &[String]) -> io::Result<bool> {
    let mut has_program = false;
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_dir() {
                directories.push(entry.path());
            } else if metadata.is_file() && metadata.permissions().mode() & 0o111 != 0 {
                let mut header = Vec::new();
                File::open(entry.path())?.take(HEADER_BYTES).read_to_end(&mut header)?;
                match can_execute(std::env::consts::ARCH, handlers, &header) {
                    Some(true) => return Ok(false),
                    Some(false) => has_program = true,
                    None => {}
                }
            }
        }
    }
    Ok(has_program)
}

/// Returns whether the processor or an emulator executes a program; `None` unless it is an ELF file.
fn can_execute(architecture: &str, handlers: &[String], header: &[u8]) -> Option<bool> {
    let machine = header.get(18..20).filter(|_| header.starts_with(b"\x7fELF"))?;
    // The values of `e_machine` for 64 and 32 bits.
    let is_native = match architecture {
        "x86_64" => matches!(machine, [62 | 3, 0]),
        "aarch64" => matches!(machine, [183 | 40, 0]),
        _ => true,
    };
    Some(is_native || handlers.iter().any(|handler| matches_handler(handler, header) == Some(true)))
}

fn matches_handler(handler: &str, header: &[u8]) -> Option<bool> {
    let field = |name: &str| handler.lines().find_map(|line| line.strip_prefix(name));
    let byte = |hex: &str, index: usize| u8::from_str_radix(hex.get(2 * index..2 * index + 2)?, 16).ok();
    let (magic, mask) = (field("magic ")?, field("mask ").unwrap_or_default());
    let header = header.get(field("offset ")?.parse::<usize>().ok()?..)?;
    for index in 0..magic.len() / 2 {
        if (*header.get(index)? ^ byte(magic, index)?) & byte(mask, index).unwrap_or(u8::MAX) != 0 {
            return Some(false);
        }
    }
    Some(handler.starts_with("enabled"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_runs_on_its_processor_or_with_its_emulator() {
        let elf = |machine: u8| [b"\x7fELF".as_slice(), &[0; 12], &[3, 0, machine, 0]].concat();
        let zeros = "00".repeat(12);
        let arm64 = format!("offset 0\nmagic 7f454c46{zeros}0200b700\nmask ffffffff{zeros}feffffff\n");
        for (architecture, emulator, header, expected) in [
            ("x86_64", "disabled", elf(62), Some(true)),
            ("x86_64", "disabled", elf(3), Some(true)),
            ("x86_64", "disabled", elf(183), Some(false)),
            ("x86_64", "enabled", elf(183), Some(true)),
            ("x86_64", "enabled", elf(243), Some(false)),
            ("aarch64", "disabled", elf(183), Some(true)),
            ("aarch64", "enabled", elf(62), Some(false)),
            ("x86_64", "enabled", b"#!/bin/sh\nexec /usr/bin/server\n".to_vec(), None),
        ] {
            let verdict = can_execute(architecture, &[format!("{emulator}\n{arm64}")], &header);
            assert_eq!(verdict, expected, "{architecture} {emulator} {header:?}");
        }
    }
}
