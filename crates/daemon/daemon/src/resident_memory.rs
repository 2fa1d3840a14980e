//! The resident set of a long-running process: returns free memory, and keeps the code that is in use.

use std::io;
use std::ops::Range;

/// The size from which an allocation has a mapping of its own. It exceeds the buffers of transfers, which are reused.
const MMAP_THRESHOLD_BYTES: libc::c_int = 2 << 20;
/// The free memory that an arena may keep at its end.
const TRIM_THRESHOLD_BYTES: libc::c_int = 2 * MMAP_THRESHOLD_BYTES;

/// Fixes the thresholds of glibc. It would raise them after large allocations, until the arena of each thread keeps up to
/// 64 MiB at its end, which [`trim_heap`] does not return.
pub fn set_malloc_thresholds() {
    // SAFETY: both are integers that only decide when memory is mapped and returned.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
        libc::mallopt(libc::M_TRIM_THRESHOLD, TRIM_THRESHOLD_BYTES);
    }
}

/// Returns free heap memory to the kernel. By itself, glibc returns only the end of each arena.
pub fn trim_heap() {
    // SAFETY: the allocator may be trimmed at any time.
    unsafe { libc::malloc_trim(0) };
}

/// Keeps each page of the binary in memory once this process has used it.
///
/// Before the kernel kills a process, it evicts the page cache, and programs then wait for the disk at almost every call.
/// `memory.min` would not prevent that: a page is charged to the cgroup that has first touched it, such as that of the
/// package manager. `mlockall(2)` would defeat [`trim_heap`].
pub fn lock_binary() -> io::Result<()> {
    for range in std::fs::read_to_string("/proc/self/maps")?.lines().filter_map(read_only_file_mapping) {
        // SAFETY: locking changes neither the content nor the validity of memory, and the kernel checks the range.
        if unsafe { libc::mlock2(range.start as *const libc::c_void, range.len(), libc::MLOCK_ONFAULT) } != 0
        {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Returns the addresses of a line of `/proc/PID/maps` that maps code or constants of a file.
fn read_only_file_mapping(line: &str) -> Option<Range<usize>> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [addresses, "r--p" | "r-xp", _offset, _device, inode, ..] = fields[..] else { return None };
    let (start, end) = addresses.split_once('-').filter(|_| inode != "0")?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    fn anonymous_kib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        status.split_once("RssAnon:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
    }

    #[test]
    fn only_code_and_constants_of_files_are_locked() {
        for (line, expected) in [
            ("1000-a000 r--p 00000000 fe:00 7    /usr/bin/drover", Some(0x1000..0xa000)),
            ("1000-a000 r-xp 00001000 fe:00 7    /usr/bin/drover (deleted)", Some(0x1000..0xa000)),
            ("1000-a000 rw-p 00002000 fe:00 7    /usr/bin/drover", None),
            ("1000-a000 r-xp 00000000 00:00 0    [vdso]", None),
            ("1000-a000 rw-p 00000000 00:00 0", None),
        ] {
            assert_eq!(read_only_file_mapping(line), expected, "{line}");
        }
    }

    #[test]
    fn thread_does_not_keep_the_memory_of_large_allocations() {
        set_malloc_thresholds();
        let before = anonymous_kib();

        std::thread::spawn(|| (0..2).for_each(|_| drop(black_box(vec![1u8; 30 << 20])))).join().unwrap();
        trim_heap();

        assert!(anonymous_kib() < before + (10 << 10), "{before} KiB before, {} now", anonymous_kib());
    }
}
