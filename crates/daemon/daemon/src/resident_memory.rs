//! Reduces the resident set of a long-running process.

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

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    fn anonymous_kib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        status.split_once("RssAnon:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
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
