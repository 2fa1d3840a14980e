//! The ELF interpreter and shared libraries of a dynamically linked program.
//!
//! No library is used, because a single field of the file is needed: the path of the interpreter, which knows the rest.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: u64 = 4096;

/// Returns the paths of the interpreter and the libraries. The list is empty for a static program.
pub(crate) fn list(program: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(loader) = elf_interpreter(&File::open(program)?) else { return Ok(Vec::new()) };
    // `ld.so --list` only lists the libraries, and does not run the program.
    let output = Command::new(&loader).arg("--list").arg(program).output()?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(io::Error::other(format!("{} --list: {text}", loader.display())));
    }
    let mut files = vec![loader];
    for path in listed_paths(&String::from_utf8_lossy(&output.stdout)) {
        if !files.contains(&path) {
            files.push(path);
        }
    }
    Ok(files)
}

/// Parses lines such as `libc.so.6 => /lib/libc.so.6 (0x7f…)`. The vDSO has no path.
fn listed_paths(text: &str) -> Vec<PathBuf> {
    let path = |line: &str| {
        let target = line.split_once(" => ").map_or(line, |(_, path)| path);
        let path = target.rsplit_once(" (").map_or(target, |(path, _)| path).trim();
        path.starts_with('/').then(|| PathBuf::from(path))
    };
    text.lines().filter_map(path).collect()
}

/// Returns the ELF interpreter of a program (`PT_INTERP`), or `None` if it is static or not a 64-bit ELF file.
fn elf_interpreter(program: &File) -> Option<PathBuf> {
    const MAGIC: &[u8] = b"\x7fELF\x02\x01";
    const PT_INTERP: u64 = 3;
    let mut header = [0; 64];
    program.read_exact_at(&mut header, 0).ok()?;
    if !header.starts_with(MAGIC) {
        return None;
    }
    let (table, bytes, count) =
        (read_le(&header, 32, 8)?, read_le(&header, 54, 2)?, read_le(&header, 56, 2)?);
    (0..count).find_map(|index| {
        let mut segment = [0; 56];
        program.read_exact_at(&mut segment, table.checked_add(index * bytes)?).ok()?;
        let (offset, length) = (read_le(&segment, 8, 8)?, read_le(&segment, 32, 8)?);
        if read_le(&segment, 0, 4)? != PT_INTERP || length > PATH_BYTES_MAX {
            return None;
        }
        let mut path = vec![0; length as usize];
        program.read_exact_at(&mut path, offset).ok()?;
        let path = String::from_utf8(path).ok()?;
        Some(PathBuf::from(path.trim_end_matches('\0')))
    })
}

/// Reads a little-endian integer.
fn read_le(bytes: &[u8], offset: usize, length: usize) -> Option<u64> {
    Some(
        bytes
            .get(offset..offset + length)?
            .iter()
            .rev()
            .fold(0, |number, byte| number << 8 | u64::from(*byte)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_read_as_loaders_write_them() {
        let text = "\tlinux-vdso.so.1 (0x7ffe)\n\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x7f01)\n\t/lib64/ld-linux-x86-64.so.2 (0x7f02)\n";

        let paths = listed_paths(text);

        assert_eq!(
            paths,
            ["/lib/x86_64-linux-gnu/libc.so.6", "/lib64/ld-linux-x86-64.so.2"].map(PathBuf::from)
        );
    }

    #[test]
    fn static_programs_and_other_files_need_nothing() {
        // Test programs are linked statically, like the daemon.
        for file in ["/proc/self/exe", "/etc/passwd", "/dev/null"] {
            assert_eq!(list(Path::new(file)).unwrap(), Vec::<PathBuf>::new(), "{file}");
        }
    }
}
